package recovery

import (
	"fmt"
	"path"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Only a task's host has its journal. Where restored records do not know the task either, its files are kept and named.

// HalfSwapped says where c's files are and what to do, if its shared storage has them out of place and no takeover would put them back.
func (p Planner) HalfSwapped(st *store.State, c cluster.Container) string {
	home, _ := p.homeOf(st, c)
	d, _ := home.Find(c.CTID)
	if d.HalfSwapped == "" || swapping(c) {
		return ""
	}
	return outOfPlace(d) + "; " + putBack(d)
}

func swapping(c cluster.Container) bool {
	return c.Task.Open && c.Task.Kind == cluster.TaskRestoreSnapshot || c.SwapInDoubt() || c.SwapAbandoned()
}

func outOfPlace(d cluster.StorageDirectory) string {
	return "a rollback or rebuild was cut short, and its former root is in " + d.HalfSwapped
}

func putBack(d cluster.StorageDirectory) string {
	return fmt.Sprintf("if the host %s stays off, undo it: for each NAME~old in %s/volumes, move %[3]s/volumes/NAME aside and NAME~old to its place; then move that root to %[3]s/root",
		d.Node, path.Dir(d.HalfSwapped), d.Path)
}

func replacedRoots(d cluster.StorageDirectory) string {
	return record.ClipText("a rollback or rebuild has replaced its root, and the former one is in " + record.Some(d.FormerRoots, ", "))
}

// Restored lists the containers whose directory on shared storage may have files of a task that the records do not know.
func Restored(st *store.State) (ctids []string) {
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return c.Spec.Storage != "" && (c.Adopt || c.Unlisted.Before != 0) }) {
		ctids = append(ctids, c.CTID)
	}
	return ctids
}

// formerRoots are the findings of what a rollback or rebuild has left in d. c is zero if there is no record.
func formerRoots(c cluster.Container, d cluster.StorageDirectory) (all []cluster.Finding) {
	if swapping(c) {
		return nil
	}
	object := "container " + d.CTID
	if d.HalfSwapped != "" {
		all = append(all, cluster.Finding{Code: "files-missing", Severity: cluster.Problem, Object: object, Passing: true, Text: outOfPlace(d), Do: putBack(d)})
	}
	if len(d.FormerRoots) > 0 {
		all = append(all, cluster.Finding{Code: "unused-files", Severity: cluster.Note, Object: object, Passing: true, Text: replacedRoots(d),
			Do: "save what you need from the directory above it, then delete that"})
	}
	return all
}

// unlistedVolumes are the findings of volumes that c's node has, and its parameters lack.
func (p Planner) unlistedVolumes(c cluster.Container) (all []cluster.Finding) {
	rec, _ := p.Seen.Nodes[c.Node].RecordOf(c.CTID, cluster.HeldInPart)
	for _, dir := range rec.Unlisted {
		dir = record.ClipText(dir)
		if _, listed := c.Spec.Volume(path.Base(dir)); !listed {
			all = append(all, cluster.Finding{Code: "unused-files", Severity: cluster.Note, Object: "container " + record.Label(c), Passing: true,
				Text: fmt.Sprintf("node %s has a volume of it in %s that its parameters lack", c.Node, dir),
				Do:   fmt.Sprintf("add it with 'vzctl-cluster set %s --volume %s,mp=PATH,size=SIZE'; it may be the only copy", c.CTID, path.Base(dir))})
		}
	}
	return all
}
