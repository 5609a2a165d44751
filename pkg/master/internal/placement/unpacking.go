package placement

import (
	"cmp"
	"maps"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
)

// Spare returns how many bytes a node can unpack beside the reservations of its containers, if its report tells.
func Spare(r *session.Report, reserved uint64) (bytes uint64, known bool) {
	if r == nil || r.Host.DiskUsable == 0 {
		return 0, false
	}
	h := r.Host
	return min(h.DiskUsable-min(h.DiskUsable, reserved), h.DiskFree-min(h.DiskFree, fstree.LeastBytes)), true
}

// unpacking is what a node writes for a new container.
type unpacking struct {
	files    uint64
	template cluster.Template // it is fetched first; zero for an import
}

func (tx *Txn) unpackingOf(r Request) unpacking {
	u, spec := unpacking{files: max(r.FileBytes, 1)}, r.Container.Spec
	if t, ok := tx.State().Templates().Get(spec.Template); ok && r.Container.Task.Kind == "" {
		u = unpacking{cmp.Or(t.FileBytes, t.Size), t}
	}
	if spec.Storage != "" {
		u.files = r.FileBytes // of its volumes
	}
	return u
}

// lacksRoom tells whether a node would refuse it.
func (tx *Txn) lacksRoom(u unpacking, node string, on *session.Report) (need, spare uint64, lacks bool) {
	spare, known := Spare(on, tx.a.taken.disk[node])
	if !known {
		return 0, 0, false
	}
	if need = u.files; !on.Templates[u.template.Digest] {
		need += u.template.Size
	}
	if lacks = need > spare; lacks {
		tx.a.fullDisks.Add(1)
	}
	return need, spare, lacks
}

// FullDisks counts how often a node's report has kept a new container from it.
func (a *Allocator) FullDisks() uint64 { return a.fullDisks.Load() }

// withoutRoomToUnpack returns r.Exclude and the nodes that lack that room.
func (tx *Txn) withoutRoomToUnpack(r Request) map[string]string {
	if r.Container.Node != "" {
		return r.Exclude
	}
	if tx.reports == nil {
		seen, _ := tx.a.reports.Snapshot()
		tx.reports = seen.Nodes
	}
	u, out := tx.unpackingOf(r), map[string]string{}
	for node, report := range tx.reports {
		if _, _, lacks := tx.lacksRoom(u, node, report); lacks {
			out[node] = "the disk is full beside what is reserved"
		}
	}
	maps.Copy(out, r.Exclude)
	return out
}

// checkUnpacking explains that for a named node.
func (tx *Txn) checkUnpacking(r Request) error {
	need, spare, lacks := tx.lacksRoom(tx.unpackingOf(r), r.Node, tx.a.reports.Of(r.Node).Nodes[r.Node])
	if !lacks || r.Container.Node != "" {
		return nil
	}
	return diag.Mark(cluster.CodeNoRoom, cluster.Ref{}, rpcerr.RefuseForNow(
		"node %s: the disk is full: the container's files need %d MiB, and %d MiB are free and not reserved for containers; free some space there, lower their --diskspace, or choose another node",
		r.Node, (need+1<<20-1)>>20, spare>>20))
}
