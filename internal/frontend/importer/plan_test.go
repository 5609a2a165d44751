package importer

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/internal/fstree"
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

// claiming returns a container on a bridge whose guest has given itself an address, in a file or while it runs.
func claiming(t *testing.T, bridge, address string, running bool) *foreign.Container {
	c, err := foreign.Parse([]byte("rootfs: x\nnet0: name=eth0,hwaddr=02:00:00:00:00:01,ip=10.6.0.5/24,bridge=" + bridge + "\n"))
	if err != nil {
		t.Fatal(err)
	}
	if bridge != "dmz" {
		c.NICs[0].Addresses = []string{"192.0.2.5/24"}
	}
	if running {
		c.Observe("web", []foreign.NIC{{Name: "eth0", MAC: c.NICs[0].MAC, Addresses: []string{address}}})
	}
	var g foreign.Guest
	for name, text := range map[string]string{"sbin/ifup": "", "etc/network/interfaces": "source interfaces.d/*\n", "etc/network/interfaces.d/x": "iface eth0 inet static\n address " + address} {
		e := &fstree.Entry{Mode: unix.S_IFREG, Size: int64(len(text)), Data: strings.NewReader(text), Extents: []fstree.Extent{{Length: int64(len(text))}}}
		for part := range strings.SplitSeq(name, "/") {
			e.Path = e.Path.Join(part)
		}
		if err := g.Add(e); err != nil {
			t.Fatal(err)
		}
	}
	c.ObserveGuest(&g)
	return c
}

func TestGuestChoosesNoNetworkAndPassesNoFilter(t *testing.T) {
	subnet := func(text string) []cluster.Subnet { return []cluster.Subnet{{Prefix: netip.MustParsePrefix(text)}} }
	for _, c := range []struct {
		bridge, address, flags string
		filters                bool // the default network
		want                   string
	}{
		{"vmbr0", "192.0.2.6/24", "", false, "joins [] with [192.0.2.5/24 192.0.2.6/24]"},
		{"vmbr0", "fd77::5/64", "", false, "joins [] with [192.0.2.5/24 fd77::5/64]"},
		{"vmbr0", "192.0.2.5/24", "", true, "joins [] with [192.0.2.5/24]"},
		{"vmbr0", "192.0.2.6/24", "", true, "give --ipadd 192.0.2.5/24 --ipadd 192.0.2.6/24"},
		{"vmbr0", "192.0.2.6/24", "--ipadd 192.0.2.5/24 --ipadd 192.0.2.6/24", true, "joins [] with [192.0.2.5/24 192.0.2.6/24]"},
		{"vmbr0", "192.0.2.6/24", "--ipadd 192.0.2.5/24", true, "joins [] with [192.0.2.5/24]"},
		{"vmbr0", "fd00:50::77/64", "", false, "--bridge-map vmbr0=NETWORK"},
		{"vmbr0", "fd00:50::77/64", "--ipadd 192.0.2.5/24", false, "joins [] with [192.0.2.5/24]"},
		{"vmbr0", "fd00:50::77/64", "--bridge-map vmbr0=default", false, "joins [] with [192.0.2.5/24 fd00:50::77/64]"},
		{"dmz", "fd00:50::77/64", "", false, "--bridge-map dmz=NETWORK"},
		{"dmz", "10.6.0.6/24", "", false, "give --ipadd 10.6.0.5/24 --ipadd 10.6.0.6/24"},
		{"dmz", "10.6.0.5/24", "", false, "joins [dmz] with [10.6.0.5/24]"},
	} {
		at := site{unnamed: cluster.DefaultNetwork}
		for _, d := range []cluster.NetworkDef{
			{Name: cluster.DefaultNetwork, Driver: cluster.DriverBridged, AllowSpoofing: !c.filters, Subnets: subnet("192.0.2.0/24")},
			{Name: "dmz", Subnets: subnet("10.6.0.0/24")}, {Name: "back", Subnets: subnet("fd00:50::/64")},
		} {
			at.networks = append(at.networks, cluster.NetworkStatus{NetworkDef: d})
		}
		for _, running := range []bool{false, true} {
			var m Importer
			flags := pflag.NewFlagSet("", pflag.ContinueOnError)
			m.RegisterSet(flags)
			flags.StringToStringVar(&m.Networks, "bridge-map", nil, "")
			if err := flags.Parse(strings.Fields(c.flags)); err != nil {
				t.Fatal(err)
			}
			from := &Source{Container: claiming(t, c.bridge, c.address, running)}
			var spec cluster.Spec
			err := from.Complete(nil, func(n, first foreign.NIC) (string, error) { return m.networkFor(from.Container, n, first, at) })
			if err == nil {
				spec, err = m.specOf(t.Context(), from, "web", at)
			}
			got := fmt.Sprintf("joins [%s] with %v", spec.Net.Name, spec.Net.Addresses)
			if err != nil {
				got = err.Error()
			}
			if !strings.Contains(got, c.want) {
				t.Errorf("%+v, running %t: %s", c, running, got)
			}
		}
	}
}
