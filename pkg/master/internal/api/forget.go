package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/gc"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/recovery"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// waitsFor tells whether only a lost node's return would end a migration.
func waitsFor(st *store.State, m cluster.Migration, node string) bool {
	c, _ := st.Containers().Get(m.CTID)
	return c.Adopt || c.Node == node && (m.Phase == cluster.PhaseCommitted || m.Phase == cluster.PhaseDone)
}

// endLostMove closes the migration of a container that is given up with the node to which it went.
func endLostMove(tx *store.Tx, c *cluster.Container, now time.Time) {
	n, _ := tx.Nodes().Get(c.Node)
	if m := record.OpenMigration(tx.Migrations(), *c); m != nil && (n.State == cluster.NodeOffline || c.Missing) && waitsFor(tx.State(), *m, c.Node) {
		m.Phase, m.Closed, m.Changed, m.Stats.Lost = cluster.PhaseDone, true, now, "the container was given up on "+c.Node
		m.Reason, m.Diagnostic = record.MigrationReason(*m).Parts()
		c.Migration = ""
		tx.Migrations().Put(*m)
	}
}

// elsewhere names another node on which a container of restored records is, or may be.
func elsewhere(st *store.State, p recovery.Planner, c cluster.Container) string {
	if !c.Adopt {
		return ""
	}
	others := slices.Collect(st.Nodes().Where(func(n *cluster.Node) bool { return n.Name != c.Node }))
	if i := slices.IndexFunc(others, func(n cluster.Node) bool { return p.Seen.Nodes[n.Name] == nil }); i >= 0 {
		return others[i].Name
	}
	if next, _, _ := p.Lifecycle.Find(st, c, others, p.Seen, p.Now); next.Node != c.Node {
		return next.Node
	}
	return ""
}

// forgettable refuses to forget a container of which there are files elsewhere.
func forgettable(st *store.State, p recovery.Planner, c cluster.Container) error {
	if record.Usable(c) != nil || c.State == cluster.ContainerCreating && !c.Adopt {
		return nil
	}
	if what := p.HalfSwapped(st, c); what != "" {
		return rpcerr.Refuse("container %s: %s; then save it with 'failover %s --host-is-off'. To give it up, delete its directory there", record.Label(c), what, c.CTID)
	}
	discard := fmt.Sprintf(", or discard it with 'destroy --force %s'", c.CTID)
	if c.Adopt || len(c.KeptOn()) > 0 {
		discard = ""
	}
	for _, cp := range p.Copies(st, c) {
		n, _ := st.Nodes().Get(cp.Node)
		switch what := cp.Kind + " copy"; {
		case cp.Node == "" || cp.Node == c.Node || cp.Kind == cluster.FromVolume:
		case cp.Problem == "":
			return rpcerr.Refuse("container %s has a %s on %s; save it with 'failover %s --from %s --host-is-off'%s", record.Label(c), strings.Replace(what, "replica copy", "replica", 1), cp.Node, c.CTID, cp.ID, discard)
		case cp.Busy, n.Name != "" && !n.State.Reporting() && discard != "", n.State.Reporting() && (cp.Role == cluster.HeldAsContainer || p.Seen.Nodes[n.Name] == nil):
			return rpcerr.RefuseForNow("container %s may have a %s on %s; wait for that node%s", record.Label(c), what, cp.Node, discard)
		}
	}
	if c.Adopt || c.Migration != "" { // it takes no 'set'
		return record.NothingKept(c)
	}
	return cmp.Or(record.NothingKept(c), record.Unprotected(c, "forget it"))
}

// forgetContainers takes the records of a lost node's containers away. A copy that turns up again is stopped and set aside.
func (s *Server) forgetContainers(ctx context.Context, st *store.State, node string) (forgotten []string, err error) {
	t, err := s.leader()
	if err != nil {
		return nil, err
	}
	p, moved := t.planner(nil, nil), map[string]string{}
	var ids, shared []string
	for c := range st.ContainersOn(node) {
		if c.Spec.Storage != "" {
			shared = append(shared, c.CTID)
		}
	}
	if len(shared) > 0 {
		p.Storages = s.surveyStorages(ctx, shared...)
	}
	for c := range st.ContainersOn(node) {
		if ids, moved[c.CTID] = append(ids, c.CTID), elsewhere(st, p, c); moved[c.CTID] != "" {
			continue
		}
		if err := forgettable(st, p, c); err != nil {
			return nil, err
		}
		forgotten = append(forgotten, c.CTID)
	}
	for batch := range slices.Chunk(ids, gc.BatchSize/2) {
		if _, err := s.store.Update(ctx, func(tx *store.Tx) error {
			for _, id := range batch {
				if c, ok := tx.Containers().Get(id); ok && c.Node == node {
					if err := forget(tx, c, moved[id], time.Now().UTC()); err != nil {
						return err
					}
				}
			}
			return nil
		}); err != nil {
			return nil, rpcerr.ToStatus(err)
		}
	}
	return forgotten, nil
}

// forget replaces c by a tombstone, or has the search for it go on at the node to.
func forget(tx *store.Tx, c cluster.Container, to string, now time.Time) error {
	if n, _ := tx.Nodes().Get(c.Node); n.State != cluster.NodeOffline || to != "" && !c.Adopt {
		return rpcerr.Refuse("node %s has reported again", c.Node)
	}
	if to != "" {
		c.Node, c.Changed = to, now
		tx.Containers().Put(c)
		return nil
	}
	if endLostMove(tx, &c, now); c.Migration != "" {
		return rpcerr.Refuse("container %s: migration %s of it is under way; wait until it has ended", c.CTID, c.Migration)
	}
	gone := record.Tombstone(tx.State(), c, now)
	if (c.State != cluster.ContainerDestroying || c.Adopt) && tx.State().FormatInForce() >= cluster.Format6 {
		gone.FirstEpoch, gone.IDBase = c.Epoch+1, placement.RangeOf(c)
	}
	tx.Containers().Delete(c.CTID)
	tx.Gone().Put(gone)
	return nil
}
