package backup

import (
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// clusterMAC begins the addresses that clusters hand out. They belong to a container's ID range, so a restored one gets a new one.
const clusterMAC = "02:76:7a:"

// RestoredSpec returns the parameters of a container that is made from the archive. renamed: it gets another name or CTID.
func (m Manifest) RestoredSpec(renamed bool) cluster.Spec {
	spec := m.Spec
	if renamed && (spec.Hostname == m.Name || spec.Hostname == "ct"+m.CTID) {
		spec.Hostname = "" // it was the default, and is again
	}
	if renamed || strings.HasPrefix(spec.Net.MAC, clusterMAC) {
		spec.Net = spec.Net.WithoutMACs()
	}
	return spec
}
