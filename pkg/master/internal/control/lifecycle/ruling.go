package lifecycle

import (
	"cmp"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
)

// Restored masters may have lost a migration's verdict, and must not give another (R17). An abort thaws the source, so it is given only
// if the source's copy is the container. That a target says nothing proves nothing: it forgets an attempt that has ended.

// attempt is a migration as the nodes report it.
type attempt struct {
	id             string
	source, target string // empty: not known
	epoch          cluster.Epoch
	from, to       session.SideReport // zero: that side does not report it
	stored         cluster.Phase      // empty: it has no record
	targetTells    bool               // it reports the attempt, and would say so if it had read the commit
}

// attemptOf finds the newest migration of a container that a node still reports. known completes what only one side reports.
func attemptOf(ctid string, known *cluster.Migration, seen session.Snapshot) *attempt {
	var best *attempt
	for node, r := range seen.Nodes {
		if r == nil {
			continue
		}
		for id, s := range r.Migrations {
			if s.CTID != ctid || (best != nil && (s.Epoch < best.epoch || (s.Epoch == best.epoch && id < best.id))) {
				continue
			}
			if best == nil || best.id != id {
				best = &attempt{id: id, epoch: s.Epoch}
			}
			if s.Role == session.RoleSource {
				best.source, best.from = node, s
			} else {
				best.target, best.to, best.targetTells = node, s, r.Info.Features.Format >= cluster.Format6
			}
		}
	}
	if best != nil && known != nil && known.ID == best.id && known.CTID == ctid && known.Epoch == best.epoch {
		best.source, best.target, best.stored = cmp.Or(known.Source, best.source), cmp.Or(known.Target, best.target), known.Phase
	}
	return best
}

// aborted tells whether the record or the source knows of an abort.
func (a *attempt) aborted() bool {
	return a.stored == cluster.PhaseAborting || a.stored == cluster.PhaseFailed || a.from.Step == string(cluster.SourceThawed)
}

// committed tells whether the record or a side knows of the commit.
func (a *attempt) committed() bool {
	return !a.aborted() && (a.stored.Decided() || a.from.Committed || a.to.Committed || a.from.Over() || a.to.Step == string(cluster.TargetRunning))
}

// uncommitted tells whether a side proves that no copy has run at the target: the source has not voted, or the target has read no commit.
func (a *attempt) uncommitted() bool {
	return !a.committed() && (a.from.Role != "" && a.from.Step != string(cluster.SourceShipped) || a.targetTells)
}

// began tells whether h has the copy that the attempt set out to move.
func (a *attempt) began(h holder) bool {
	return a != nil && h.node == a.source && h.c.Epoch <= a.epoch
}

// arrival is the copy that a committed attempt's target shows as staged, although it may run: zero if there is none. unknown says why
// nobody can tell. complete are the container's other copies.
func (a *attempt) arrival(c cluster.Container, complete []holder, givenUp bool, seen session.Snapshot) (h holder, unknown string) {
	ctid := c.CTID
	if a == nil || a.aborted() || a.stored == cluster.PhaseDone || slices.ContainsFunc(complete, func(h holder) bool { return h.c.Epoch > a.epoch }) {
		return h, ""
	}
	mute := func(node string) bool { return seen.Nodes[node].Info.Features.Format < cluster.Format6 }
	tooOld := func(node string) string {
		return "its migration may have been committed, and the agent of node " + node + " is too old to tell; upgrade that agent"
	}
	r, voted := seen.Nodes[a.target], a.from.Step == string(cluster.SourceShipped)
	staged := a.to.Role != "" && !a.to.Over() && slices.ContainsFunc(r.CopiesOf(ctid), func(c cluster.CopyInfo) bool { return c.State == cluster.CopyStaged })
	switch {
	case staged && mute(a.target) && (voted || a.from.Role == "" && len(complete) == 0):
		return h, tooOld(a.target)
	case voted && !a.committed() && mute(a.source):
		return h, tooOld(a.source)
	case !staged || !a.committed() && !(givenUp && a.outlasts(c, seen)):
		return h, ""
	}
	rec, _ := r.RecordOf(ctid, cluster.HeldArriving)
	if rec.Container == nil || rec.Epoch != a.epoch+1 {
		return h, "node " + a.target + " has yet to describe it"
	}
	h = holder{node: a.target, boot: r.BootID, arriving: true}
	h.c.CTID, h.c.Epoch, h.c.State, h.c.RunGen, h.c.SpecGen = ctid, rec.Epoch, cluster.CopyStopped, rec.Container.RunGen, rec.Container.SpecGen
	if rec.Container.Want == cluster.WantRunning {
		h.c.State = cluster.CopyRunning
	}
	return h, ""
}

// outlasts tells whether the target has voted, and nothing is left of the source: then an operator may make the commit. Not on shared
// storage, to which the source may have written after an abort that nobody remembers.
func (a *attempt) outlasts(c cluster.Container, seen session.Snapshot) bool {
	rec, _ := seen.Nodes[a.target].RecordOf(c.CTID, cluster.HeldArriving)
	if rec.Container == nil || rec.Container.Spec.SharedStorage() != "" || c.Spec.SharedStorage() != "" || a.from.Role != "" || seen.Nodes[a.source] != nil {
		return false
	}
	for _, r := range seen.Nodes {
		if late, _ := r.RecordOf(c.CTID, cluster.HeldWithoutRoot); late.Epoch >= a.epoch && r != seen.Nodes[a.target] {
			return false
		}
	}
	return !outdated(c, holder{node: a.target, c: session.CopyReport{CopyInfo: cluster.CopyInfo{Epoch: a.epoch}}}, seen) &&
		!slices.ContainsFunc(holders(c.CTID, seen), func(h holder) bool { return h.c.Epoch >= a.epoch })
}

// ruling is what is to be stored of the container's migration, now that h has the container: nil if nothing is. h is zero if no node has it.
func ruling(m *cluster.Migration, a *attempt, c cluster.Container, h holder, now time.Time, finish time.Duration) *cluster.Migration {
	if a == nil {
		return closed(m, h.node, now) // no side has anything left of it
	}
	out := cluster.Migration{ID: a.id, CTID: c.CTID, Epoch: a.epoch, Mode: cluster.ModeAuto, Created: now}
	if a.stored != "" {
		if out = *m; m.Closed {
			return nil
		}
	} else if h.arriving && h.c.State == cluster.CopyStopped {
		out.Mode = cluster.ModeCold
	} else if h.node == "" && a.to.Step != string(cluster.TargetHeld) {
		out.Mode = cluster.ModeRestart // no processes go on, so a target without the files can confirm that it lacks them
	}
	out.Source, out.Target = a.source, a.target
	out.Changed, out.Deadline, out.Diagnostic, out.Reason = now, now.Add(finish), cluster.Diagnostic{}, "decided by where the container is after the restore of the records"
	atSource, atTarget := h.node != "" && h.node == a.source, h.node != "" && h.node == a.target
	switch {
	case a.stored == cluster.PhaseDone:
		out.Closed = !atTarget
	case atSource && (!a.committed() || a.began(h)):
		out.Phase = cluster.PhaseAborting
	case h.arriving:
		out.Phase, out.From.Step, out.To.Step, out.TargetBoot = cluster.PhaseCommitted, cluster.SourceShipped, cluster.TargetHeld, h.boot
	case a.aborted(), !atTarget && (a.uncommitted() || a.source == "" && !a.committed()):
		out.Phase, out.Closed = cluster.PhaseFailed, true
	case atTarget:
		out.Phase, out.From.Step, out.To.Step = cluster.PhaseCommitted, cluster.SourceShipped, cluster.TargetRunning
	default: // its sides learn of the end as after any absence
		out.Phase, out.Closed = cluster.PhaseDone, true
	}
	return &out
}

// closed ends a migration that no node reports. Its source may yet do so, and must not thaw if the container has another owner.
func closed(m *cluster.Migration, owner string, now time.Time) *cluster.Migration {
	if m == nil || m.Closed {
		return nil
	}
	out := *m
	out.Closed, out.Changed, out.Diagnostic, out.Reason = true, now, cluster.Diagnostic{}, "nothing was left of it after the restore of the records"
	if m.Phase == cluster.PhaseAborting || m.Phase == cluster.PhaseFailed || !m.Phase.Decided() && (owner == "" || owner == m.Source) {
		out.Phase = cluster.PhaseFailed
	} else {
		out.Phase = cluster.PhaseDone
	}
	return &out
}
