package recovery

import (
	"fmt"
	"maps"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

func explains(c cluster.Container, s Storage) bool {
	return c.Spec.SharedStorage() == s.Name || c.Migration != ""
}

// Unexplained lists the CTIDs of the directories on shared storage that no record names, or whose container has failed to start.
func (p Planner) Unexplained(st *store.State) (ctids []string) {
	for _, s := range p.Storages {
		for _, ctid := range slices.Sorted(maps.Keys(s.inPlace)) {
			if c, _ := st.Containers().Get(ctid); !explains(c, s) || c.Failed != 0 {
				ctids = append(ctids, ctid)
			}
		}
	}
	return ctids
}

// Findings are for 'verify': files that a container lacks, and those on shared storage that none uses.
func (p Planner) Findings(st *store.State) (all []cluster.Finding) {
	for c := range st.Containers().Where(func(c *cluster.Container) bool {
		return (c.State == cluster.ContainerRunning || c.State == cluster.ContainerStopped) && c.Migration == "" && !c.Task.Open && c.AttachmentsBefore == nil && c.DiskBefore == nil
	}) {
		if what := p.lostFiles(st, c); what != "" {
			all = append(all, cluster.Finding{Code: "files-missing", Severity: cluster.Problem, Object: "container " + record.Label(c), Passing: true, Text: what,
				Do: fmt.Sprintf("put them back; if they are lost, 'vzctl-cluster copies %s' lists what it can go on from", c.CTID)})
		}
		all = append(all, p.unlistedVolumes(c)...)
	}
	const cleanUp = "save what you need from it, then delete that directory"
	for _, s := range p.Storages {
		for _, d := range s.setAside {
			all = append(all, cluster.Finding{Code: "set-aside", Severity: cluster.Note, Object: "storage " + s.Name,
				Text: d.Path + " has files that were in the way of a container with the same CTID", Do: cleanUp})
		}
		for ctid, d := range s.inPlace {
			c, known := st.Containers().Get(ctid)
			all = append(all, formerRoots(c, d)...)
			if _, reported := p.Seen.Nodes[d.Node].Find(ctid); !d.HasRoot || explains(c, s) || reported && (!known || c.Adopt) {
				continue
			}
			cleanUp := "if the host " + d.Node + " no longer uses it, " + cleanUp
			f := cluster.Finding{Code: "unused-files", Severity: cluster.Note, Object: "container " + ctid, Passing: true, Text: d.Path + " has files that no record names", Do: cleanUp}
			if known {
				f.Do = fmt.Sprintf("'vzctl-cluster copies %s' says whether it can go on from them; else %s", ctid, cleanUp)
			} else if d.Container != nil && d.Container.Spec.AllShared() {
				f.Do = fmt.Sprintf("'vzctl-cluster adopt %s' makes their record again; else %s", ctid, cleanUp)
			}
			all = append(all, f)
		}
	}
	return all
}

// lostFiles says what c lacks although its node reports it.
func (p Planner) lostFiles(st *store.State, c cluster.Container) string {
	switch lost := p.Seen.Nodes[c.Node].LostVolumes(c); {
	case p.goneFromStorage(st, c):
		return "the storage " + c.Spec.SharedStorage() + " does not have its files"
	case slices.Contains(lost, ""):
		return "node " + c.Node + " does not have the files of its root"
	case len(lost) > 0:
		return "node " + c.Node + " does not have the files of its volume " + record.Some(lost, ", ")
	}
	return ""
}
