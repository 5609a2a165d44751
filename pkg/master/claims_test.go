package master

import (
	"slices"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestClaimedAddressOfAnotherIsNotListed(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
		claims := map[string]string{"101": "", "102": "192.0.2.1/24", "103": "192.0.2.7/24", "104": "192.0.2.8/24", "105": "192.0.2.8/24", "106": "192.0.2.9/24"}
		a := w.agents["n1"]
		a.do(func() {
			a.info.Capacity.MemoryBytes *= 4
			a.info.Net.Addresses = cluster.NewAddressSet("192.0.2.1")
			a.usage = func(ctid string) *vzpb.Usage {
				if claims[ctid] == "" {
					return nil
				}
				return &vzpb.Usage{Network: &vzpb.GuestNetwork{Leases: []*vzpb.GuestAddress{{Interface: "eth0", Address: claims[ctid]}}}}
			}
		})
		w.settle(3 * time.Second)
		for ctid, claim := range claims {
			w.running(c, ctid, "n1")
			w.store(1, func(tx *store.Tx, _ int64) {
				one, _ := tx.Containers().Get(ctid)
				if one.Spec.Net.Addresses = []string{cluster.AddressDHCP}; claim == "" {
					one.Spec.Net.Addresses = []string{"192.0.2.7/24"}
				}
				tx.Containers().Put(one)
			})
		}
		w.settle(3 * time.Second)
		list, err := c.ListContainers(w.ctx, &vzpb.ListContainersRequest{})
		w.succeeds(nil, err)
		var got []string
		for _, r := range list.Containers {
			s, _ := client.ContainerOf(r)
			if got = append(got, s.Addresses()...); s.GuestNetwork() != nil {
				for _, l := range s.GuestNetwork().Disputed {
					got = append(got, l.Holder)
				}
			}
		}
		if want := []string{"192.0.2.7/24", "dhcp", "node n1", "dhcp", "container 101", "dhcp", "container 105", "dhcp", "container 104", "192.0.2.9/24"}; !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	})
}
