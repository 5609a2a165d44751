package lifecycle

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// startGrace is how long a container that is ordered to run may be reported as stopped, with the order carried out, before it counts
// as having ended by itself: older agents note an order before they start init.
const startGrace = 30 * time.Second

// observed is what became of a container's record.
type observed struct {
	c    cluster.Container
	gone bool      // the record is to be replaced by a tombstone
	torn bool      // its last migration has cost it its memory, which nobody knew before
	wake time.Time // look again
	exit bool      // its init has ended by itself
}

// observe is the containers reconciler for one container: its record after what its owner reported. m is its open migration, nil if none.
func observe(c cluster.Container, owner cluster.Node, m *cluster.Migration, r *session.Report, now time.Time) observed {
	out := observed{c: c}
	if m != nil && !m.Phase.Decided() {
		return out // the verdict comes first: until then nobody may give the container another epoch or order
	}
	if m == nil && c.TaskInDoubt() {
		out.wake = reopenTask(&out.c, owner, r, now)
		return out
	}
	if r != nil && r.BootID == owner.BootID && !c.Task.Open && !rebooted(c, owner) && observeMissing(&out.c, r) {
		return out
	}
	if m != nil && m.Phase == cluster.PhaseCommitted {
		observeCommitted(&out.c, owner, m, r)
		return out
	}
	if c.Task.Open && observeTask(&out.c, owner, r, now) {
		return out
	}
	if failover.Leaving(c) {
		return out // another node is about to start it
	}
	if rebooted(c, owner) {
		coldStart(&out.c, owner)
		return out
	}
	if r == nil || r.BootID != owner.BootID {
		return out // nothing heard, or heard before the node's own record was brought up to date
	}
	cp, there := r.Find(c.CTID)
	if c.State == cluster.ContainerDestroying {
		out.gone = !heldUpTo(r, c.CTID, c.Epoch)
		if there && cp.Error != "" {
			record.Explain(&out.c, cluster.CodeFailed, "destroy: "+cp.Error)
		}
		return out
	}
	if !there || cp.Epoch < c.Epoch && c.Keeps(c.Node, cp.Epoch) {
		return out
	}
	if c.SwapAbandoned() && cp.Epoch == c.Epoch && (cp.State == cluster.CopyStopped || cp.State == cluster.CopyRunning) {
		out.c.Task.Diagnostic = cluster.Diagnose(cluster.CodeCancelled, cluster.ContainerRef(c.CTID))
	}
	out.wake = observeCopy(&out.c, cp, now)
	out.exit = c.Want == cluster.WantRunning && out.c.Want == cluster.WantStopped && out.c.State == cluster.ContainerStopped
	observeRestart(&out.c, cp)
	observeDisk(&out.c, cp)
	observeAttachments(&out.c, cp, c.SpecGen)
	observeOOM(&out.c, owner, cp)
	out.torn = cp.Torn && out.c.Epoch > c.Epoch
	return out
}

// observeRestart forgets [cluster.Container.Uncarried] once the processes that it is about are gone, also by a reboot from inside.
func observeRestart(c *cluster.Container, cp session.CopyReport) {
	if was := c.Uncarried.Pid; len(c.Remembered()) == 0 || was != 0 && cp.Pid != 0 && cp.Pid != was {
		c.Uncarried = cluster.Uncarried{}
	}
}

// observeCommitted: the target owns the container, but has not been seen to run it. If its host has booted since, or if it reports a
// complete copy without a running init, what it held was lost on the way: it starts anew from the disk (R9, R11).
func observeCommitted(c *cluster.Container, owner cluster.Node, m *cluster.Migration, r *session.Report) {
	if rebooted(*c, owner) {
		coldStart(c, owner)
		return
	}
	cp, there := r.Find(c.CTID)
	if why := m.CleanupError(); why != "" && !cluster.Live(m.Mode) && cp.State != cluster.CopyRunning { // the target keeps trying
		if c.State == cluster.ContainerRunning {
			move(c, cluster.ContainerStopped, cluster.CodeCleanupFailed, why)
		}
		return
	}
	if there && !cp.Torn && c.Want == cluster.WantRunning && m.To.Step != cluster.TargetRunning && // a torn one's migration is about to end: see fenced
		cp.State == cluster.CopyStopped && cp.Epoch == c.Epoch && cp.RunGen == c.RunGen {
		c.RunGen++
		record.Explain(c, cluster.CodeMemoryLost, "its processes were lost at "+c.Node+" after the commit of its migration; restarted from its disk")
	}
}

// move takes an edge of the table of states, for a reason.
func move(c *cluster.Container, to cluster.ContainerState, code, reason string) {
	if c.Move(to, reason) == nil {
		record.Explain(c, code, reason)
	}
}

// rebooted tells whether the container's node has booted since it was ordered to run there.
func rebooted(c cluster.Container, owner cluster.Node) bool {
	return c.Want == cluster.WantRunning && c.BootID != "" && owner.BootID != "" && owner.BootID != c.BootID &&
		c.State != cluster.ContainerDestroying && c.State != cluster.ContainerFailed
}

// coldStart: the host has booted, so no task is left. The epoch goes up, so that no image of the past can come back (R9).
func coldStart(c *cluster.Container, owner cluster.Node) {
	if c.State == cluster.ContainerRunning {
		move(c, cluster.ContainerStopped, cluster.CodeHostBooted, "host "+owner.Name+" booted")
	} else if c.AwaitsRestart() {
		record.Explain(c, cluster.CodeHostBooted, "host "+owner.Name+" booted before its restart")
	}
	if !c.Spec.OnBoot {
		c.Want, c.BootID = cluster.WantStopped, ""
		return
	}
	c.RunGen++
	c.Epoch++
	c.BootID = owner.BootID
}

// observeCopy takes over what the owner says of the copy that is the container.
func observeCopy(c *cluster.Container, cp session.CopyReport, now time.Time) (wake time.Time) {
	switch {
	case c.State == cluster.ContainerCreating && (cp.State == cluster.CopyFailed || (cp.State == cluster.CopyCreating && cp.Error != "")):
		c.Want, c.BootID = cluster.WantStopped, ""
		move(c, cluster.ContainerFailed, cluster.CodeNotCreated, cmp.Or(cp.Error, "it could not be created"))
		return
	case c.State == cluster.ContainerCreating && (cp.State == cluster.CopyStopped || cp.State == cluster.CopyRunning):
		_ = c.Move(cluster.ContainerStopped, "")
	case c.State == cluster.ContainerCreating || c.State == cluster.ContainerFailed:
		return
	}
	observeError(c, cp)
	if cp.RunGen >= c.StopPending {
		c.StopPending = 0
	}
	if cp.Epoch >= c.Replica.Since && (cp.State == cluster.CopyRunning || cp.State == cluster.CopyStopped) {
		c.Replica.EndPromotion()
	}
	if cp.State == cluster.CopyRunning {
		c.Suspended = cluster.Snapshot{} // it was resumed
	}
	c.ConfirmGuard(cp.Guarded, cp.SpecGen)
	ordered := c.Want == cluster.WantRunning && cp.RunGen == c.RunGen // the last start order is carried out
	if ordered && cp.Fenced && cp.State == cluster.CopyStopped {
		fenced(c)
		if cp.Torn {
			record.Explain(c, cluster.CodeMemoryLost, "its memory could not be completed after a migration; restarted from its disk")
		}
		return
	}
	switch {
	case cp.State == cluster.CopyRunning && c.State == cluster.ContainerStopped:
		code, reason := c.Diagnostic.Code, ""
		if c.StartFailed() && cp.Error == "" { // a later try has succeeded
			c.Failed = 0
		}
		if c.Failed == c.RunGen {
			reason = c.Reason
		}
		move(c, cluster.ContainerRunning, code, reason)
	case cp.State == cluster.CopyStopped && c.State == cluster.ContainerRunning:
		code, reason := c.Diagnostic.Code, ""
		if c.Want == cluster.WantRunning && c.Failed == c.RunGen { // a migration has stopped it, and the start after its abort failed
			reason = c.Reason
		} else if ordered {
			code, reason, c.Want, c.BootID = cluster.CodeExited, "it ended by itself", cluster.WantStopped, ""
		}
		move(c, cluster.ContainerStopped, code, reason)
	case cp.State == cluster.CopyStopped && c.State == cluster.ContainerStopped && ordered && c.Failed != c.RunGen:
		if again := c.Changed.Add(startGrace); !tellsExit(cp.Warning) && !cluster.Come(again, now, startGrace) {
			return again
		}
		c.Want, c.BootID = cluster.WantStopped, ""
		record.Explain(c, cluster.CodeExited, "it ended by itself right after its start")
	}
	return
}

// fenced: the node has killed the container, since it had no lease for so long and nobody else was given it, or since memory was lost after a
// migration. It starts anew; the epoch goes up, since another start is another life (R9).
func fenced(c *cluster.Container) {
	if c.State == cluster.ContainerRunning {
		_ = c.Move(cluster.ContainerStopped, "")
	}
	record.Explain(c, cluster.CodeFenced, "its node had to stop it; restarted")
	c.RunGen++
	c.Epoch++
}

// observeError notes why the last order failed. The reason of a change that stays stored lasts until a later one is applied.
func observeError(c *cluster.Container, cp session.CopyReport) {
	if strings.HasPrefix(c.Reason, "apply: ") && !c.StartFailed() && cp.SpecGen >= c.SpecGen && !cp.ChangeFailed() {
		record.Explain(c, "", "")
	}
	if cp.Error == "" || cp.ErrorGen == 0 {
		return
	}
	running := cp.State == cluster.CopyRunning
	asWanted := running == (c.Want == cluster.WantRunning)
	switch {
	case cp.State == cluster.CopyFailed && cp.Epoch == c.Epoch && c.Failover.Order == c.RunGen && !c.Replica.Promote, // it could not even take the disk over
		cp.State == cluster.CopyFailed && c.Replica.Promote && cp.ErrorGen == c.RunGen,
		cp.ErrorGen == c.RunGen && !cp.ChangeFailed() && (!asWanted || c.RunGen != c.SpecGen):
		if c.Failed != c.RunGen { // else the reason may say more by now
			c.Failed, c.Reason, c.Diagnostic = c.RunGen, cp.Error, cp.Diagnostic
		}
	case cp.ErrorGen == c.SpecGen:
		c.Reason, c.Diagnostic = cp.Error, cp.Diagnostic
	}
}

// heldUpTo tells whether the node holds any copy of the container up to epoch e. One that could not be made does not count: an agent
// reports it for as long as it is wanted, and what may be left of it is discarded by name.
func heldUpTo(r *session.Report, ctid string, e cluster.Epoch) bool {
	return slices.ContainsFunc(r.CopiesOf(ctid), func(c cluster.CopyInfo) bool { return c.Epoch <= e && c.State != cluster.CopyFailed })
}

// observeAll is [observe] with all else that follows from a report, as far as the store format can hold it.
func observeAll(st *store.State, c cluster.Container, owner cluster.Node, m *cluster.Migration, r *session.Report, now time.Time) observed {
	o := observe(c, owner, m, storable(r, st.FormatInForce()), now)
	observeRemarks(&o.c, st, r)
	continueRestart(&o.c, owner, r)
	if st.FormatInForce() < cluster.Format6 { // as diag.Gate does, which is too slow for each container in each pass
		var none cluster.Diagnostic
		o.c.Diagnostic, o.c.Task.Diagnostic, o.c.Warning.Diagnostic = none, none, none
		o.c.Task.Template = ""
		return o
	}
	if o.exit {
		observeExit(&o.c, c, r, now)
	}
	o.wake = reconcile.Soonest(o.wake, followPolicy(&o.c, owner, r, now))
	return o
}

// Containers is the reconciler that writes what is of containers.
func (ctl *Controller) Containers(st *store.State, seen session.Snapshot, now time.Time) (steps []reconcile.Step, wake time.Time) {
	owners := make(map[string]cluster.Node, st.Nodes().Len())
	for n := range st.Nodes().Values() {
		owners[n.Name] = n
	}
	for c := range st.Containers().All() {
		if c.Adopt {
			continue // nobody knows yet whose it is
		}
		if giverNeedsStep(st.Containers(), c) {
			steps = append(steps, reconcile.Step{What: "volume move of container " + c.CTID, Do: func(tx *store.Tx) (func(), error) {
				settleGiver(tx, c.CTID, now)
				return nil, nil
			}})
		}
		o := observeAll(st, c, owners[c.Node], record.OpenMigration(st.Migrations(), c), seen.Nodes[c.Node], now)
		wake = reconcile.Soonest(wake, o.wake)
		if !o.gone && record.SameContainer(c, o.c) {
			continue
		}
		steps = append(steps, reconcile.Step{What: "container " + c.CTID, Do: func(tx *store.Tx) (func(), error) {
			return observeTx(tx, c.CTID, seen, now)
		}})
	}
	return steps, wake
}

func observeTx(tx *store.Tx, ctid string, seen session.Snapshot, now time.Time) (func(), error) {
	c, ok := tx.Containers().Get(ctid)
	if !ok || c.Adopt {
		return nil, nil
	}
	owner, _ := tx.Nodes().Get(c.Node)
	o := observeAll(tx.State(), c, owner, record.OpenMigration(tx.Migrations(), c), seen.Nodes[c.Node], now)
	if o.gone {
		tx.Containers().Delete(c.CTID)
		c.IDBase = placement.RangeOf(c) // a privileged container has held a range too
		tx.Gone().Put(record.Tombstone(tx.State(), c, now))
		return func() {
			slog.Info("container destroyed", "ctid", c.CTID, "name", c.Name, "node", c.Node, "epoch", c.Epoch)
		}, nil
	}
	if record.SameContainer(c, o.c) {
		return nil, nil
	}
	o.c.Changed = now
	tx.Containers().Put(o.c)
	if c.Task.Open && !o.c.Task.Open {
		record.NoteBackup(tx, o.c)
		endMove(tx, o.c, now)
	}
	if o.torn {
		recordLostMemory(tx, c)
	}
	return func() { logContainer(c, o.c) }, nil
}

// recordLostMemory notes in the record of the migration that has brought a container where it is that this has cost it its memory, if the target could not say so: that was
// complete before the memory was in place.
func recordLostMemory(tx *store.Tx, c cluster.Container) {
	var last cluster.Migration
	for m := range tx.Migrations().All() {
		if m.CTID == c.CTID && m.Phase == cluster.PhaseDone && m.Epoch >= last.Epoch {
			last = m
		}
	}
	if last.ID == "" || last.Target != c.Node || last.Lost() {
		return
	}
	last.Stats.Lost = "its memory could not be completed at " + c.Node + "; the container could only be restarted from its disk"
	last.Reason, last.Diagnostic = record.MigrationReason(last).Parts()
	tx.Migrations().Put(last)
}

func logContainer(old, c cluster.Container) {
	log := slog.With("ctid", c.CTID, "node", c.Node, "epoch", c.Epoch)
	if old.Epoch != c.Epoch || old.RunGen != c.RunGen {
		log.Info("container will be restarted", "run_gen", c.RunGen, "reason", c.Reason)
	}
	if old.State != c.State {
		log.Info("container state", "from", old.State, "to", c.State, "want", c.Want, "reason", c.Reason)
	} else if old.Reason != c.Reason || old.Want != c.Want {
		log.Info("container request", "state", c.State, "want", fmt.Sprintf("%s -> %s", old.Want, c.Want), "reason", c.Reason)
	}
}
