package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// action is one call of the runtime for one container.
type action struct {
	what string
	kind orderKind
	gen  uint64 // of the order, for an error's report
	do   func(ctx context.Context) error
}

// orderKind tells which generation an order counts by.
type orderKind string

const (
	orderSpec   orderKind = "spec"   // create, apply
	orderRun    orderKind = "run"    // start, stop
	orderRemove orderKind = "remove" // destroy, discard: repeated until it succeeds
)

// next works out what is to be done next for a container; nil if nothing is. It only looks.
func (a *Agent) next(ctid string, w wanted, owned bool) *action {
	rt := a.cfg.Runtime
	if d := a.discardOf(ctid); d != nil {
		epoch := cluster.Epoch(d.Epoch)
		return &action{"discard", orderRemove, 0, func(ctx context.Context) error { return rt.Remove(ctx, ctid, epoch) }}
	}
	if act := a.nextStandby(ctid); act != nil || !owned {
		return act
	}
	live, have := a.liveCopy(ctid)
	c := w.c
	switch {
	case have && live.Epoch > c.Epoch:
		return nil // R5: an order from the past
	case have && live.Epoch < c.Epoch && (c.Keeps(c.Node, live.Epoch) || c.Replica.Promote && live.Epoch < c.Replica.Since):
		return nil // not the container: it is about to be set aside
	case have && live.State == cluster.CopyFailed && live.Epoch == 0 && !c.Missing:
		return a.nextRebuild(c)
	case w.destroy && have:
		return &action{"destroy", orderRemove, c.RunGen, func(ctx context.Context) error { return rt.Erase(ctx, ctid, live.Epoch) }}
	case w.destroy:
		return nil
	case c.Spec.SharedStorage() != "" && !a.lease.valid():
		return nil // what others can reach is touched only by who is sure to own it
	case c.Missing:
		return a.nextHalt(c) // even if the files are back: the masters may be giving it to another node
	case !have && c.Replica.Promote:
		return a.nextPromote(c)
	case !have && c.Spec.AllShared() && (c.State == cluster.ContainerStopped || c.State == cluster.ContainerRunning):
		return a.nextAttach(c)
	case !have && c.Task.Open:
		return nil // its files come from an archive
	case !have:
		return a.nextCreate(c)
	case c.Recovering():
		return nil // the masters may yet return it to its former node
	case live.State == cluster.CopyFrozen, live.State == cluster.CopyCreating, live.State == cluster.CopyFailed:
		return nil
	case live.Epoch < c.Epoch, live.SpecGen < c.SpecGen && !a.failed(ctid, orderSpec, c.SpecGen):
		return &action{"apply", orderSpec, c.SpecGen, bind(rt.Apply, c)}
	case a.failed(ctid, orderRun, c.RunGen):
		return nil // an order is tried once
	case c.AttachmentsBefore != nil && live.SpecGen < c.SpecGen:
		return nil // the masters take the failed change back first; another order's error would hide its own
	case c.Task.Open && c.Task.TakesVolume() && c.Want == cluster.WantRunning:
		return nil // it would write to a volume that is about to be deleted
	case live.RunGen < c.RunGen && c.Want == cluster.WantRunning:
		return &action{"start", orderRun, c.RunGen, bind(rt.Start, c)}
	case live.RunGen < c.RunGen:
		return &action{"stop", orderRun, c.RunGen, bind(rt.Stop, c)}
	}
	return nil
}

// bind copies a record to the heap for an action. A closure in next would do that for every container at every poll.
func bind(do func(context.Context, cluster.Container) error, c cluster.Container) func(context.Context) error {
	return func(ctx context.Context) error { return do(ctx, c) }
}

// nextAttach takes over a container whose last node has died. Like one that was just made it begins stopped.
func (a *Agent) nextAttach(c cluster.Container) *action {
	if a.failed(c.CTID, orderSpec, c.SpecGen) {
		return nil
	}
	fresh := c
	fresh.RunGen, fresh.Want = 0, cluster.WantStopped
	return &action{"attach", orderSpec, c.SpecGen, func(ctx context.Context) error { return a.cfg.Runtime.Attach(ctx, fresh) }}
}

// nextCreate makes a container that was placed here, once its template has arrived.
func (a *Agent) nextCreate(c cluster.Container) *action {
	if c.State != cluster.ContainerCreating || a.failed(c.CTID, orderSpec, c.SpecGen) {
		return nil
	}
	if a.templates[c.Digest] == nil {
		if f := a.fetching[c.Digest]; f != nil && f.noRoom != nil {
			err := fmt.Errorf("fetch its template: %w", f.noRoom)
			return &action{"create", orderSpec, c.SpecGen, func(context.Context) error { return err }}
		}
		return nil
	}
	tar := a.templatePath(c.Digest)
	// The copy begins stopped and without a start order carried out: that comes next, if it is wanted.
	fresh := c
	fresh.RunGen, fresh.Want = 0, cluster.WantStopped
	return &action{"create", orderSpec, c.SpecGen, func(ctx context.Context) error {
		if _, err := os.Stat(filepath.Clean(tar)); err != nil {
			return err
		}
		return a.cfg.Runtime.Create(ctx, fresh, tar)
	}}
}

func (a *Agent) failed(ctid string, kind orderKind, gen uint64) bool {
	f, ok := a.failures[ctid]
	return ok && f.kind == kind && f.gen == gen
}

// liveCopy is the container itself: neither a dead nor a half-made copy.
func (a *Agent) liveCopy(ctid string) (Copy, bool) {
	for _, c := range a.copies[ctid] {
		if c.State != cluster.CopyRetired && c.State != cluster.CopyStaged {
			return c.Copy, true
		}
	}
	return Copy{}, false
}

// discardOf finds a copy that is here and that the leader wants removed, by its name (R6).
func (a *Agent) discardOf(ctid string) *vzpb.Discard {
	for _, d := range a.discards {
		if d.Ctid != ctid {
			continue
		}
		if r, ok := a.rootless(ctid); ok && uint64(r.Epoch) == d.Epoch {
			return d
		}
		for _, c := range a.copies[ctid] {
			if uint64(c.Epoch) == d.Epoch {
				return d
			}
		}
	}
	return nil
}

// reconcile gives every container that has something to be done, and that nobody has in hands, a job; and every new migration its
// runner. It is called after each change of what is wanted and of what is there.
func (a *Agent) reconcile() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ctx.Err() != nil || a.shuttingDown {
		return
	}
	a.startMigrations()
	a.settleTasks()
	maps.DeleteFunc(a.workers, func(_ string, w *worker) bool { return w.idle() })
	ctids := make(map[string]bool, len(a.wanted))
	for ctid := range a.wanted {
		ctids[ctid] = true
	}
	for _, d := range a.discards {
		ctids[d.Ctid] = true
	}
	for _, name := range slices.Concat(a.replicaOrders.Keep, a.replicaOrders.Drop, a.replicaOrders.DropKept) {
		ctids[name.CTID] = true
	}
	defer a.settleSenders()
	turn := a.bootOrderDue()
	for ctid := range ctids {
		if !a.workers.of(ctid).free() {
			continue
		}
		w, owned := a.wanted[ctid]
		if act := a.next(ctid, w, owned); act != nil {
			starts := act.kind == orderRun && w.c.Want == cluster.WantRunning
			if starts && w.c.Spec.BootOrder < turn {
				continue
			}
			j := a.claim(ctid, job{starts: starts, guarded: w.c.Spec.HA && starts, epoch: w.c.Epoch})
			a.spawn(j, func() { a.work(ctid, act, j) })
		} else if owned && !w.destroy {
			if w.c.Task.Open {
				a.startTask(w.c)
			} else if w.c.Task.ID != 0 && !w.c.TaskInDoubt() { // the former root or the memory may be only in that task's files
				a.startPrune(w.c)
			}
		}
	}
}

// work does one action. What comes next is decided anew by what is there then.
func (a *Agent) work(ctid string, act *action, j *job) {
	log := a.log.With("ctid", ctid, "request", act.what)
	ctx := failpoint.About(j.ctx, ctid)
	a.pauseSender(ctid)
	err := failpoint.Do(ctx, failpoint.Order(act.what), func() error { return act.do(ctx) })
	if a.ctx.Err() != nil && err != nil {
		a.release(ctid)
		return // the agent ends; a later life of it looks again
	}
	if err != nil {
		log.Error("request failed", "err", err)
	} else {
		log.Info("request done")
	}
	a.mu.Lock()
	switch f := a.failures[ctid]; {
	case err != nil && act.gen != 0:
		code := diag.Of(err).Code
		if act.what == "apply" {
			code = cluster.CodeChangeFailed
		} else if errors.Is(err, fstree.ErrNoRoom) {
			code = cluster.CodeNoRoom
		}
		a.failures[ctid] = failure{act.kind, act.gen, fmt.Sprintf("%s: %v", act.what, err), code}
	case err == nil && f.kind == act.kind:
		delete(a.failures, ctid)
	}
	j.ended = true
	a.jobsEnded++
	nth := a.jobsEnded
	a.mu.Unlock()
	a.refreshAfter(a.ctx, nth)
	a.release(ctid) // not before: the fence must know of everything that may run
	a.wake()
	if err == nil {
		a.reconcile() // what failed is considered again at the next look
	}
}
