package session

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
	"github.com/vzcluster/vzcluster/pkg/master/internal/pki"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// encodings keep each container's record as it was last sent, by CTID.
type encodings map[string]encoding

type encoding struct {
	rev  store.Rev
	json []byte
}

// directive works out everything that the cluster wants of one node: a pure function of the records and of what was reported. The
// lease (ack, term, times) is the session's part.
func directive(st *store.State, node string, seen Snapshot, encoded encodings) (*vzpb.Directive, error) {
	d := &vzpb.Directive{Complete: true, AgentsFormat: int32(agentsFormat(st)), RamGuarantee: int32(record.Placement(st).RAMGuarantee)}
	if n, ok := st.Nodes().Get(node); ok {
		d.Parked = n.Parked
	}
	meta, _ := st.Meta()
	d.Disarmed, d.ClusterId = meta.HA.Disarmed, meta.ClusterID
	before := maps.Clone(encoded)
	clear(encoded)
	for c := range st.ContainersOn(node) {
		if c.Adopt {
			continue
		}
		if failover.Leaving(c) {
			c.Want = cluster.WantStopped
		}
		if c.TaskInDoubt() && c.Task.Diagnostic.Code == cluster.CodeNodeOffline { // ahead of the record: earlier agents prune after any task that has ended
			c.Task.Reopen()
		}
		if c.Task.PruneLater {
			c.Task.Keep = cluster.Retention{}
		}
		e := before[c.CTID]
		if rev := st.Containers().Rev(c.CTID); e.json == nil || e.rev != rev {
			b, err := json.Marshal(c)
			if err != nil {
				return nil, fmt.Errorf("container %s: %w", c.CTID, err)
			}
			e = encoding{rev, b}
		}
		encoded[c.CTID] = e
		d.Containers = append(d.Containers, &vzpb.Assignment{Ctid: c.CTID, Epoch: uint64(c.Epoch), Json: e.json,
			Destroy: c.State == cluster.ContainerDestroying})
	}
	if err := addMigrations(d, st, node, seen); err != nil {
		return nil, err
	}
	d.Discards = discards(st, node, seen)
	d.Templates = templateWants(st, node, seen)
	var err error
	if d.NetworksJson, err = networksOf(st, node); err != nil {
		return nil, err
	}
	if d.PrunesJson, err = prunesOf(st, node); err != nil {
		return nil, err
	}
	d.Identities, err = pki.Identities(st)
	return d, err
}

// agentsFormat is the lowest store format that any node's agent applies; 0 if there is none, or one does not tell.
func agentsFormat(st *store.State) int {
	lowest := -1
	for range st.Nodes().Where(func(n *cluster.Node) bool {
		if f := n.Info.Features.Format; lowest < 0 || f < lowest {
			lowest = f
		}
		return false // keeps none, so none is copied
	}) {
	}
	return max(lowest, 0)
}

// addMigrations adds every open migration that the node takes part in, and the verdict of every closed one that it still reports.
func addMigrations(d *vzpb.Directive, st *store.State, node string, seen Snapshot) error {
	r := seen.Nodes[node]
	for _, m := range slices.AppendSeq(strays(st, node, r), st.MigrationsOf(node)) {
		var side SideReport
		if r != nil {
			side = r.Migrations[m.ID]
		}
		role, peer := "", ""
		switch node {
		case m.Source:
			role, peer = RoleSource, m.Target
		case m.Target:
			role, peer = RoleTarget, m.Source
		default:
			continue
		}
		c, known := st.Containers().Get(m.CTID)
		switch {
		case c.Adopt && side.Role == RoleTarget && (storedAbort(st, m.ID, side) || r.lacksVote(side)):
			m.Phase, m.Closed = cluster.PhaseAborting, false // that frees its replica. It stays open, so that the adoption hears of it
		case c.Adopt: // no verdict before the facts are known
			continue
		case m.Phase == cluster.PhasePending, m.Closed && side.Role == "": // a queued one costs the agents nothing yet
			continue
		case m.Phase == cluster.PhaseFailed && side.Role == RoleSource && !r.mayThaw(c, node, side):
			m.Phase = cluster.PhaseDone
		}
		if m.Phase == cluster.PhaseDone && slices.ContainsFunc(r.CopiesOf(m.CTID), func(cp cluster.CopyInfo) bool { return cp.Epoch <= m.Epoch }) {
			switch fate := seen.gates(st, node).of(m.CTID).Source(m); {
			case fate == takeover.Leave && role == RoleSource:
				continue
			case fate == takeover.SetAside && !known:
				c, known = cluster.Container{CTID: m.CTID, KeepBelow: m.Epoch + 1}, true
			}
		}
		if m.Phase == cluster.PhaseCommitted && role == RoleTarget && !c.Missing && r != nil && r.BootID == m.TargetBoot {
			c.Epoch = m.Epoch + 1 // the target would take the epoch of restored records for a failover
		}
		b, err := json.Marshal(m)
		if err != nil {
			return fmt.Errorf("migration %s: %w", m.ID, err)
		}
		a := &vzpb.MigrationAssignment{Id: m.ID, Role: role, Json: b}
		if known {
			if a.ContainerJson, err = json.Marshal(c); err != nil {
				return fmt.Errorf("container %s: %w", c.CTID, err)
			}
		}
		if p, ok := st.Nodes().Get(peer); ok {
			a.PeerAddr = p.Info.Address
		}
		d.Migrations = append(d.Migrations, a)
	}
	return nil
}

// storedAbort tells whether the records have the abort of the attempt that a side reports.
func storedAbort(st *store.State, id string, side SideReport) bool {
	m, _ := st.Migrations().Get(id)
	return m.CTID == side.CTID && m.Epoch == side.Epoch && (m.Phase == cluster.PhaseAborting || m.Phase == cluster.PhaseFailed)
}

// lacksVote tells whether a target is known not to have voted, so that its attempt was never committed. After a restart, an agent before
// [cluster.Format6] does not tell.
func (r *Report) lacksVote(target SideReport) bool {
	return target.Digest == "" && r.Info.Features.Format >= cluster.Format6
}

// mayThaw tells whether a source may hear of an abort: not if it has a frozen copy that is no longer the container (R17). It then hears that
// the attempt is done, and goes on hearing that.
func (r *Report) mayThaw(c cluster.Container, node string, source SideReport) bool {
	frozen := slices.ContainsFunc(r.CopiesOf(source.CTID), func(cp cluster.CopyInfo) bool { return cp.State == cluster.CopyFrozen })
	return source.Over() || !source.Committed && (!frozen || c.Node == node && !c.Keeps(node, source.Epoch))
}

// strays makes up the end of each attempt that a node reports and no record gives it a part in: restored masters have found the container
// without that node. Neither side of such an attempt may let it run.
func strays(st *store.State, node string, r *Report) (all []cluster.Migration) {
	if r == nil {
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(r.Migrations)) {
		if m, _ := st.Migrations().Get(id); m.Source == node || m.Target == node {
			continue
		}
		side := r.Migrations[id]
		c, _ := st.Containers().Get(side.CTID)
		unvoted := side.Role == RoleTarget && r.lacksVote(side)
		if !unvoted && (c.Epoch <= side.Epoch || c.Node == node && !side.Over()) {
			continue
		}
		m := cluster.Migration{ID: id, CTID: side.CTID, Epoch: side.Epoch, Mode: cluster.ModeAuto, Phase: cluster.PhaseFailed, Closed: true}
		if side.Role == RoleSource {
			if m.Source = node; !side.Over() {
				m.Phase = cluster.PhaseDone
			}
		} else if m.Target = node; !unvoted && r.Info.Features.Format >= cluster.Format6 { // then it keeps files that may be the newest
			m.Phase, m.To.Step = cluster.PhaseDone, cluster.TargetHeld
		} else if c.CTID == "" { // it may yet be adopted
			m.Phase, m.Closed = cluster.PhaseAborting, false
		}
		all = append(all, m)
	}
	return all
}

// discards lists the copies on the node that the records prove dead (R6). What is not proven dead is left alone.
func discards(st *store.State, node string, seen Snapshot) []*vzpb.Discard {
	r := seen.Nodes[node]
	if r == nil {
		return nil
	}
	var out []*vzpb.Discard
	g := seen.gates(st, node)
	for _, cp := range r.Copies {
		if inMigration(st, r, cp.CTID) {
			continue // the migration's own orders take care of its copies
		}
		if g.of(cp.CTID).Container(cp.CopyInfo) == takeover.Remove {
			out = append(out, &vzpb.Discard{Ctid: cp.CTID, Epoch: uint64(cp.Epoch)})
		}
	}
	for _, ctid := range slices.Sorted(maps.Keys(r.Inventory.Records)) {
		if rec, ok := r.RecordOf(ctid, cluster.HeldWithoutRoot); ok && !inMigration(st, r, ctid) && g.of(ctid).Remains(rec.Epoch) == takeover.Remove {
			out = append(out, &vzpb.Discard{Ctid: ctid, Epoch: uint64(rec.Epoch)})
		}
	}
	return out
}

// inMigration tells whether the container has an open migration, or the node still reports an attempt to move it that the records know.
func inMigration(st *store.State, r *Report, ctid string) bool {
	if c, ok := st.Containers().Get(ctid); ok && c.Migration != "" {
		return true
	}
	return reportsMove(st, r, ctid)
}

func reportsMove(st *store.State, r *Report, ctid string) bool {
	for id := range r.Migrations {
		if m, ok := st.Migrations().Get(id); ok && m.CTID == ctid {
			return true
		}
	}
	return false
}

// fingerprint is equal for equal directives.
func fingerprint(d *vzpb.Directive) (string, error) {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(d)
	return string(b), err
}
