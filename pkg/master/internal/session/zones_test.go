package session

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/recordtest"
	"github.com/vzcluster/vzcluster/pkg/store"
)

func TestZones(t *testing.T) {
	st := recordtest.State(t, func(tx *store.Tx) {
		for i, name := range []string{"a", "b", "c"} {
			tx.Networks().Put(cluster.NetworkDef{Name: name, GatewayNode: fmt.Sprint("n", i), DNS: new(true),
				Subnets: []cluster.Subnet{{Prefix: netip.MustParsePrefix(fmt.Sprintf("10.%d.0.0/24", i))}}})
		}
		for i, name := range []string{"", "ct103", "localhost", "", "gone", "twice"} {
			c := cluster.Container{CTID: fmt.Sprint(100 + i), Name: name, State: cluster.ContainerStopped}
			c.Spec.Net = cluster.Network{Name: "a", Addresses: []string{fmt.Sprintf("10.0.0.%d/24", 100+i)}}
			switch name {
			case "gone":
				c.State = cluster.ContainerDestroying
			case "twice":
				c.Spec.Net.Interfaces = []cluster.Interface{{Name: "eth1", Network: "a", Addresses: []string{"10.0.0.9/24"}},
					{Name: "eth2", Network: "b", Addresses: []string{"10.1.0.9/24"}}}
			}
			tx.Containers().Put(c)
		}
	})
	raw, err := networksOf(st, "n0")
	var orders []cluster.NodeNetwork
	if err != nil || json.Unmarshal(raw, &orders) != nil || len(orders) != 3 {
		t.Fatalf("%s, %v", raw, err)
	}
	const want = "{map[ct100:[10.0.0.100] ct102:[10.0.0.102] ct103:[10.0.0.101] twice:[10.0.0.105 10.0.0.9]] map[b.internal:[10.1.0.0/24]]} {map[] map[]}"
	if got := fmt.Sprint(orders[0].Zone, orders[1].Zone); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestTakingADefaultNameTellsItsGateway(t *testing.T) {
	with := func(name string) *store.State {
		return recordtest.State(t, func(tx *store.Tx) {
			tx.Networks().Put(cluster.NetworkDef{Name: "a", GatewayNode: "n1", DNS: new(true)})
			tx.Containers().Put(cluster.Container{CTID: "100", Spec: cluster.Spec{Net: cluster.Network{Name: "a"}}})
			tx.Containers().Put(cluster.Container{CTID: "101", Name: name})
		})
	}
	if !renamed(with("other"), with("ct100"), map[string]bool{})["n1"] {
		t.Error("the gateway goes on answering for ct100")
	}
}
