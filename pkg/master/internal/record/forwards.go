package record

import (
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// LiveForwards returns the forwards of a network whose containers still exist. The others count for nothing, and are soon deleted.
func LiveForwards(st *store.State, def cluster.NetworkDef) (live []cluster.Forward) {
	for _, f := range def.Forwards {
		if c, ok := st.Containers().Get(f.CTID); ok && c.Created.Equal(f.Created) {
			live = append(live, f)
		}
	}
	return live
}

// Forwards describes the forwards of a network.
func Forwards(st *store.State, def cluster.NetworkDef) (all []cluster.ForwardStatus) {
	for _, f := range LiveForwards(st, def) {
		c, _ := st.Containers().Get(f.CTID)
		all = append(all, cluster.ForwardStatus{Network: def.Name, Forward: f, Name: c.Name, Routes: def.RoutesOf(f, c)})
	}
	return all
}

// Routes are those of all forwards of a network.
func Routes(st *store.State, def cluster.NetworkDef) (all []cluster.ForwardRoute) {
	for _, f := range Forwards(st, def) {
		all = append(all, f.Routes...)
	}
	return all
}
