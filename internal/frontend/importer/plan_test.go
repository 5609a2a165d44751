package importer

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestImportFindsNetworks(t *testing.T) {
	var networks []cluster.NetworkStatus
	for _, d := range []cluster.NetworkDef{
		{Name: cluster.DefaultNetwork}, {Name: "back", Subnets: []cluster.Subnet{{Prefix: netip.MustParsePrefix("10.9.0.0/24")}}},
		{Name: "dmz", VLAN: 20}, {Name: "incusbr0"}, {Name: "a", VLAN: 30}, {Name: "b", VLAN: 30},
	} {
		networks = append(networks, cluster.NetworkStatus{NetworkDef: d})
	}
	first := foreign.NIC{Name: "eth0", Bridge: "vmbr0"}
	const refused = "refused"
	for _, c := range []struct {
		nic         foreign.NIC
		flags, want string
	}{
		{first, "", ""},
		{first, "--network=dmz", "dmz"},
		{foreign.NIC{Name: "eth1", Bridge: "vmbr0"}, "--network=dmz", "dmz"},
		{foreign.NIC{Name: "eth1", Bridge: "vmbr0"}, "--bridge=br7", refused},
		{foreign.NIC{Name: "eth1", Bridge: "vmbr1"}, "", refused},
		{foreign.NIC{Name: "eth1", Bridge: "vmbr1"}, "--netif-del=eth1", ""},
		{foreign.NIC{Name: "eth1", Bridge: "vmbr1", Addresses: []string{"10.9.0.5/24"}}, "", "back"},
		{foreign.NIC{Name: "eth1", Bridge: "incusbr0"}, "", "incusbr0"},
		{foreign.NIC{Name: "eth0", Bridge: "vmbr0", VLAN: 20}, "", "dmz"},
		{foreign.NIC{Name: "eth0", Bridge: "vmbr0", VLAN: 21}, "", refused},
		{foreign.NIC{Name: "eth0", Bridge: "vmbr0", VLAN: 30}, "", refused},
		{foreign.NIC{Name: "eth0", Bridge: "vmbr0", VLAN: 30}, "--bridge-map=vmbr0.30=b", "b"},
	} {
		m, flags := Options{}, pflag.NewFlagSet("", pflag.ContinueOnError)
		m.RegisterSet(flags)
		flags.StringToStringVar(&m.Networks, "bridge-map", nil, "")
		if err := flags.Parse(strings.Fields(c.flags)); err != nil {
			t.Fatal(err)
		}
		eth0 := first
		if c.nic.Name == "eth0" {
			eth0 = c.nic
		}
		got, err := m.networkFor(&foreign.Container{}, c.nic, eth0, site{networks, cluster.DefaultNetwork})
		if err != nil && strings.Contains(err.Error(), "--bridge-map "+c.nic.Link()) {
			got = refused
		}
		if got != c.want {
			t.Errorf("%s on %s with %q: network %q, %v; want %q", c.nic.Name, c.nic.Link(), c.flags, got, err, c.want)
		}
	}
}
