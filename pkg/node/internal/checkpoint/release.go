package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/runc/libcontainer"
	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostnet"
	"github.com/vzcluster/vzcluster/pkg/node/internal/numa"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

// plugTries is how many releases may fail for the network, in some 20 s, before the held tasks are given up: the container is locked meanwhile.
const plugTries = 10

// Release lets held tasks run, once commit has made the container this host's. After [ErrLost] it is cleaned up; after another error the
// tasks are still held, unless [Restorer.Released].
func (t *Restorer) Release(ctx context.Context, commit func() error, announced func()) error {
	shared := t.c.Spec.SharedStorage() != ""
	if err := lazypages.AllowReclaim(t.workDir(t.id, roleTarget)); err != nil { // from here on nothing is restored again
		return err
	}
	n, networked := t.net.Of(t.c)
	plug := func() error {
		if !networked {
			return nil
		}
		return failpoint.Do(ctx, failpoint.HostPlug, n.Plug)
	}
	var g errgroup.Group
	if !shared { // else another host may have it by now, which only the storage can tell
		g.Go(plug)
	}
	err := commit()
	if shared && err == nil {
		g.Go(plug)
	}
	unplugged := g.Wait()
	if err == nil && unplugged != nil {
		if t.unplugged++; t.unplugged == plugTries {
			return t.giveUp(unplugged)
		}
	}
	if err := errors.Join(err, unplugged); err != nil {
		return fmt.Errorf("its processes are still held: %w", err)
	}
	quota := cgroup.Resources(t.c.Spec).CpuQuota
	// Less than one CPU would hold up CRIU's last steps in the tasks. With more, they go on beside the announcement.
	if t.holds && quota > 0 && quota < cgroup.CPUPeriod {
		if err := t.whileWorking(ctx, t.awaitFinished); errors.Is(err, errStalled) {
			return t.giveUp(err)
		}
	}
	if err := cgroup.SetCPUQuota(t.box.Cgroups, quota); err != nil {
		t.log.Error("the container runs without a limit to its CPU time", "err", err)
	}
	slow := time.AfterFunc(slowRelease, func() { unthrottleCRIU(t.box.Cgroups, t.log) })
	defer slow.Stop()
	if err := failpoint.Do(ctx, failpoint.HostRun, t.letGo); err != nil {
		return err
	}
	if networked {
		if err := hostnet.Announce(ctx, n.WithLeases(t.box.Init)); err != nil {
			t.log.Warn("container not announced; its network learns it from its traffic", "err", err)
		}
		announced()
	}
	err = t.whileWorking(ctx, t.settle)
	slow.Stop() // what enters the cgroups from here on is not CRIU
	t.logCRIUTime("restore", t.worker)
	if errors.Is(err, errStalled) && len(t.traced()) > 0 {
		return t.giveUp(err)
	}
	defer t.carry.Close()
	t.Released = true
	if err != nil && !sys.Living(t.box.Init) {
		return t.lost(fmt.Errorf("its files are live, its processes died: %w", err))
	}
	if err != nil {
		t.log.Error("criu failed after the release; the container runs", "err", err)
	}
	if networked {
		calm(t.box.Init, t.log)
		go func(init int) {
			if err := hostnet.PickUpConnections(n, init); err != nil {
				t.log.Warn("a stateful firewall on this host may drop the end of an idle connection", "err", err)
			}
		}(t.box.Init)
	}
	if err := t.carry.Restore(t.box.Init, carry.Released); err != nil { // that cannot undo the release
		t.log.Error("the container runs, but some of its settings were not restored", "err", err)
	}
	go func(m cgroups.Manager) {
		if err := numa.Settle(func() ([]int, error) { return cgroup.Pids(m) }); err != nil {
			t.log.Warn("some memory is not on the NUMA nodes that its policy names", "err", err)
		}
	}(t.box.Cgroups)
	if err := failpoint.Do(ctx, failpoint.HostAdopt, t.box.Adopt); err != nil {
		return fmt.Errorf("its files are live and its processes run, init is %d: %w", t.box.Init, err)
	}
	return os.RemoveAll(t.workDir(t.id, roleTarget))
}

// calm ends the haste with which an unplugged device asks for neighbours; without it the container works as well.
func calm(pid int, log *slog.Logger) {
	if err := network.Calm(pid); err != nil {
		log.Warn("cannot reset the container's ARP timers", "err", err)
	}
}

// letGo has the held tasks run.
func (t *Restorer) letGo() error {
	t.worker.LetGo()
	if !t.holds {
		t.verdict <- nil
	}
	return nil
}

// giveUp ends tasks that cannot be released.
func (t *Restorer) giveUp(why error) error {
	t.End()
	t.Released = true
	return t.lost(why)
}

// lost cleans up after tasks that have ended.
func (t *Restorer) lost(why error) error {
	return errors.Join(ErrLost, why, t.boxes.Clean(t.c.CTID), os.RemoveAll(t.workDir(t.id, roleTarget)))
}

var errStalled = errors.New("criu hangs")

// whileWorking lets wait go on for as long as CRIU works.
func (t *Restorer) whileWorking(ctx context.Context, wait func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), criuLimit)
	defer cancel()
	working, end := context.WithCancelCause(ctx)
	go func() {
		if t.worker.AwaitStallOf(ctx, settleLimit, t.traced) {
			end(errStalled)
		}
	}()
	if err := wait(working); err != nil {
		return cmp.Or(context.Cause(working), err)
	}
	return nil
}

// settle waits for CRIU's end after the verdict.
func (t *Restorer) settle(ctx context.Context) error {
	select {
	case err := <-t.result:
		t.kill() // nothing is left to kill: this only frees the context
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// slowRelease is when CRIU should have let go of all tasks. To change its cgroup at once would lengthen every pause.
const slowRelease = 50 * time.Millisecond

// unthrottleCRIU takes CRIU from the cgroup of a container that is not adopted yet. It would else share the quota with the threads that it has let go.
func unthrottleCRIU(m cgroups.Manager, log *slog.Logger) {
	all, _ := cgroup.Pids(m) // the release's next step reports that
	for _, pid := range all {
		if status, _ := proc.Read(pid, "status"); len(proc.IDs(status)) == 1 { // it is not in the container's pid namespace
			if err := cgroup.ShareCPU(pid); err != nil {
				log.Warn("criu is held to the container's CPU limit", "err", err)
			}
		}
	}
}

// traced lists the restored threads that CRIU has not let go.
func (t *Restorer) traced() []int {
	return slices.DeleteFunc(cgroup.Threads(t.box.Cgroups), func(tid int) bool {
		status, _ := proc.Read(tid, "status") // it has ended
		return proc.Field(status, "TracerPid") != strconv.Itoa(t.worker.Pid())
	})
}

// FinishRelease carries a release on that another agent, or another boot of this host, has begun. It restores nothing.
func (e *Engine) FinishRelease(ctx context.Context, id string, c cluster.Container, commit func() error) error {
	if err := lazypages.AllowReclaim(e.workDir(id, roleTarget)); err != nil {
		return err
	}
	if _, st, _, err := e.boxes.Running(c.CTID); err == nil && st == libcontainer.Stopped {
		if m, err := e.boxes.Cgroups().Manager(c); err == nil { // each error comes again below
			unthrottleCRIU(m, e.log)
		}
	}
	// An answered CRIU is about to end; an unanswered one kills its tasks.
	if err := e.awaitWork(ctx, id, roleTarget); err != nil {
		return err
	}
	_, st, _, err := e.boxes.Running(c.CTID)
	if err != nil {
		return err
	}
	if err := commit(); err != nil || st != libcontainer.Stopped {
		return err
	}
	b, err := e.boxes.Box(c, sandbox.Resume)
	if err != nil {
		return err
	}
	all, err := cgroup.Pids(b.Cgroups)
	if err != nil {
		return err
	}
	if b.Init = sys.FindInit(all); b.Init == 0 || !sys.Living(b.Init) {
		return errors.Join(ErrLost, e.boxes.Clean(c.CTID))
	}
	if err := cgroup.SetCPUQuota(b.Cgroups, cgroup.Resources(c.Spec).CpuQuota); err != nil {
		return err
	}
	if n, ok := e.net.Of(c); ok {
		if err = errors.Join(n.Plug(), hostnet.Announce(ctx, n.WithLeases(b.Init))); err == nil {
			calm(b.Init, e.log.With("ctid", c.CTID))
		}
	}
	if err == nil {
		err = b.Adopt()
	}
	if err != nil {
		return fmt.Errorf("its files are live and its processes run, init is %d: %w", b.Init, err)
	}
	return nil
}
