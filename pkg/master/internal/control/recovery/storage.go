package recovery

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Storage is what one node has found on a shared storage.
type Storage struct {
	cluster.Storage
	Node     string
	inPlace  map[string]cluster.StorageDirectory
	setAside []cluster.StorageDirectory
}

// NewStorage takes a node's answer.
func NewStorage(id cluster.Storage, node string, found []cluster.StorageDirectory) Storage {
	s := Storage{Storage: id, Node: node, inPlace: map[string]cluster.StorageDirectory{}}
	for _, d := range found {
		d.HalfSwapped = record.ClipText(d.HalfSwapped)
		switch d.Path, d.Node = record.ClipText(d.Path), record.ClipText(d.Node); {
		case cluster.ValidateCTID(d.CTID) != nil:
		case d.SetAside:
			s.setAside = append(s.setAside, d)
		default:
			s.inPlace[d.CTID] = d
		}
	}
	return s
}

// Find returns a container's directory.
func (s Storage) Find(ctid string) (cluster.StorageDirectory, bool) {
	d, ok := s.inPlace[ctid]
	return d, ok
}

// homeOf returns the storage that c's record means, if that was read.
func (p Planner) homeOf(st *store.State, c cluster.Container) (Storage, bool) {
	for _, s := range p.Storages {
		if s.Name != c.Spec.SharedStorage() {
			continue
		}
		if owner, _ := st.Nodes().Get(c.Node); slices.Contains(owner.Info.Storage, s.Storage) {
			return s, true
		}
	}
	return Storage{}, false
}

// goneFromStorage tells whether c's shared storage is known to lack it.
func (p Planner) goneFromStorage(st *store.State, c cluster.Container) bool {
	home, read := p.homeOf(st, c)
	d, there := home.Find(c.CTID)
	return read && (!there || d.Epoch != 0 && c.Spec.Storage != "" && !d.HasRoot && d.HalfSwapped == "" && !c.SwapInDoubt())
}

// onStorage lists c's files on shared storage, first those that its record names.
func (p Planner) onStorage(st *store.State, c cluster.Container, arriving bool) (all []takeover.Copy) {
	if c.Spec.SharedStorage() != "" {
		all = append(all, p.recorded(st, c, arriving))
	}
	for _, s := range p.Storages {
		if d, _ := s.Find(c.CTID); d.HasRoot && s.Name != c.Spec.SharedStorage() {
			all = append(all, described(c, s, d))
		}
		for _, d := range s.setAside {
			if d.CTID == c.CTID {
				all = append(all, takeover.Copy{ContainerCopy: cluster.ContainerCopy{ID: fmt.Sprintf("%s:%s/%s", cluster.FromStorage, s.Name, path.Base(d.Path)),
					Kind: cluster.FromStorage, Place: d.Path, Age: -1, Problem: "it was set aside; move it to " + path.Join(d.Path, "../..", c.CTID) + " when that place is free"}})
			}
		}
	}
	return all
}

func storageCopy(name string, spec cluster.Spec) (cp takeover.Copy) {
	cp.ID, cp.Kind, cp.Place = cluster.FromStorage+":"+name, cluster.FromStorage, name
	for _, v := range spec.Volumes {
		if v.Storage != "" {
			cp.Volumes = append(cp.Volumes, v.Name)
		} else {
			cp.Missing = append(cp.Missing, v.Name)
		}
	}
	if !spec.AllShared() {
		cp.Problem = "only a part of it is on shared storage"
	}
	return cp
}

func (p Planner) recorded(st *store.State, c cluster.Container, arriving bool) takeover.Copy {
	cp := storageCopy(c.Spec.SharedStorage(), c.Spec)
	home, read := p.homeOf(st, c)
	d, _ := home.Find(c.CTID)
	switch lost := (cluster.HeldReplica{Volumes: d.Volumes}).Lacks(c.Spec); {
	case p.goneFromStorage(st, c):
		cp.Age, cp.Problem = -1, "the storage does not have its files"
	case c.SwapInDoubt(): // the new owner puts back what is out of its place
	case d.HalfSwapped != "":
		cp.Age, cp.Problem = -1, p.HalfSwapped(st, c)
	case read && arriving && d.Epoch < record.OpenMigration(st.Migrations(), c).Epoch:
		cp.Age, cp.Problem = -1, "its migration has not put its files there; those in "+d.Path+" are older"
	case d.Container != nil && (c.Adopt || c.Untraced || len(lost) > 0):
		cp = described(c, home, d)
		cp.Age = 0
	case !read && arriving:
		cp.Notes = []string{"node " + c.Node + " has not confirmed that the files are there"}
	case !read:
		cp.Notes = []string{"no node has just seen the files"}
	}
	if len(d.FormerRoots) > 0 && (c.Adopt || c.Untraced) && !c.SwapInDoubt() {
		cp.Notes = append(cp.Notes, replacedRoots(d))
	}
	return cp
}

// described is a directory as by the record in it, without the volumes that are not there.
func described(c cluster.Container, s Storage, d cluster.StorageDirectory) takeover.Copy {
	rec := *cmp.Or(d.Container, &cluster.Container{})
	rec.RevertAttachments()
	whole := rec.Spec
	rec.Spec.Volumes = slices.DeleteFunc(slices.Clone(whole.Volumes), func(v cluster.Volume) bool { return v.Storage == "" || !slices.Contains(d.Volumes, v.Name) })
	cp := storageCopy(s.Name, rec.Spec)
	cp.Age, cp.Epoch, cp.Record = -1, d.Epoch, &rec
	switch {
	case rec.Spec.Storage != s.Name:
		cp.Problem = "no record describes the files in " + d.Path
	case takeover.Replaces(c, rec):
		cp.Problem = takeover.Foreign(c, rec)
	case !newerThanRecord(c, cp):
		whole = c.Spec
	}
	cp.Missing = cluster.HeldReplica{Volumes: cp.Volumes}.Lacks(whole)
	cp.Doubtful = len(cp.Missing) > 0
	return cp
}

// newerThanRecord tells whether c was on shared storage when its records were lost.
func newerThanRecord(c cluster.Container, cp takeover.Copy) bool {
	return cp.Kind == cluster.FromStorage && cp.Problem == "" && cp.Record != nil && (cp.Record.SpecGen >= c.SpecGen || cp.Place == c.Spec.Storage)
}

// fromStorage goes on from files on shared storage under the record that lies beside them.
func (p Planner) fromStorage(tx *placement.Txn, t Takeover, cp takeover.Copy) (Takeover, error) {
	unfit := record.RequireFormat(tx.State(), cluster.Format6, "starting it")
	if newerThanRecord(t.next, cp) {
		unfit = cmp.Or(unfit, takeover.TakeFiles(&t.next, *cp.Record))
		t.next.Spec.Protect = t.next.Spec.Protect || cp.Record.Spec.Protect
	}
	trial, c := t.next, t.next
	if _, err := takeover.Start(&trial, cp, t.copies, cluster.Node{}, p.Now); unfit != nil || err != nil {
		return t, rpcerr.Refuse("its copy %s: %s", cp.ID, rpcerr.Message(cmp.Or(unfit, err)))
	}
	c.Spec = trial.Spec
	to, refused := tx.Choose(placement.Request{Container: c})
	plan, err := takeover.Start(&t.next, cp, t.copies, to, p.Now.UTC())
	plan.From, plan.Unfenced = t.From, t.Unfenced
	t.FailoverPlan = plan
	return t, cmp.Or(refused, err)
}
