package container

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencontainers/runc/libcontainer"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
)

// How long a transient condition may last before it is reported.
const (
	checkPatience     = time.Second
	preflightPatience = 5 * time.Second
)

// Preflight implements [migrate.SourceEngine]. A refusal wraps [cluster.Blockers].
func (r *Runtime) Preflight(ctx context.Context, a migrate.Attempt) error {
	found, err := r.blockers(ctx, a.Container, preflightPatience)
	if err == nil && len(found) > 0 {
		err = found
	}
	if err == nil {
		err = lazypages.Await(ctx, r.memoryRecord(a.Container.CTID)) // it has just come here
	}
	if err != nil {
		return fmt.Errorf("%s cannot be moved live: %w", a.Container.CTID, err)
	}
	return nil
}

// Blockers implements [node.Checker].
func (r *Runtime) Blockers(ctx context.Context, ctid string) (cluster.Blockers, error) {
	rec, ok, err := r.held(ctid)
	if err != nil || !ok {
		return nil, errors.Join(err, ErrNotRunning)
	}
	found, err := r.blockers(ctx, rec.Spec, checkPatience)
	if err != nil {
		return nil, err
	}
	files, err := r.rootBlockers(ctx, rec.Spec)
	return append(found, files...), err
}

func (r *Runtime) blockers(ctx context.Context, c cluster.Container, patience time.Duration) (cluster.Blockers, error) {
	g, err := r.runningGuest(c)
	if err != nil {
		return nil, err
	}
	defer g.Close()
	found, err := carry.Check(ctx, g, r.units(), patience)
	if err := r.hostCanDump(ctx, c); err != nil {
		found = append(found, cluster.Blocker{Code: "host", Reason: err.Error(), Remedy: "correct that, or " + carry.RestartRemedy})
	}
	return found, err
}

func (r *Runtime) runningGuest(c cluster.Container) (*carry.Guest, error) {
	_, st, pid, err := r.running(c.CTID)
	if err != nil {
		return nil, err
	}
	if st != libcontainer.Running {
		return nil, ErrNotRunning
	}
	m, _, err := r.newCgroups(c)
	if err != nil {
		return nil, err
	}
	return r.guest(c, m, pid), nil
}

func (r *Runtime) hostCanDump(ctx context.Context, c cluster.Container) error {
	if _, err := criu.Probe(ctx, r.cfg.CRIU); err != nil {
		return err
	}
	if _, err := r.freezerOf(migrate.Attempt{Container: c}); err != nil {
		return err
	}
	if n, networked := r.attachment(c); networked {
		return cmp.Or(n.Check(), r.networkInForce(c))
	}
	if len(c.Spec.Net.Addresses) > 0 {
		return errors.New("its network has no fixed MAC address")
	}
	return nil
}

// dumpable is the unit that finds the processes which CRIU or the target's image check would refuse.
type dumpable struct{ r *Runtime }

func (*dumpable) Name() string { return "tasks" }

// Inventory lists the processes.
func (*dumpable) Inventory(g *carry.Guest) (lines []string, err error) {
	all, err := g.Processes()
	for _, p := range all {
		lines = append(lines, fmt.Sprintf("process %d with %s thread(s)", p.PID, carry.Field(p.Status, "Threads")))
	}
	return lines, err
}

// Busy finds processes whose limits leave no room for the code that CRIU injects, which takes a memfd and a few descriptors.
// sshd sets such limits until a client has logged in.
func (*dumpable) Busy(g *carry.Guest) (found []cluster.Blocker, err error) {
	const spareDescriptors, memfdSize = 4, 256 << 10
	all, err := g.Processes()
	for _, p := range all {
		var files, size unix.Rlimit
		if unix.Prlimit(p.Host, unix.RLIMIT_NOFILE, nil, &files) != nil || unix.Prlimit(p.Host, unix.RLIMIT_FSIZE, nil, &size) != nil {
			continue // it has exited, or Detect reports it
		}
		if files.Cur < uint64(len(p.Files)+spareDescriptors) || size.Cur < memfdSize {
			found = append(found, p.Blocker("limits", "has a limit on open files or file size that is too low for a dump", "try again later, or raise the limit"))
		}
	}
	return found, err
}

func (u *dumpable) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	ctid := g.Container.CTID
	u.r.mu.Lock()
	sessions := u.r.sessions[ctid]
	u.r.mu.Unlock()
	if sessions > 0 {
		found = append(found, g.Stable(cluster.Blocker{
			Code: cluster.BlockerSession, Reason: fmt.Sprintf("%d exec session(s) open in the container", sessions), Remedy: "end them first",
		}))
	}
	all, err := g.Processes()
	if err != nil {
		return nil, err
	}
	hosts, err := g.Pids()
	if err != nil {
		return nil, err
	}
	for _, p := range all {
		parent, _ := strconv.Atoi(carry.Field(p.Status, "PPid"))
		if sessions == 0 && p.Host != g.Init && !slices.Contains(hosts, parent) {
			found = append(found, p.Blocker("process", "was started from outside", "end it"))
		}
		found = append(found, checkProcess(g, p, hosts)...)
	}
	devices, err := u.r.deviceBlockers(g)
	if found = append(found, devices...); err != nil {
		return nil, err
	}
	if g.Container.Spec.Storage != "" {
		if err := u.r.checkShared(ctid, g.Init, hosts); err != nil {
			found = append(found, g.Stable(cluster.Blocker{Code: "shared-storage", Reason: err.Error(), Remedy: "keep it on a tmpfs, or " + carry.RestartRemedy}))
		}
	}
	return found, nil
}

// sharedNamespaces are those that every process must share with init: CRIU restores one of each.
var sharedNamespaces = []string{"pid", "net", "user", "uts", "ipc", "cgroup", "time"}

// dumpableAnon are the files without a name that CRIU knows.
var dumpableAnon = []string{"[eventfd]", "[eventpoll]", "[timerfd]", "[signalfd]", "inotify", "[pidfd]"}

// checkProcess tells why a process cannot be dumped. hosts are the pids of the container on this host.
func checkProcess(g *carry.Guest, p *carry.Process, hosts []int) (found []cluster.Blocker) {
	const remedy = "end it, or " + carry.RestartRemedy
	for _, ns := range sharedNamespaces {
		own, err := os.Readlink(p.Proc("ns/" + ns))
		if inits, _ := os.Readlink(g.Proc("ns/" + ns)); err == nil && own != inits {
			found = append(found, p.Blocker("namespace", "is in a "+ns+" namespace of its own", remedy))
		}
	}
	if tracer, _ := strconv.Atoi(carry.Field(p.Status, "TracerPid")); slices.Contains(hosts, tracer) {
		found = append(found, p.Blocker("process", "is being traced", "detach the debugger"))
	}
	if err := unix.Prlimit(p.Host, unix.RLIMIT_CPU, nil, new(unix.Rlimit)); err == unix.EPERM {
		found = append(found, p.Blocker("host", "has resource limits that the agent may not read", "give the agent CAP_SYS_RESOURCE, or "+carry.RestartRemedy))
	}
	if strings.HasPrefix(carry.Field(p.Status, "State"), "Z") {
		found = append(found, p.Blocker("process", "runs on after its main thread has exited", remedy))
	}
	for _, f := range p.Files {
		// The memory tracker has a process hold a userfaultfd for a moment; the seccomp filter denies it one of its own.
		if kind, anon := strings.CutPrefix(f.Link, "anon_inode:"); anon && kind != "[userfaultfd]" && !slices.Contains(dumpableAnon, kind) {
			found = append(found, p.Blocker("descriptor", "holds "+f.Link+", which cannot be dumped", remedy))
		}
	}
	return append(found, checkPaths(p)...)
}

func openOrEmpty(file string) *strings.Reader {
	b, _ := os.ReadFile(file)
	return strings.NewReader(string(b))
}
