package recovery

import (
	"cmp"
	"fmt"
	"maps"
	"strings"

	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
)

func backupID(b cluster.BackupRef) string {
	return fmt.Sprintf("%s:%s/%.8s", cluster.FromBackup, b.Repository, b.ID)
}

// describe compares a backup with the container.
func (p Planner) describe(c cluster.Container, b cluster.StoredBackup) cluster.ContainerCopy {
	cp := cluster.ContainerCopy{ID: backupID(b.BackupRef), Kind: cluster.FromBackup, Place: b.Repository, Age: max(p.Now.Sub(b.Taken), -1), Volumes: b.Volumes}
	if len(b.Excluded) > 0 {
		cp.Notes = append(cp.Notes, "the backup was taken without "+strings.Join(b.Excluded, ", "))
	}
	if !b.VolumesKnown && len(c.Spec.Volumes) > 0 {
		cp.Notes = append(cp.Notes, "it is not known which volumes the backup has")
	}
	for _, v := range c.Spec.Volumes {
		if holds, known := b.Holds(v.Name); known && !holds || !known && v.NoBackup {
			cp.Missing = append(cp.Missing, v.Name)
		}
	}
	return cp
}

// restore has a node make the container from a backup, or checks the node on.
func (p Planner) restore(tx *placement.Txn, t *Takeover, b cluster.StoredBackup, on string) error {
	c, st := &t.next, tx.State()
	if t.OwnerReports && !p.lacks(st, *c) && !t.restored && !c.Replica.Promote {
		return rpcerr.Refuse("its node still has its files; 'restore-backup --repository %s %s --id %.8s --replace' replaces them", b.Repository, c.CTID, b.ID)
	}
	lost := cluster.LostHome{Node: c.Node, State: c.State, Adopt: t.restored, InPart: p.lostFiles(st, *c) != ""}
	if (t.restored || c.Missing) && b.Spec != nil && b.Of(*c) && b.Taken.After(c.Task.Began) { // restored records do not know it, nor its volumes
		if spec := withVolumesOf(c.Spec, *b.Spec); spec.Validate() == nil {
			c.Spec = spec
		}
	}
	var moved []string
	if p.goneFromStorage(st, *c) {
		if !c.Spec.AllShared() || st.FormatInForce() < cluster.Format6 {
			return rpcerr.Refuse("the storage %s has lost its part of the files; restore the backup as a new container", c.Spec.SharedStorage())
		}
		lost.Storage, lost.HA = c.Spec.Storage, c.Spec.HA
		moved = []string{"the storage " + c.Spec.SharedStorage() + " does not have its files, so it comes back on its node's disk, without --ha"}
		c.Spec, c.SpecGen = c.Spec.OnStorage(""), c.SpecGen+1
		c.Spec.HA = false
	}
	if c.Spec.AllShared() {
		return rpcerr.Refuse("its files are on shared storage; %s takes them over", cluster.ContainerRef(c.CTID).Do("failover"))
	}
	unfit := record.WithoutRepository(st, b.Repository)
	for n := range st.Nodes().Where(func(n *cluster.Node) bool { return n.State == cluster.NodeOnline }) {
		if r := p.Seen.Nodes[n.Name]; r == nil {
			unfit[n.Name] = "has not reported to this leader"
		} else if len(r.CopiesOf(c.CTID)) > 0 || r.Replicas.Held[c.CTID].Complete {
			unfit[n.Name] = "has another copy of it"
		}
	}
	others := maps.Clone(unfit)
	others[c.Node] = "has lost its files"
	to, err := tx.Choose(placement.Request{Container: *c, Node: on, Exclude: others})
	if rpcerr.Refused(err) {
		to, err = tx.Choose(placement.Request{Container: *c, Node: on, Exclude: unfit})
	}
	cp := p.describe(*c, b)
	t.Backup, t.To, t.Source, t.Age, t.Loss, t.Warnings, t.WarningDiagnostics = b.BackupRef, to.Name, cluster.FromBackup, cp.Age, cp.Age, nil, nil
	t.Warn(cluster.CodeLeftOut, append(gaps(*c, cp), moved...)...)
	t.Warn(cluster.CodeOlderData, takeover.BeforeRebuild(*c, b.Taken)...)
	if !t.OwnerReports {
		t.Unfenced = cmp.Or(t.Unfenced, "a restore does not wait for fencing")
	}
	c.Replica.EndPromotion()
	c.BeginRecovery(to.Name, record.RestoreTask(cluster.TaskImport, b), p.Now.UTC())
	if st.FormatInForce() >= cluster.Format6 {
		c.Task.Lost = lost
	} else {
		c.Displaced = nil
	}
	return err
}

// withVolumesOf is s with the storage, the layouts and the sizes that a later spec has, and its further volumes.
func withVolumesOf(s, later cluster.Spec) cluster.Spec {
	s = s.WithDisk(later.Disk())
	s.Storage = later.Storage
	for _, v := range later.Volumes {
		s = s.WithVolume(v)
	}
	return s
}

// gaps names what c does not get from a backup.
func gaps(c cluster.Container, b cluster.ContainerCopy) []string {
	out := b.Notes
	for _, name := range b.Missing {
		if v, _ := c.Spec.Volume(name); v.Storage == "" && v.NoBackup {
			out = append(out, "the volume "+name+" has backup=no, and is created empty")
		} else if v.Storage == "" {
			out = append(out, "the backup lacks the volume "+name+", which is created empty")
		}
	}
	for _, name := range b.Volumes {
		if _, has := c.Spec.Volume(name); !has {
			out = append(out, "the backup's volume "+name+" is left out, since the container has none of that name")
		}
	}
	if c.Spec.SharedStorage() != "" {
		out = append(out, "its files on shared storage stay as they are, and so are newer than the rest")
	}
	if len(c.Snapshots) > 0 && c.Spec.Storage == "" {
		out = append(out, "its snapshots are not recovered")
	}
	if c.IsSuspended() {
		out = append(out, "its saved memory is discarded")
	}
	if c.Spec.UsesHost() {
		out = append(out, "it gets the bind mounts and devices of its new node")
	}
	return out
}
