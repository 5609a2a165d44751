package lifecycle

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// After a restore the records are older than the hosts. What a container's record says of its node, its run state and its migration is
// worth nothing then; only what the nodes report is. adopt finds out, for one container, from all reports:
//
//	it runs on one node                     it is that node's, at once: it runs nowhere else
//	it runs nowhere, and all nodes reported  it is the node's that has its newest complete copy, stopped; if that host has booted since and
//	                                        the container was to run, it starts
//	a migration's target is releasing it    that is its newest copy, if a record or a side knows of the commit, or its source is given up
//	only a frozen copy of a migration       the migration is aborted, which thaws it, if nobody knows of a commit
//	nobody has it, or only an outdated copy it stays as a record, stopped, and an operator chooses among its copies
//	some node has not reported              wait: it may run there
//
// A migration that somebody still reports goes on under its own id: see ruling.go.

// holder is a node with a copy of the container.
type holder struct {
	node   string
	boot   string
	c      session.CopyReport
	frozen bool
	// arriving: c is what a committed migration's target has yet to release.
	arriving bool
}

// adoption is what adopt found out.
type adoption struct {
	c cluster.Container
	m *cluster.Migration // to be stored too
	// from has the copy that is the container; its node is empty if none is.
	from holder
}

// adopt is the adoption reconciler for one container. m is the record of the migration that nodes report, or else the one that c names; nil
// if there is neither. givenUp: an operator has left lost nodes out of nodes.
func adopt(c cluster.Container, m *cluster.Migration, nodes []cluster.Node, givenUp bool, seen session.Snapshot, now time.Time, finish time.Duration) adoption {
	a := attemptOf(c.CTID, m, seen)
	var running, complete, frozen []holder
	for _, h := range holders(c.CTID, seen) {
		switch {
		case h.c.State != cluster.CopyRunning && (outdated(c, h, seen) || a.began(h) && a.committed()):
		case h.frozen:
			frozen = append(frozen, h)
		case h.c.State == cluster.CopyRunning:
			running = append(running, h)
		default:
			complete = append(complete, h)
		}
	}
	wait := func(why string) adoption {
		record.Explain(&c, cluster.CodeNotFound, why)
		return adoption{c: c}
	}
	arrival, unknown := a.arrival(c, complete, givenUp, seen)
	if arrival.arriving && !outdated(c, arrival, seen) {
		complete = append(complete, arrival)
	}
	silent := silentNodes(nodes, seen)
	switch {
	case len(running) > 1:
		return wait(fmt.Sprintf("not adopted: it runs on %s and on %s; stop one by hand", running[0].node, running[1].node))
	case len(running) == 1:
		return take(c, m, running[0], a, now, finish)
	case len(frozen) == 1 && frozen[0].c.Guarded && a == nil: // by its guard, which would have killed it before any failover
		return take(c, m, frozen[0], a, now, finish)
	case len(silent) > 0 || len(nodes) == 0:
		return wait("not adopted yet: it may run on a node that has not reported since the restore: " + cmp.Or(strings.Join(silent, ", "), "none has"))
	case unknown != "":
		return wait("not adopted yet: " + unknown)
	case len(complete) > 0:
		newest := slices.MaxFunc(complete, func(x, y holder) int { return cmp.Compare(x.c.Epoch, y.c.Epoch) })
		return take(c, m, newest, a, now, finish)
	case len(frozen) == 1 && a != nil && a.source == frozen[0].node:
		if c.Spec.SharedStorage() == "" || seen.Nodes[a.target] != nil || a.aborted() { // else its target may have written to the disk since the freeze
			return take(c, m, frozen[0], a, now, finish)
		}
	case len(frozen) > 0:
		return wait("not adopted: there is only a frozen copy, on " + frozen[0].node + ", and no node knows of a migration of it")
	}
	c.Adopt, c.Migration, c.BootID = false, "", ""
	if c.State != cluster.ContainerCreating && c.State != cluster.ContainerDestroying && c.State != cluster.ContainerFailed {
		// A new beginning, not an edge: the record was of another time.
		c.State, c.Want = cluster.ContainerStopped, cluster.WantStopped
		record.Explain(&c, cluster.CodeNotFound, "no node has it any more")
	}
	return adoption{c: c, m: ruling(m, a, c, holder{}, now, finish)}
}

// take makes the container the holder's.
func take(c cluster.Container, m *cluster.Migration, h holder, a *attempt, now time.Time, finish time.Duration) adoption {
	wasBoot, wasWant := c.BootID, c.Want
	c.Adopt, c.Node, c.Migration, c.Reason, c.Diagnostic, c.Failed = false, h.node, "", "", cluster.Diagnostic{}, 0
	c.Epoch = max(c.Epoch, h.c.Epoch+1)
	c.RunGen = max(c.RunGen, h.c.RunGen)
	if h.c.SpecGen > c.SpecGen {
		c.SpecGen = h.c.SpecGen + 1 // what the record says is what is to be applied
	}
	out := adoption{m: ruling(m, a, c, h, now, finish), from: h}
	if out.m != nil && !out.m.Closed {
		c.Migration = out.m.ID
	}
	if out.m != nil && h.node == out.m.Target && out.m.Phase != cluster.PhaseAborting && out.m.Phase != cluster.PhaseFailed {
		record.Arrive(&c, *out.m)
	}
	switch {
	case c.State == cluster.ContainerDestroying, h.c.State == cluster.CopyCreating, h.c.State == cluster.CopyFailed:
		// The order stands; who has to carry it out is known now.
	case h.c.State == cluster.CopyRunning, h.frozen, h.c.Fenced: // one that its guard has killed is restarted as usual
		c.State, c.Want, c.BootID = cluster.ContainerRunning, cluster.WantRunning, h.boot
	case wasWant == cluster.WantRunning && c.Spec.OnBoot && wasBoot != "" && wasBoot != h.boot && !h.arriving:
		c.State, c.BootID = cluster.ContainerStopped, h.boot
		record.Explain(&c, cluster.CodeHostBooted, "its host has booted")
		c.RunGen++
	default:
		c.State, c.Want, c.BootID = cluster.ContainerStopped, cluster.WantStopped, ""
	}
	out.c = c
	return out
}

// holders lists the nodes with a copy of a container: complete ones, or frozen ones of a migration's source.
func holders(ctid string, seen session.Snapshot) []holder {
	var out []holder
	for node, r := range seen.Nodes {
		if r == nil {
			continue
		}
		if c, ok := r.Find(ctid); ok {
			out = append(out, holder{node: node, boot: r.BootID, c: c})
			continue
		}
		for _, i := range r.ByCTID[ctid] {
			if c := r.Copies[i]; c.State == cluster.CopyFrozen {
				out = append(out, holder{node: node, boot: r.BootID, c: c, frozen: true})
				break
			}
		}
	}
	slices.SortFunc(out, func(a, b holder) int { return strings.Compare(a.node, b.node) })
	return out
}

// silentNodes are the nodes that have not reported in this term.
func silentNodes(nodes []cluster.Node, seen session.Snapshot) []string {
	var out []string
	for _, n := range nodes {
		if r := seen.Nodes[n.Name]; r == nil || r.At.Before(seen.Since) {
			out = append(out, n.Name)
		}
	}
	return out
}

// Adoptions is the reconciler that finds the containers of a restored state again.
func (ctl *Controller) Adoptions(st *store.State, seen session.Snapshot, now time.Time) (steps []reconcile.Step, wake time.Time) {
	var nodes []cluster.Node
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return sought(*c, seen) }) {
		if nodes == nil {
			nodes = slices.AppendSeq([]cluster.Node{}, st.Nodes().Values())
		}
		if next, _, _ := ctl.Find(st, c, nodes, seen, now); c.Adopt && next.Adopt && next.Reason == c.Reason {
			continue
		}
		steps = append(steps, reconcile.Step{What: "adoption of container " + c.CTID, Do: func(tx *store.Tx) (func(), error) {
			return ctl.adoptTx(tx, c.CTID, seen, now)
		}})
	}
	return steps, time.Time{}
}

func (ctl *Controller) finish() time.Duration {
	if f := ctl.Timeouts.Finish; f > 0 {
		return f
	}
	return migrate.DefaultTimeouts.Finish
}

func (ctl *Controller) adoptTx(tx *store.Tx, ctid string, seen session.Snapshot, now time.Time) (func(), error) {
	c, ok := tx.Containers().Get(ctid)
	if !ok || !sought(c, seen) {
		return nil, nil
	}
	var a adoption
	a.c, a.m, _ = ctl.Find(tx.State(), c, slices.Collect(tx.Nodes().All()), seen, now)
	a.c.Changed = now
	tx.Containers().Put(a.c)
	if !a.c.Adopt {
		StoreRuling(tx, c, a.c.Node, a.m, now)
	}
	return func() {
		slog.Info("container after the restore", "ctid", ctid, "adopted", !a.c.Adopt, "node", a.c.Node, "state", a.c.State, "epoch", a.c.Epoch,
			"migration", a.c.Migration, "reason", a.c.Reason)
	}, nil
}

// StoreRuling ends the migration in the record was, and writes the one that an adoption has found, if any. The container is owner's now.
func StoreRuling(tx *store.Tx, was cluster.Container, owner string, found *cluster.Migration, now time.Time) {
	for _, m := range []*cluster.Migration{closed(record.OpenMigration(tx.Migrations(), was), owner, now), found} {
		if m != nil {
			tx.Migrations().Put(*m)
		}
	}
}
