package sequence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

var (
	masters = []string{"m1", "m2", "m3"}
	nodes   = []string{"n1", "n2", "n3", "n4"}
)

// Kinds of failure. Shrinking keeps the kind.
const (
	runsTwice  = "two copies run"
	wrongFiles = "wrong files"
	forgotten  = "container forgotten"
	deadEnd    = "dead end"
	badAdvice  = "advice fails"
	unexpected = "unexpected answer"
	brokenLab  = "the lab fails"
)

type failure struct{ kind, text string }

func (f *failure) Error() string { return f.kind + ": " + f.text }

// world is a lab with the model of its containers. Its methods end a sequence by a panic with a [failure].
type world struct {
	*harness.Cluster
	ctx   context.Context
	api   *harness.API
	dir   string // for files that the hosts need
	log   io.Writer
	begun time.Time

	guests  map[string]*guest
	records map[string]client.ContainerStatus // by name, as of the last look
	ctids   sync.Map                          // of all guests, for the watcher
	writes  int
	unended int    // how often the present advice had to be ended
	said    string // the answer to the last step's command

	daemons  map[string][]lab.Daemon
	faults   map[string]fault // by host
	harmed   string           // the node of the latest fault
	traps    []*failpoint.Trap
	troubled bool // there was a fault since the last settle
	restored bool // the masters were restored
}

// outcome is how a sequence has ended.
type outcome struct {
	reached, performed int // steps; one that lacks its container or node is not performed
	failure            *failure
}

// play runs a sequence in a lab of its own.
func play(ctx context.Context, name string, steps []string, log io.Writer) (o outcome) {
	ctx, cancel := context.WithCancelCause(ctx)
	w := &world{ctx: ctx, log: log, begun: time.Now(), guests: map[string]*guest{}, faults: map[string]fault{}, daemons: map[string][]lab.Daemon{}}
	var watcher sync.WaitGroup
	defer func() {
		p := recover()
		o.failure, _ = p.(*failure)
		if p != nil && o.failure == nil {
			defer panic(p)
		}
		cancel(nil)
		watcher.Wait()
		errors.As(context.Cause(ctx), &o.failure) // the watcher's verdict is what has ended the step
		if err := w.down(o.failure != nil); err != nil && o.failure == nil {
			o.failure = &failure{brokenLab, err.Error()}
		}
	}()
	var masterArgs []string
	if args := strings.Fields(steps[0]); args[0] == "masters" {
		masterArgs, steps, o.reached = args[1:], steps[1:], 1
	}
	w.up(name, masterArgs)
	watcher.Go(func() { cancel(w.watch()) })
	for _, line := range steps {
		if o.reached++; w.step(line) {
			o.performed++
		}
	}
	w.step("settle")
	return o
}

func (w *world) up(name string, masterArgs []string) {
	var err error
	w.dir, err = os.MkdirTemp("/var/tmp", name)
	w.check(err)
	// An empty repository whose key is derived at once. That of `restic init` costs each call half a second of CPU time.
	w.check(os.CopyFS(filepath.Join(w.dir, "repository"), os.DirFS("testdata/repository")))
	w.check(os.WriteFile(filepath.Join(w.dir, "vault.env"), fmt.Appendf(nil, "RESTIC_REPOSITORY=%s/repository\nRESTIC_CACHE_DIR=%[1]s/cache\nRESTIC_PASSWORD=sequence\n", w.dir), 0o600))
	w.Cluster, err = harness.Suite{
		Lab: lab.Config{
			Name: name, Masters: len(masters), Nodes: len(nodes), Unlike: true, SharedStorage: true, DiskSize: 4 << 30,
			MasterArgs: append([]string{"--lease", "3s", "--report-period", "500ms", "--fence-grace", "1s", "--disk-limit", "5m"}, masterArgs...),
			NodeArgs:   []string{"--restic-dir", w.dir, "--lxcfs="},
		},
		Traps: "failpoints", Built: "scribe", Programs: *programs,
	}.Open()
	w.check(err)
	w.api, err = w.API()
	w.check(err)
	hosts, err := w.Lab.Hosts()
	w.check(err)
	for _, h := range hosts {
		w.daemons[h.Name] = h.Daemons
	}
}

func (w *world) down(keepLogs bool) (err error) {
	if w.api != nil {
		w.api.Close()
	}
	if w.Cluster != nil {
		err = w.Close(keepLogs)
	}
	return errors.Join(err, os.RemoveAll(w.dir))
}

func (w *world) logf(format string, args ...any) {
	fmt.Fprintf(w.log, "%6.1f %s\n", time.Since(w.begun).Seconds(), strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", "\n             "))
}

func (w *world) fail(kind, format string, args ...any) {
	panic(&failure{kind, fmt.Sprintf(format, args...)})
}

func (w *world) check(err error) {
	if err != nil {
		w.fail(brokenLab, "%v", err)
	}
}

func (w *world) pause(d time.Duration) { w.check(harness.Pause(w.ctx, d)) }

// persist tries until done, or until the patience ends. That counts attempts, so a slow machine gets more time.
func (w *world) persist(done func() bool) bool {
	for attempt := range *patience {
		if done() {
			return true
		}
		w.pause(min(time.Duration(attempt+1)*50*time.Millisecond, time.Second))
	}
	return false
}

// step runs one line of a sequence, and tells whether there was anything to do.
func (w *world) step(line string) bool {
	w.logf("%s", line)
	line, required := strings.CutPrefix(line, "! ")
	var r result
	var first string // a failed attempt may have spoiled the later ones
	attempt := func() bool {
		w.look()
		r = skipped
		if args := w.resolve(strings.Fields(line)); !slices.Contains(args, "") {
			r = w.perform(args, !required)
			first = cmp.Or(first, w.said)
		}
		return r == done || !required
	}
	if !w.persist(attempt) {
		w.logf("    at first: %s", first)
		w.fail(unexpected, "'%s' does not succeed: %s", line, w.said)
	}
	return r != skipped
}

// result is what a client knows of a step.
type result int

const (
	skipped result = iota
	refused        // nothing was changed
	unknown
	done
)

func doneIf(ok bool) result {
	if ok {
		return done
	}
	return skipped
}

func (w *world) perform(args []string, advised bool) result {
	switch verb := args[0]; verb {
	case "write", "overwrite", "rename", "delete", "map", "store":
		return w.change(verb, w.guests[args[1]], args[2], args[3:])
	case "read":
		return doneIf(w.read(w.guests[args[1]]) != nil)
	case "replicated":
		return doneIf(w.awaitReplica(w.guests[args[1]]))
	case "kill", "poweroff", "cut", "lose", "lose-disk", "late-disk", "clock":
		return doneIf(w.harm(fault(verb), args[1], args[2:]))
	case "hold":
		return w.hold(failpoint.Point(args[1]), args[2:])
	case "restore-masters":
		return doneIf(w.restoreMasters())
	case "save-masters":
		w.check(os.RemoveAll(w.storeSnapshot()))
		return w.cli("store", "snapshot", "save", w.storeSnapshot()).result()
	case "release":
		w.release()
	case "offline":
		w.awaitOffline()
	case "mend":
		w.mend()
	case "settle":
		w.settle()
	case "verify":
		w.verify()
	case "pause":
		d, err := time.ParseDuration(args[1])
		w.check(err)
		w.pause(d)
		return skipped
	case "join":
		w.join(args[1])
	case "reboot":
		delete(w.faults, args[1])
		w.reboot(args[1], strings.Join(args[2:], " "))
	case "ask":
		return doneIf(w.ask(args[1:]))
	case "on":
		out, err := w.Lab.Exec(w.ctx, args[1], "sh", "-ec", strings.Join(args[2:], " "))
		w.said = fmt.Sprint(string(out), err)
		return doneIf(err == nil)
	default:
		a := w.command(args...)
		if w.said = a.Stdout + a.Stderr; advised && a.Code > 0 {
			w.heedRefusal(args, a)
		}
		return a.result()
	}
	return done
}

var role = regexp.MustCompile(`^@([a-z]+)(\+\d|\.replica|\.target)?$`)

// resolve replaces each role by the host that has it now, or by "". Roles keep their meaning when shrinking drops earlier steps.
func (w *world) resolve(args []string) []string {
	for i, arg := range args {
		m := role.FindStringSubmatch(arg)
		if m == nil {
			continue
		}
		switch r := w.records[m[1]]; {
		case arg == "@harmed":
			args[i] = w.harmed
		case arg == "@leader":
			args[i], _ = w.api.Leader(w.ctx) // fails only when the sequence has ended
		case m[2] == "":
			args[i] = r.Node
		case m[2] == ".replica":
			args[i] = r.Replica.Node
		case m[2] == ".target":
			args[i] = w.migration(r).Target
		default:
			n, _ := strconv.Atoi(m[2])
			args[i] = w.after(r.Node, n)
		}
	}
	return args
}

// after is the nth other node without a fault that follows one.
func (w *world) after(node string, n int) string {
	i := slices.Index(nodes, node) + 1
	ring := slices.DeleteFunc(slices.Concat(nodes[i:], nodes[:i]), func(o string) bool { return o == node || w.faults[o] != "" })
	if len(ring) == 0 {
		return ""
	}
	return ring[(n-1)%len(ring)]
}

func (w *world) allGuests() []*guest {
	return slices.SortedFunc(maps.Values(w.guests), func(a, b *guest) int { return strings.Compare(a.name, b.name) })
}
