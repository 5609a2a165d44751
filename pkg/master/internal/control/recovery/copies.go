package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Copies lists all that exists of c: on nodes, on shared storage, and among the planner's backups.
func (p Planner) Copies(st *store.State, c cluster.Container) (all []takeover.Copy) {
	m, moved := record.OpenMigration(st.Migrations(), c), time.Duration(-1)
	if m != nil && m.Phase == cluster.PhaseCommitted {
		moved = max(p.Now.Sub(m.Changed), p.Now.Sub(p.Seen.LastHeard(c.Node)))
	}
	add := func(cp cluster.ContainerCopy) { all = append(all, takeover.Copy{ContainerCopy: cp}) }
	all = slices.Concat(p.onStorage(st, c, moved >= 0 && m.Storage != nil), p.arriving(st, c), takeover.List(c, p.Seen.Hosts(st, c, p.Now), moved, p.Now))
	for _, cp := range p.movedIn(st, c) {
		add(cp)
	}
	for _, b := range p.Backups {
		if b.Of(c) {
			add(p.describe(c, b))
		}
	}
	return all
}

// arriving lists the copy that a migration's target has yet to release, if the search for c would end with it without the offline nodes.
func (p Planner) arriving(st *store.State, c cluster.Container) []takeover.Copy {
	if !c.Adopt {
		return nil
	}
	heard := slices.Collect(st.Nodes().Where(func(n *cluster.Node) bool { return n.State != cluster.NodeOffline }))
	all := p.Seen.Nodes
	p.Seen.Nodes = map[string]*session.Report{}
	for _, n := range heard {
		if r := all[n.Name]; r != nil {
			p.Seen.Nodes[n.Name] = r
		}
	}
	next, m, found := p.Lifecycle.Find(st, c, heard, p.Seen, p.Now)
	if !found || m == nil || m.Phase != cluster.PhaseCommitted || m.To.Step != cluster.TargetHeld || next.Spec.AllShared() {
		return nil
	}
	cp := takeover.Copy{Role: cluster.HeldArriving, Epoch: m.Epoch + 1}
	cp.ID, cp.Kind, cp.Node, cp.Age, cp.Volumes = cluster.FromFound+":"+next.Node, cluster.FromFound, next.Node, -1, takeover.VolumeNames(next.Spec)
	return []takeover.Copy{cp}
}

// movedIn lists c's volumes that the replicas of their former containers still have.
func (p Planner) movedIn(st *store.State, c cluster.Container) (all []cluster.ContainerCopy) {
	for giver := range st.Containers().Where(func(o *cluster.Container) bool { return len(o.Given) > 0 }) {
		node := giver.Replica.Node
		h := p.Seen.Nodes[node].ReplicaOf(giver.CTID, p.Now)
		for _, g := range giver.Given {
			if g.To == c.CTID && h.Complete && slices.Contains(h.Volumes, g.Volume.Name) {
				all = append(all, cluster.ContainerCopy{ID: fmt.Sprintf("%s:%s/%s", cluster.FromVolume, giver.CTID, g.Volume.Name), Kind: cluster.FromVolume, Node: node,
					Age: max(p.Now.Sub(g.At), h.Age), Volumes: []string{g.As},
					Problem: fmt.Sprintf("the replica of container %s has the volume %s as before its move, and a failover of that container brings it back there", giver.CTID, g.As)})
			}
		}
	}
	return all
}

// Usable lists the copies that a container can go on from now.
func Usable(all []takeover.Copy) []takeover.Copy {
	return slices.DeleteFunc(slices.Clone(all), func(cp takeover.Copy) bool { return cp.Problem != "" || cp.Kind == cluster.FromOwner })
}

// pick finds the copy that an operator has named. A kind alone names the newest backup, and any other copy if it is the only usable one.
func pick(c cluster.Container, all []takeover.Copy, name string) (takeover.Copy, error) {
	named := slices.DeleteFunc(slices.Clone(all), func(cp takeover.Copy) bool { return name != cp.ID && name != cp.Kind && name != cp.Kind+":"+cp.Node })
	switch usable := Usable(named); {
	case len(named) == 0:
		return takeover.Copy{}, rpcerr.Refuse("it has no copy %.80q; %s lists them", name, cluster.ContainerRef(c.CTID).Do("copies"))
	case len(usable) == 0:
		return takeover.Copy{}, rpcerr.RefuseForNow("its copy %s: %s", named[0].ID, cmp.Or(named[0].Problem, "that is the container itself"))
	case len(usable) > 1 && name != cluster.FromBackup:
		return takeover.Copy{}, rpcerr.Refuse("both %s and %s match; name one of them", usable[0].ID, usable[1].ID)
	default:
		return usable[0], nil
	}
}

// alternatives names what an operator may prefer to the chosen copy.
func alternatives(all []takeover.Copy, chosen takeover.Copy) (notes []string) {
	told := map[string]bool{}
	for _, cp := range all {
		completes := slices.ContainsFunc(cp.Volumes, func(name string) bool { return slices.Contains(chosen.Missing, name) })
		var what string
		switch {
		case cp.Kind == cluster.FromVolume && completes:
			notes = append(notes, cp.Problem)
		case cp.Problem != "" || cp.Kind == cluster.FromOwner || cp.ID == chosen.ID || chosen.Kind == cluster.FromFound:
		case cp.Age >= 0 && cp.Age < chosen.Age:
			what = fmt.Sprintf("is newer (%v old)", cp.Age.Round(time.Second))
		case (cp.Age < 0 || chosen.Age < 0) && (cp.Kind == cluster.FromBackup || cp.Epoch >= chosen.Epoch) && chosen.Age != 0:
			what = "may be newer"
		case completes:
			what = "has a volume that this one lacks"
		}
		if key := fmt.Sprint(cp.Kind, completes); what != "" && !told[key] {
			notes, told[key] = append(notes, fmt.Sprintf("the copy %s %s; --from takes it", cp.ID, what)), true
		}
	}
	return notes
}
