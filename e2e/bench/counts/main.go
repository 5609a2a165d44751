// Command counts multiplies each count of a guest by ten, twice. It prints the agent's CPU time for a check, and for how long the guest is frozen
// when its node is evacuated with --fallback stop.
//
// It fails if an evacuation does, or a move that the check has allowed; never for being slow.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/e2e/multiply"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// goal is the highest factor by which a time may grow with ten times the count.
const goal = 12

// kind is one of package multiply, with the first of its three counts.
type kind struct {
	name  string
	first int
}

var kinds = []kind{
	{"processes", 10}, {"zombies", 10}, {"threads", 100}, {"signals", 100}, {"timers", 50}, {"filters", 100},
	{"mappings", 1000}, {"shared_mappings", 100}, {"mapped_files", 100}, {"memfds", 100},
	{"descriptors", 1000}, {"files", 100}, {"eventfds", 100}, {"timerfds", 100}, {"epolls", 100}, {"pipes", 10}, {"fifos", 10}, {"terminals", 5},
	{"unix_sockets", 100}, {"tcp_sockets", 100}, {"udp_sockets", 100}, {"unread_datagrams", 500},
	{"deleted_files", 100}, {"epoll_entries", 1000}, {"watches", 200}, {"locks", 100},
	{"mounts", 100}, {"tmpfs_mounts", 5}, {"mount_namespaces", 10}, {"uts_namespaces", 10}, {"ipc_namespaces", 10}, {"tmpfs_files", 500}, {"cgroups", 20},
	{"tmpfs_attributes", 400}, {"peer_groups", 40000}, {"linked_attributes", 150000}, {"socket_filters", 150000},
	{"renumbered_entries", 90}, {"one_epoll_set", 190}, {"filter_instructions", 40000}, {"pipe_kib", 600},
	{"segments", 40}, {"semaphores", 10}, {"queues", 100}, {"messages", 100},
	{"tun_devices", 5}, {"addresses", 100}, {"routes", 500}, {"routing_rules", 100},
	{"nft_rules", 200}, {"nft_chains", 100}, {"nft_sets", 100}, {"nft_tables", 10}, {"nft_elements", 1000}, {"ipset_elements", 2000}, {"legacy_rules", 200}, {"flows", 200},
}

func main() {
	only := flag.String("kinds", "", "only these `kinds`, with commas; KIND=N begins with N")
	steps := flag.Int("steps", 3, "counts of each kind, each ten times the one before")
	flag.Parse()
	chosen, err := choose(*only)
	if flag.NArg() > 0 || *steps < 1 || *steps > 4 {
		flag.Usage()
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err == nil {
		err = run(ctx, chosen, *steps)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func choose(list string) (chosen []kind, err error) {
	if list == "" {
		return kinds, nil
	}
	for word := range strings.SplitSeq(list, ",") {
		name, first, given := strings.Cut(word, "=")
		i := slices.IndexFunc(kinds, func(k kind) bool { return k.name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no kind %q; these are, with their first counts: %v", name, kinds)
		}
		k := kinds[i]
		if _, err := fmt.Sscan(first, &k.first); given && (err != nil || k.first < 1) {
			return nil, fmt.Errorf("%q is no count", first)
		}
		chosen = append(chosen, k)
	}
	return chosen, nil
}

func run(ctx context.Context, chosen []kind, steps int) (err error) {
	c, err := harness.Up(ctx, lab.Config{Name: "benchcounts", Masters: 1, Nodes: 2, Ephemeral: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close(err != nil)) }()
	if err := c.ImportTemplates(ctx, multiply.Templates...); err != nil {
		return err
	}
	if _, err := c.Must(ctx, "create", "neighbour", "--ostemplate", "busybox", "--ram", "64M", "--on", "n1", "--start"); err != nil {
		return err
	}
	for range 2 { // each agent's first check loads what it needs of the kernel
		if _, err := measure(ctx, c, "pipes", 1); err != nil {
			return err
		}
	}
	fmt.Printf("%-17s %8s %10s %6s %10s %6s %10s\n", "kind", "count", "check CPU", "", "frozen", "", "estimate")
	var missed []string
	var failed error
	for _, k := range chosen {
		var before result
		for step, n := 0, k.first; step < steps; step, n = step+1, 10*n {
			r, err := measure(ctx, c, k.name, n)
			if err != nil {
				return fmt.Errorf("%d %s: %w", n, k.name, err)
			}
			fmt.Printf("%-17s %8d %s\n", k.name, n, r.after(before))
			if r.failure != "" {
				failed = errors.Join(failed, fmt.Errorf("%d %s: %s", n, k.name, r.failure))
			} else if r.refusal == "" && max(growth(before.check, r.check), growth(before.frozen, r.frozen)) > goal {
				missed = append(missed, fmt.Sprint(n, " ", k.name))
			}
			before = r
		}
	}
	if len(missed) > 0 {
		fmt.Printf("MISSED: more than %d x with %s\n", goal, strings.Join(missed, ", "))
	} else if failed == nil {
		fmt.Printf("reached: each time grew at most %d x, or the move was refused in advance\n", goal)
	}
	return failed
}

type result struct {
	check, frozen, estimate time.Duration
	refusal                 string // before any freeze
	failure                 string // of a move that it has allowed
}

func growth(from, to time.Duration) float64 {
	if from == 0 {
		return 0
	}
	return float64(to) / float64(from)
}

func (r result) after(before result) string {
	cells := func(from, to time.Duration) string {
		factor := ""
		if from > 0 {
			factor = fmt.Sprintf("%.1f x", growth(from, to))
		}
		return fmt.Sprintf("%7d ms %6s", to.Milliseconds(), factor)
	}
	switch line := cells(before.check, r.check); {
	case r.failure != "":
		return line + "    FAILED: " + r.failure
	case r.refusal != "":
		return line + "    refused: " + r.refusal
	default:
		return fmt.Sprintf("%s %s %7d ms", line, cells(before.frozen, r.frozen), r.estimate.Milliseconds())
	}
}

// measure makes a guest beside the neighbour, checks it, and evacuates their node.
func measure(ctx context.Context, c *harness.Cluster, kind string, n int) (r result, err error) {
	neighbour, err := c.Container(ctx, "neighbour")
	if err != nil {
		return r, err
	}
	node := neighbour.Node
	if err := multiply.Start(ctx, c, "guest", node, multiply.Template(kind)); err != nil {
		return r, err
	}
	if err := multiply.Make(ctx, c, "guest", kind, n); err != nil {
		return r, err
	}
	if err := r.checkOn(ctx, c, node); err != nil {
		return r, err
	}
	if err := r.evacuate(ctx, c, node); err != nil {
		return r, err
	}
	if _, err := c.Must(ctx, "destroy", "guest", "--force"); err != nil {
		return r, err
	}
	_, err = c.Must(ctx, "restore", node, "--skip")
	return r, err
}

func (r *result) checkOn(ctx context.Context, c *harness.Cluster, node string) error {
	before, err1 := c.AgentCPU(node)
	out, err2 := c.CLI(ctx, "check", "guest", "-j")
	after, err3 := c.AgentCPU(node)
	var checked [1]struct{ Blockers cluster.Blockers }
	if err := errors.Join(err1, err2, err3, json.Unmarshal([]byte(out.Stdout), &checked)); err != nil {
		return fmt.Errorf("check: %w: %s", err, out.Stderr)
	}
	r.check = after - before
	if found := checked[0].Blockers; len(found) > 0 {
		r.refusal = found[0].Reason
	}
	return nil
}

func (r *result) evacuate(ctx context.Context, c *harness.Cluster, node string) error {
	var job cluster.Maintenance
	if err := c.JSON(ctx, &job, "evacuate", node, "--fallback", "stop", "--parallel", "1", "--no-retain"); err != nil {
		return err
	}
	for _, mv := range job.Moves {
		switch {
		case !mv.Committed || mv.Name != "guest" && mv.Fallback != "":
			return fmt.Errorf("%s has not moved as planned: %s", mv.Name, mv.Reason)
		case mv.Name != "guest":
		case mv.Fallback != "" && strings.Contains(mv.Reason, "estimated downtime"):
			r.refusal = "its estimated downtime is too long"
		case len(mv.Tried) > 0 || mv.Fallback != "" && r.refusal == "":
			r.failure = fmt.Sprintf("%d attempts: %s", len(mv.Tried), mv.Reason)
		case mv.Fallback == "":
			api, err := c.API()
			if err != nil {
				return err
			}
			m, err := api.Migration(ctx, mv.CTID, mv.Migration)
			if api.Close(); err != nil {
				return err
			}
			r.frozen, r.estimate, r.refusal = m.Stats.Frozen, m.Stats.Work.State, ""
		}
	}
	return nil
}
