// Command containers measures a full node: the idle agent, mass creation beside Debian's LXC, and work in a container beside the host.
// It fails only if something cannot be measured, never for being slow.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

type bench struct {
	*harness.Cluster
	template string
}

func main() {
	count := flag.Int("count", 200, "containers to create, 1 to 1000")
	most := flag.Int("most", 1000, "containers for the second measurement of the idle agent, up to 1000; 0: none")
	onlyCreate := flag.Bool("only-create", false, "measure nothing but the creation")
	flag.Parse()
	if flag.NArg() > 0 || *count < 1 || *count > 1000 || *most < 0 || *most > 1000 {
		flag.Usage()
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *count, *most, *onlyCreate); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, count, most int, onlyCreate bool) (err error) {
	c, err := harness.Up(ctx, lab.Config{Name: "benchcontainers", Masters: 1, Nodes: 2, Ephemeral: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close(err != nil)) }()
	b := bench{c, filepath.Join(harness.TemplateDir(), "busybox.tar")}
	if _, err := c.Must(ctx, "template", "import", "busybox", b.template); err != nil {
		return err
	}
	if !onlyCreate {
		if err := b.work(ctx); err != nil {
			return err
		}
	}
	theirs, err := b.lxc(ctx, count)
	if err != nil {
		return fmt.Errorf("LXC: %w", err)
	}
	ours, err := b.create(ctx, "a", count)
	if err != nil {
		return err
	}
	verdict(ours.Seconds() <= 1.3*theirs.Seconds(), "creating and starting %d containers takes %.1f s, with LXC %.1f s: %.2f x (goal: at most 1.3 x)", count, ours.Seconds(), theirs.Seconds(), ours.Seconds()/theirs.Seconds())
	if onlyCreate {
		return nil
	}
	share, err := b.idle(ctx)
	if err != nil {
		return err
	}
	verdict(share <= 2, "the idle agent with %d containers uses %.2f %% of a core (goal with 200: at most 2 %%)", count, share)
	if most <= count {
		return nil
	}
	if _, err := b.create(ctx, "b", most-count); err != nil {
		return err
	}
	more, err := b.idle(ctx)
	if err == nil {
		growth := float64(most) / float64(count)
		verdict(more <= share*growth, "with %d it uses %.2f %%: %.1f x for %.1f x the containers (goal: linear)", most, more, more/share, growth)
	}
	return err
}

func verdict(reached bool, format string, args ...any) {
	result := "reached"
	if !reached {
		result = "MISSED"
	}
	fmt.Printf("%s: %s\n", result, fmt.Sprintf(format, args...))
}

func (b bench) create(ctx context.Context, name string, count int) (time.Duration, error) {
	begin := time.Now()
	_, err := b.Must(ctx, "create", name, "--count", strconv.Itoa(count), "--ostemplate", "busybox", "--ram", "16M", "--diskspace", "16M",
		"--cpus", "0.005", "--cpus", "unlimited", "--on", "n1", "--start", "--wait", "30m")
	return time.Since(begin), err
}

// idleScript prints the nanoseconds of CPU time that the agent and its helpers use in 30 s, after a rest.
const idleScript = `used() { for p in $(pgrep -x vznode); do cat /proc/$p/task/*/schedstat; done | awk '{s += $1} END {printf "%.0f", s}'; }
sleep 15; before=$(used); sleep 30; echo $(($(used) - before))`

// idle returns the agent's share of one core, in per cent.
func (b bench) idle(ctx context.Context) (float64, error) {
	out, err := b.Lab.Exec(ctx, "n1", "sh", "-ec", idleScript)
	var used time.Duration
	if err == nil {
		_, err = fmt.Sscan(string(out), &used)
	}
	return 100 * used.Seconds() / 30, err
}
