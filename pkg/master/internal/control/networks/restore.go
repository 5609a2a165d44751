package networks

import (
	"fmt"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// RestorePorts forwards to c, which tx has just stored, those ports of its backup that are free, and says what has become of each.
// withheld is why it may have none.
func RestorePorts(tx *store.Tx, c cluster.Container, ports []cluster.Port, withheld string) (notes []string) {
	var back []cluster.Port
	var lost []string
	for _, p := range ports {
		why := withheld
		if why == "" && !slices.Contains(c.Spec.Net.Needs(), p.Network) {
			why = "the container is not in that network"
		}
		if why == "" {
			err := AddForward(tx, p.Network, c.CTID, p.To(c))
			if err == nil {
				back = append(back, p)
				continue
			}
			why = rpcerr.Message(err)
		}
		lost = append(lost, fmt.Sprintf("'network forward add %s %s %s:%d --protocol %s' (%s)", p.Network, p.To(c).Ports(), c.CTID, p.TargetPort, p.Protocol, why))
	}
	if len(back) > 0 {
		notes = append(notes, "these ports are forwarded again, as the backup says: "+record.Some(back, ", "))
	}
	if len(lost) > 0 {
		notes = append(notes, "these forwards were not restored: "+record.Some(lost, ", "))
	}
	return notes
}

// liveForwards is [record.LiveForwards] with those of the containers that tx has made.
func liveForwards(tx *store.Tx, def cluster.NetworkDef) []cluster.Forward {
	before, _ := tx.State().Networks().Get(def.Name)
	dead := map[string]bool{}
	key := func(f cluster.Forward) string { return f.CTID + "/" + f.Created.UTC().String() }
	for _, f := range before.Forwards {
		if c, ok := tx.State().Containers().Get(f.CTID); !ok || !c.Created.Equal(f.Created) {
			dead[key(f)] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(def.Forwards), func(f cluster.Forward) bool { return dead[key(f)] })
}
