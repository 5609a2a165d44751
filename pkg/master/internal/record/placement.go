package record

import (
	"cmp"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Placement returns the settings of placement that are in force.
func Placement(st *store.State) (p cluster.PlacementSettings) {
	if s, _ := st.Settings().Get(cluster.SettingPlacement); s.Placement != nil {
		p = *s.Placement
	}
	p.RAMGuarantee = cmp.Or(p.RAMGuarantee, 100)
	return p
}
