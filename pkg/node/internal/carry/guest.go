package carry

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// Guest is a container as the units see it. It is not safe for concurrent use.
type Guest struct {
	Container cluster.Container
	Init      int                   // pid on this host
	Pids      func() ([]int, error) // lists the container's cgroups
	// StableInodes: the files of its root have the same inode numbers on the target.
	StableInodes bool
	// StableBelow says the same of its volumes and bind mounts, by mount point.
	StableBelow map[string]bool
	// Kept says what stays of the identity of files, by mount point; that of the root is "/". Only the source knows it.
	Kept map[string]Kept
	// Isolate stops frames from leaving the frozen container, earlier than the migration would.
	Isolate func() error
	// Tracer, if not nil, reaches the main thread of a process that CRIU traces already.
	Tracer func(host int) Tracee
	// Patient: the freeze has only just begun, so a [Waiter] may also report what it could carry but would rather see pass.
	Patient bool
	// Here: it is no container but the calling thread, whose id is Init.
	Here bool
	// Still: it is frozen, or being restored. [Arm] and [Prepare] set it.
	Still bool

	// SleepersImages is the directory with the images that a dump may lack; empty: none.
	SleepersImages string

	// Features are those of this host's CRIU; once the target is known, only those that its CRIU has too.
	Features []string

	ctx         context.Context // see Until; nil: no end
	settled     time.Duration   // see running; 0: the usual time
	unsupported []string        // units that the target lacks
	target      []string        // all that it carries
	required    cluster.Blockers
	cleared     map[member]bool  // the outline at the last look of a check; nil: that look found a blocker
	late        bool             // see Checked
	twins       map[int]*Process // by their pids on this host: see RememberTwins
	snapshot    map[any]any
	kept        map[any]any
	onRefresh   []func()
	onClose     []func()
}

// Kept says what is the same on the target for the files of one volume or bind mount.
type Kept struct {
	Inodes bool // st_ino
	Device bool // st_dev
	Order  bool // the offsets in directories
}

// Until has the work on the guest end with ctx, until end is called.
func (g *Guest) Until(ctx context.Context) (end func()) {
	before := g.ctx
	g.ctx = ctx
	return func() { g.ctx = before }
}

// settled is how long a socket of a running container must have existed before it is looked at.
const settled = 10 * time.Millisecond

// running says that the container runs, or with age 0 that it is still, until end is called. A duplicate of a descriptor would then outlast the process's close, with its locks, its
// port and its epoll entries. So units ask [File.State] or /proc where those can answer, and leave sockets that are younger than age to the freeze.
func (g *Guest) running(age time.Duration) (end func()) {
	before, still := g.settled, g.Still
	g.settled, g.Still = age, age == 0
	return func() { g.settled, g.Still = before, still }
}

// Running tells whether the container runs during this step.
func (g *Guest) Running() bool { return !g.Still }

// Err tells why the work on the guest is to end, or nil. A loop whose length the guest chooses asks for it, as those of this package do.
func (g *Guest) Err() error {
	if g.ctx == nil || g.ctx.Err() == nil {
		return nil
	}
	return context.Cause(g.ctx)
}

// While is for such a loop: it yields items until [Guest.Err] has an error. The step is then failed with that, whatever it returns.
func While[T any](g *Guest, items []T) iter.Seq[T] {
	return func(yield func(T) bool) {
		for _, item := range items {
			if g.Err() != nil || !yield(item) {
				return
			}
		}
	}
}

// Nested returns a guest for the namespaces of one of the processes.
func (g *Guest) Nested(p *Process) *Guest {
	return &Guest{Container: g.Container, Init: p.Host, Pids: g.Pids, Features: g.Features, Still: g.Still, ctx: g.ctx}
}

// Supported tells whether the target has a unit.
func (g *Guest) Supported(u Unit) bool { return !slices.Contains(g.unsupported, u.Name()) }

// TargetCarries tells whether the target has named a kind of state beside its units.
func (g *Guest) TargetCarries(kind string) bool { return slices.Contains(g.target, kind) }

// TargetWords is all that the target has said of itself; nil until it is known.
func (g *Guest) TargetWords() []string { return g.target }

// CRIUHas tells whether a feature of our build of CRIU can be relied on: see [Guest.Features].
func (g *Guest) CRIUHas(feature string) bool { return slices.Contains(g.Features, feature) }

// Require is called by a [Saver] that has found state which would be lost without it. If the target lacks the unit, the
// migration is refused: for such a target Save also runs once before the freeze.
func (g *Guest) Require(u Unit, what string) {
	b := cluster.Blocker{Code: "old-agent", Reason: "the target's agent is too old to restore " + what, Remedy: "upgrade it, or " + RestartRemedy}
	if !g.Supported(u) && !slices.Contains(g.required, b) {
		g.required = append(g.required, b)
	}
}

// Snapshot shares the result of load between units until [Guest.Refresh].
func Snapshot[T any](g *Guest, key any, load func() (T, error)) (T, error) {
	return cached(&g.snapshot, key, load)
}

// Keep shares the result of load between units until [Guest.Close].
func Keep[T any](g *Guest, key any, load func() (T, error)) (T, error) {
	return cached(&g.kept, key, load)
}

func cached[T any](cache *map[any]any, key any, load func() (T, error)) (T, error) {
	if v, ok := (*cache)[key]; ok {
		return v.(T), nil
	}
	v, err := load()
	if err == nil {
		if *cache == nil {
			*cache = map[any]any{}
		}
		(*cache)[key] = v
	}
	return v, err
}

// Refresh discards all snapshots.
func (g *Guest) Refresh() {
	for _, f := range g.onRefresh {
		f()
	}
	g.snapshot, g.onRefresh = nil, nil
}

// Defer runs f when the migration ends on this host.
func (g *Guest) Defer(f func()) { g.onClose = append(g.onClose, f) }

// Close releases what the units hold. It may be called repeatedly.
func (g *Guest) Close() {
	g.Refresh()
	for _, f := range slices.Backward(g.onClose) {
		f()
	}
	g.kept, g.onClose = nil, nil
}

// IDBase is the host's id of the container's root.
func (g *Guest) IDBase() uint32 {
	if g.Container.Spec.Privileged {
		return 0
	}
	return g.Container.IDBase
}

// Proc is a path below init's directory in /proc.
func (g *Guest) Proc(name string) string { return fmt.Sprintf("/proc/%d/%s", g.Init, name) }

// Inside runs f on a thread in the container's network and IPC namespaces. f must not call Inside.
func (g *Guest) Inside(f func() error) error {
	if g.Here {
		return f()
	}
	type key struct{}
	run, err := Keep(g, key{}, g.enter)
	if err != nil {
		return err
	}
	return run(f)
}

func (g *Guest) enter() (func(func() error) error, error) {
	pidfd, err := unix.PidfdOpen(g.Init, 0)
	if err != nil {
		return nil, os.NewSyscallError("pidfd_open", err)
	}
	defer unix.Close(pidfd)
	calls, results := make(chan func() error), make(chan error)
	go func() {
		_ = thread.Do(func() error {
			for f := range calls {
				results <- f()
			}
			return nil
		})
	}()
	g.Defer(func() { close(calls) })
	run := func(f func() error) error { calls <- f; return <-results }
	return run, run(func() error {
		return os.NewSyscallError("setns", unix.Setns(pidfd, unix.CLONE_NEWNET|unix.CLONE_NEWIPC))
	})
}

// Socket creates a socket in the container's network namespace.
func (g *Guest) Socket(family, typ, proto int) (fd int, err error) {
	err = g.Inside(func() (err error) {
		fd, err = unix.Socket(family, typ|unix.SOCK_CLOEXEC, proto)
		return os.NewSyscallError("socket", err)
	})
	return fd, err
}

// Gone tells whether an error means that a process has exited or a descriptor was closed.
func Gone(err error) bool {
	return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESRCH) || errors.Is(err, unix.EBADF) || errors.Is(err, unix.ENOTSOCK)
}
