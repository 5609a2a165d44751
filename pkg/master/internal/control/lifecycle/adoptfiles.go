package lifecycle

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/pkg/store/snapfile"
)

// sought tells whether c has to be looked for: the records were restored, or it runs on a node that has reported only after the search.
func sought(c cluster.Container, seen session.Snapshot) bool {
	return c.Adopt || c.Missing && c.Migration == "" && slices.ContainsFunc(holders(c.CTID, seen), func(h holder) bool {
		return h.node != c.Node && h.c.State == cluster.CopyRunning && h.c.Epoch >= c.FirstEpoch && c.KeptAs(h.node, h.c.Epoch) < 0
	})
}

// Find is c after its adoption, if the cluster had only these nodes, with the record of its migration. found: a node has it. While next.Adopt
// is still set, its reason says why.
func (ctl *Controller) Find(st *store.State, c cluster.Container, nodes []cluster.Node, seen session.Snapshot, now time.Time) (next cluster.Container, m *cluster.Migration, found bool) {
	c.Adopt = true
	stored := record.OpenMigration(st.Migrations(), c)
	if reported := attemptOf(c.CTID, nil, seen); reported != nil {
		if m, ok := st.Migrations().Get(reported.id); ok {
			stored = &m
		}
	}
	givenUp := len(nodes) < st.Nodes().Len()
	a := adopt(c, stored, nodes, givenUp, seen, now, ctl.finish())
	if a.c.Adopt {
		return a.c, nil, false
	}
	newer := c
	best, node, err := newestRecord(c, a.from, seen)
	if err == nil {
		err = adoptFiles(&newer, best, node)
	}
	if err == nil {
		err = record.RequireSpecFormat(st, newer.Spec)
	}
	if err != nil {
		record.Explain(&c, cluster.CodeNotFound, record.ClipText("not adopted yet: "+rpcerr.Message(err)))
		return c, nil, false
	}
	a = adopt(newer, stored, nodes, givenUp, seen, now, ctl.finish())
	next, found = a.c, a.from.node != ""
	if newer.SpecGen != c.SpecGen { // the node's record knows better than the migration's where the files are
		next.Spec = newer.Spec
	}
	if next.Task.Open && found && takeover.Whole(a.from.c.CopyInfo) { // an import
		next.CloseTask(cluster.TaskResult{}, now)
	}
	next.HAPending = next.Spec.HA && !a.from.c.Guarded
	current, traced := st.FormatInForce() >= cluster.Format6, best.Role == cluster.HeldWithoutRoot
	missing := !found && (!next.Spec.AllShared() || !traced) && next.State == cluster.ContainerStopped
	if current && next.State != cluster.ContainerRunning {
		next.Epoch = takeover.AboveAll(next.Epoch, now)
	}
	if next.Missing, next.Untraced = missing && current, missing && current && !traced; next.Missing && c.Spec.OnBoot && !c.Spec.HA {
		next.Want, next.BootID = c.Want, c.BootID // its disk may only be late
	}
	if next.Missing {
		next.Replica.EndPromotion()
	}
	if next.Untraced {
		record.Explain(&next, cluster.CodeNotFound, record.MissingFiles(next))
	}
	if current || !next.Spec.AllShared() && st.FormatInForce() >= cluster.Format5 && (found || missing) {
		adoptCopies(&next, a.from, seen, now.UTC())
		latest := a.from.c.State == cluster.CopyRunning && !a.from.arriving || !givenUp
		if next.Migration != "" && next.Node == a.m.Target && a.from.c.Epoch == a.m.Epoch+1 && latest {
			next.KeepBelow = a.m.Epoch // its source's copy has a successor, and no copy is newer than that
		}
	}
	if current && best.Container != nil {
		next.Adopted = cluster.Lineage{From: best.Container.Replica.Since, To: best.Epoch, At: next.Epoch}
		next.Unlisted = span(c.Unlisted, best.Container.Unlisted)
	} else if current {
		later := cluster.TaskRange{After: c.Task.ID, Before: uint64(max(now.UnixMilli(), 0))}
		if c.TaskInDoubt() || c.SwapAbandoned() { // it may have been settled since
			later.After--
		}
		next.Unlisted = span(c.Unlisted, later)
	}
	if current {
		keepFilesOfTask(&next)
	}
	return next, a.m, found
}

// keepFilesOfTask keeps a node from pruning what c's task may have saved, if nobody has told how that has ended.
func keepFilesOfTask(c *cluster.Container) {
	t := &c.Task
	if !takeover.EndUnknown(*t) || t.Kind != cluster.TaskSnapshot && t.Kind != cluster.TaskSuspend && t.Kind != cluster.TaskRestoreSnapshot {
		return
	}
	c.Unlisted = span(c.Unlisted, cluster.TaskRange{After: t.ID - 1, Before: t.ID + 1})
	where := "snapshots/" + c.CTID + " of its node's data directory"
	if c.Spec.Storage != "" {
		where = c.CTID + "/snapshots on the storage " + c.Spec.Storage
	}
	t.Error = fmt.Sprintf("the cluster was restored from a snapshot, and it may have succeeded; what it has saved stays as %d.* in %s", t.ID, where)
}

// span is the least range that includes both.
func span(a, b cluster.TaskRange) cluster.TaskRange {
	if a.Before == 0 || b.Before == 0 {
		return cmp.Or(a, b)
	}
	return cluster.TaskRange{After: min(a.After, b.After), Before: max(a.Before, b.Before)}
}

// outdated tells whether the container is known to have gone on elsewhere since it had h's files.
func outdated(c cluster.Container, h holder, seen session.Snapshot) bool {
	if h.c.Epoch == 0 && h.node == c.Node {
		return false
	}
	if own, _ := seen.Nodes[h.node].RecordOf(c.CTID, cluster.HeldAsContainer); own.Overtaken {
		return true
	}
	for _, r := range seen.Nodes {
		late, _ := r.RecordOf(c.CTID, cluster.HeldWithoutRoot)
		if standby := r.ReplicaOf(c.CTID, time.Time{}); standby.Complete && standby.Epoch > h.c.Epoch || late.Epoch > h.c.Epoch {
			return true
		}
	}
	left := h.node != c.Node && c.Migration == "" && h.c.Epoch+snapfile.Jump < c.Epoch && !c.Missing
	return left || h.c.Epoch == 0 || c.KeptAs(h.node, h.c.Epoch) >= 0
}

// newestRecord finds the record of from's copy, or without one that of the newest replica or missing root.
func newestRecord(c cluster.Container, from holder, seen session.Snapshot) (best cluster.CopyRecord, node string, err error) {
	if r := seen.Nodes[from.node]; r != nil {
		role := cluster.HeldAsContainer
		if from.arriving {
			role = cluster.HeldArriving
		}
		rec, _ := r.RecordOf(c.CTID, role)
		switch format := r.Info.Features.Format; {
		case !takeover.Whole(from.c.CopyInfo) || from.c.Epoch == 0:
			return best, "", nil
		case r.Inventory.Taken && rec.Epoch != from.c.Epoch:
			err = fmt.Errorf("node %s has yet to describe it", from.node)
		case from.c.SpecGen > c.SpecGen && (format == cluster.Format4 || format == cluster.Format5):
			err = fmt.Errorf("its parameters have changed since, and the agent of node %s is too old to tell how; upgrade that agent", from.node)
		}
		return rec, from.node, err
	}
	for _, name := range slices.Sorted(maps.Keys(seen.Nodes)) {
		r := seen.Nodes[name]
		standby, described := r.RecordOf(c.CTID, cluster.HeldAsReplica)
		if r.ReplicaOf(c.CTID, time.Time{}).Complete && r.Inventory.Taken && !described {
			return best, "", fmt.Errorf("node %s has yet to describe its replica", name)
		}
		if standby.Container != nil && standby.Epoch >= c.FirstEpoch && (standby.Epoch > best.Epoch || standby.Epoch == best.Epoch && best.Role == standby.Role && standby.Container.SpecGen > best.Container.SpecGen) {
			best, node = standby, name
		}
		if late, _ := r.RecordOf(c.CTID, cluster.HeldWithoutRoot); late.Container != nil && late.Epoch >= best.Epoch &&
			!outdated(c, holder{node: name, c: session.CopyReport{CopyInfo: cluster.CopyInfo{Epoch: late.Epoch}}}, seen) {
			best, node = late, name
		}
	}
	return best, node, nil
}

// adoptFiles takes from a node's record all that describes the container's files, and what protects them.
func adoptFiles(c *cluster.Container, best cluster.CopyRecord, node string) error {
	if best.Container == nil || best.Role == cluster.HeldAsReplica && best.Container.SpecGen <= c.SpecGen && best.Container.Created.Equal(c.Created) {
		return nil
	}
	was, rec := *c, *best.Container
	if takeover.Replaces(was, rec) {
		return fmt.Errorf("node %s has another container with this CTID, %.80q; an admin accepts that in its place with 'adopt %s'", node, rec.Name, c.CTID)
	}
	if more := takeover.MoreAccess(was, rec); more != "" {
		return fmt.Errorf("node %s says that it has %s; if that is right, an admin accepts it with 'adopt %s'", node, more, c.CTID)
	}
	if err := takeover.TakeFiles(c, rec); err != nil {
		return err
	}
	s := &c.Spec
	s.Binds, s.Devices, c.DiskBefore, c.AttachmentsBefore = rec.Spec.Binds, rec.Spec.Devices, rec.DiskBefore, rec.AttachmentsBefore
	if len(rec.Directories) > 0 && len(rec.Directories) <= len(s.Binds) {
		c.Directories = rec.Directories
	}
	if rec.SpecGen >= was.SpecGen || s.Validate() != nil {
		s.Replica, s.ReplicaInterval, s.MaxDataLoss, s.HA = rec.Spec.Replica, rec.Spec.ReplicaInterval, rec.Spec.MaxDataLoss, rec.Spec.HA
		s.Protect, c.Given = s.Protect || rec.Spec.Protect, rec.Given
	}
	if rec.LastBackup.Taken.After(c.LastBackup.Taken) {
		c.LastBackup = rec.LastBackup
	}
	if c.Replica.EndPromotion(); was.State == cluster.ContainerCreating {
		c.State = cluster.ContainerStopped
	}
	if best.Role == cluster.HeldWithoutRoot {
		c.Node = node
	}
	return s.Validate()
}

// adoptCopies allows for failovers that the restored records do not know of: any other copy may hold writes that the container lacks.
func adoptCopies(c *cluster.Container, from holder, seen session.Snapshot, now time.Time) {
	c.Kept = slices.DeleteFunc(slices.Clone(c.Kept), func(k cluster.KeptCopy) bool { return k.Node == from.node && (k.Standby || k.Epoch >= from.c.Epoch) })
	for _, h := range holders(c.CTID, seen) {
		if h.node == c.Node && h.node != from.node && !(h.frozen && c.Spec.AllShared()) {
			c.Kept = append(c.Kept, cluster.KeptCopy{Node: h.node, Epoch: h.c.Epoch, At: now, Found: true})
		}
	}
	var newest cluster.HeldReplica
	for _, node := range slices.Sorted(maps.Keys(seen.Nodes)) {
		r := seen.Nodes[node]
		if r == nil {
			continue
		}
		for _, rec := range r.Inventory.Records[c.CTID] { // the same snapshot may have been restored before
			c.Epoch = max(c.Epoch, rec.Epoch+1)
		}
		h := r.ReplicaOf(c.CTID, now)
		if !h.Complete || node == c.Node || c.KeepsStandby(node) || c.Spec.Replica == "" || node == c.Replica.Retained {
			continue
		}
		if h.Epoch > newest.Epoch || h.Epoch == newest.Epoch && uint64(h.Age) < uint64(newest.Age) {
			c.Replica.Forget(node)
			newest, c.Replica.Node = h, node
		}
	}
	if c.KeepBelow = c.Epoch; from.node != "" {
		c.Replica.Forget(c.Node)
		c.Replica.EndPromotion()
		c.Replica.Since = c.Epoch
	}
}
