package recovery

import (
	"cmp"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/ha"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
)

// named goes on from the copy that an operator has chosen.
func (p Planner) named(tx *placement.Txn, t Takeover, name string) (Takeover, error) {
	if t.found && name == t.foundID() { // a migration's target does not list what it is releasing
		return p.present(tx, t)
	}
	cp, err := pick(t.next, t.copies, name)
	if err != nil {
		return t, err
	}
	if usual, err := p.present(tx, t); usual.Copy == cp.ID {
		return usual, err
	}
	if err := t.refuseOthers(); err != nil {
		return t, err
	}
	return p.from(tx, t, cp)
}

// present goes on from the newest state of the container's present files that is no backup. Copy is set if there is one, even if no node can start it.
func (p Planner) present(tx *placement.Txn, t Takeover) (Takeover, error) {
	c := t.next
	if t.found {
		t.To, t.Source, t.Copy = c.Node, cluster.FromReplica, t.foundID()
		if c.Spec.AllShared() {
			t.Source = cluster.FromStorage
			return t, nil
		}
		t.Age, t.Loss, t.Warnings, t.WarningDiagnostics = -1, -1, nil, nil
		t.Warn(cluster.CodeOlderData, "it lacks what it has written on "+strings.Join(t.Silent, " or ")+", if it was there later")
		return t, nil
	}
	m := record.OpenMigration(tx.State().Migrations(), c)
	source, none := pick(c, t.copies, cluster.FromSource)
	if committed := m != nil && m.Phase == cluster.PhaseCommitted; committed && none == nil && (m.Storage != nil || !m.Standby || len(c.SnapshotFiles()) > 0 && p.revives(tx, source)) {
		return p.from(tx, t, source)
	} else if committed && m.Storage != nil {
		return t, rpcerr.RefuseForNow("its migration %s was changing its storage, and node %s has not reported its former files", m.ID, m.Source)
	}
	if m, usable := t.migration, Usable(t.copies); m != nil && c.Spec.SharedStorage() == "" { // its adoption has ended that
		if i := slices.IndexFunc(usable, func(cp takeover.Copy) bool { return cp.ID == cluster.FromFound+":"+m.Source && !cp.Doubtful }); i >= 0 && usable[i].Epoch == m.Epoch && usable[0].Epoch <= m.Epoch {
			return p.from(tx, t, usable[i])
		}
	}
	if i := slices.IndexFunc(t.copies, func(cp takeover.Copy) bool { return newerThanRecord(c, cp) && !cp.Doubtful }); i >= 0 && (t.restored || c.Untraced) &&
		!slices.ContainsFunc(Usable(t.copies), func(o takeover.Copy) bool { return o.Epoch > t.copies[i].Epoch }) {
		return p.from(tx, t, t.copies[i])
	}
	if i := slices.IndexFunc(t.copies, func(cp takeover.Copy) bool { return cp.ID == cluster.FromStorage+":"+c.Spec.Storage }); i >= 0 && t.copies[i].Problem != "" {
		return t, rpcerr.Refuse("%s", t.copies[i].Problem)
	}
	c.Adopt = t.restored // nothing has fenced it
	found, err := ha.Source(tx.State(), c, p.Seen, p.Now, p.HA.Leases)
	if err != nil {
		return t, err
	}
	return p.give(tx, t, found)
}

// give is the failover that the masters also make of their own accord.
func (p Planner) give(tx *placement.Txn, t Takeover, found failover.Promotion) (Takeover, error) {
	var cp takeover.Copy
	if i := slices.IndexFunc(t.copies, func(o takeover.Copy) bool { return o.Node == found.To && o.Problem == "" && o.Kind != cluster.FromKept }); i >= 0 {
		cp = t.copies[i]
	}
	if cp.Doubtful {
		return t, rpcerr.Refuse("its copy %s: %s", cp.ID, cmp.Or(strings.Join(cp.Notes, "; "), "it lacks a volume"))
	}
	r := placement.Request{Container: t.next, Node: found.To}
	if t.OwnerReports && !t.restored && !t.next.Untraced {
		r.Exclude = map[string]string{t.From: "its present node"}
	}
	to, err := tx.Choose(r)
	if found.Source == cluster.FromStorage && t.next.Spec.UsesHost() {
		found.Warn(cluster.CodeOtherHostPath, "it gets the bind mounts and devices of "+to.Name)
	}
	if found.Source == cluster.FromStorage && (t.restored || t.next.Untraced) {
		found.Warn(cluster.CodeLeftOut, "the restored records lack the volumes and snapshots that it has got since; 'set --volume' takes such a volume over")
	}
	t.next.Kept = slices.Clone(t.next.Kept)
	ha.Give(&t.next, to, &found, p.Seen, p.Now.UTC())
	found.From, found.To, found.Copy, found.Unfenced = t.From, to.Name, cp.ID, t.Unfenced
	t.FailoverPlan = found.FailoverPlan
	t.Warn(cluster.CodeOtherCopy, alternatives(t.copies, cp)...)
	return t, err
}

func (p Planner) revives(tx *placement.Txn, cp takeover.Copy) bool {
	return p.Seen.Nodes[cp.Node].Inventory.Taken && tx.State().FormatInForce() >= cluster.Format6
}

// from goes on from any usable copy.
func (p Planner) from(tx *placement.Txn, t Takeover, cp takeover.Copy) (_ Takeover, err error) {
	c := t.next
	switch t.Copy = cp.ID; {
	case cp.Kind == cluster.FromStorage && cp.Record != nil:
		t, err = p.fromStorage(tx, t, cp)
	case cp.Kind == cluster.FromStorage:
		if m := record.OpenMigration(tx.State().Migrations(), c); m != nil && m.Storage != nil && m.Phase == cluster.PhaseCommitted {
			t.next.Keep(m.Source, p.Now.UTC()) // nobody has confirmed its successor
		}
		plan := cluster.FailoverPlan{CTID: c.CTID, Source: cluster.FromStorage}
		plan.Warn(cluster.CodeOlderData, cp.Notes...)
		return p.give(tx, t, failover.Promotion{FailoverPlan: plan})
	case cp.Kind == cluster.FromBackup:
		err = p.restore(tx, &t, p.Backups[slices.IndexFunc(p.Backups, func(b cluster.StoredBackup) bool { return backupID(b.BackupRef) == cp.ID })], "")
	case cp.Role != cluster.HeldAsReplica && !p.revives(tx, cp):
		return t, rpcerr.Refuse("its copy %s: %s", cp.ID, takeover.TooOld(cp.Node))
	default:
		to, _ := tx.Nodes().Get(cp.Node)
		plan, unfit := takeover.Start(&t.next, cp, t.copies, to, p.Now.UTC())
		if unfit != nil {
			return t, rpcerr.Refuse("its copy %s: %v", cp.ID, unfit)
		}
		plan.From, plan.Unfenced, c.Spec = t.From, t.Unfenced, t.next.Spec
		t.FailoverPlan = plan
		_, err = tx.Choose(placement.Request{Container: c, Node: cp.Node})
	}
	t.Warn(cluster.CodeOtherCopy, alternatives(t.copies, cp)...)
	return t, cmp.Or(tx.CheckRange(t.next), err)
}
