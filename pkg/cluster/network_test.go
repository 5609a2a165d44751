package cluster

import (
	"errors"
	"net/netip"
	"reflect"
	"slices"
	"testing"
)

func TestNetworkValidate(t *testing.T) {
	ip := netip.MustParseAddr
	subnet := func(text string) func(*NetworkDef) {
		return func(d *NetworkDef) { d.Subnets = append(d.Subnets, Subnet{Prefix: netip.MustParsePrefix(text)}) }
	}
	for i, c := range []struct {
		change func(*NetworkDef)
		what   string // empty: valid
	}{
		{subnet("fd00::/64"), ""},
		{func(d *NetworkDef) { d.VLAN, d.Uplink, d.MTU = 30, "eth0", 1400 }, ""},
		{func(d *NetworkDef) { d.Name = DefaultNetwork }, "network"},
		{func(d *NetworkDef) { d.Driver = "venet" }, "driver"},
		{func(d *NetworkDef) { d.VLAN = 4095 }, "vlan"},
		{func(d *NetworkDef) { d.NAT = true }, "nat"},
		{func(d *NetworkDef) { d.MTU = 1400 }, "mtu"},
		{func(d *NetworkDef) { d.Bridge = "../br0" }, "bridge"},
		{func(d *NetworkDef) { d.Driver, d.GatewayNode, d.Nodes = DriverVXLAN, "n1", []string{"n2"} }, "gateway-node"},
		{func(d *NetworkDef) { d.Driver, d.Subnets[0].Gateway = DriverRouted, ip("10.0.0.1") }, "gateway"},
		{func(d *NetworkDef) { d.Subnets[0].Gateway = ip("10.0.0.255") }, "gateway"},
		{func(d *NetworkDef) { d.Subnets[0].First, d.Subnets[0].Last = ip("10.0.0.9"), ip("10.0.0.8") }, "range"},
		{func(d *NetworkDef) { d.Subnets[0].Last = ip("10.0.0.8") }, "range"},
		{func(d *NetworkDef) { d.Subnets[0] = Subnet{} }, "subnet"},
		{subnet("10.0.0.128/25"), "subnet"},
		{subnet("10.1.0.1/24"), "subnet"},
		{subnet("224.0.0.0/24"), "subnet"},
	} {
		d := NetworkDef{Name: "lan", Driver: DriverBridged}
		subnet("10.0.0.0/24")(&d)
		c.change(&d)
		got := ""
		if invalid, ok := errors.AsType[*InvalidError](d.Validate()); ok {
			got = invalid.What
		}
		if got != c.what {
			t.Errorf("case %d: %v; want an error about %q", i, d.Validate(), c.what)
		}
	}
}

func TestSubnetHosts(t *testing.T) {
	for prefix, want := range map[string]string{
		"10.0.0.0/22": "10.0.0.1-10.0.3.254", "10.0.0.4/31": "10.0.0.4-10.0.0.5", "10.0.0.4/32": "10.0.0.4-10.0.0.4", "fd00::/112": "fd00::1-fd00::ffff",
	} {
		if first, last := (Subnet{Prefix: netip.MustParsePrefix(prefix)}).Hosts(); first.String()+"-"+last.String() != want {
			t.Errorf("%s: %s-%s, want %s", prefix, first, last, want)
		}
	}
}

func TestEditInterfaces(t *testing.T) {
	s := Spec{Net: Network{Interfaces: []Interface{{Name: "eth2", Network: "a", MAC: "02:00:00:00:00:02"}, {Name: "eth3"}}}}
	got, err := s.Edit(ListEdit{Field: FieldInterfaces, Remove: []string{"eth3"}, Add: []string{"eth2,network=b,ip=auto", "eth1, ip=FD00::1/64"}})
	want := []Interface{{Name: "eth1", Addresses: []string{"fd00::1/64"}}, {"eth2", "b", "02:00:00:00:00:02", []string{"auto"}}}
	if err != nil || !reflect.DeepEqual(got.Net.Interfaces, want) {
		t.Errorf("got %v, %v", got.Net.Interfaces, err)
	}
	if needs := got.Net.Needs(); !slices.Equal(needs, []string{"b", DefaultNetwork}) {
		t.Errorf("it needs %v", needs)
	}
	for _, bad := range []string{"eth0", "eth8", "eth1,network", "eth1,vlan=3", "eth1,mac=01:00:00:00:00:01", "eth1,network=a,network=b", "eth1,ip=fe80::1%eth1"} {
		if _, err := ParseInterface(bad); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

func TestParseRate(t *testing.T) {
	for text, want := range map[string]uint64{"100mbit": 1e8, "2.5 Gbit/s": 25e8, "64kbit": 64e3, "none": 0} {
		if got, err := ParseRate(text); got != want || err != nil {
			t.Errorf("%q: %d, %v", text, got, err)
		}
	}
	for _, bad := range []string{"", "100", "100M", "10mbps", "1kbit", "999gbit", "-1mbit", "1,5mbit"} {
		if _, err := ParseRate(bad); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

// What is accepted is written in a form that reads the same.
func FuzzNetworkValues(f *testing.F) {
	for _, seed := range []string{"eth1,network=a,ip=10.0.0.5,ip=auto6,mac=02-00-00-00-00-0A", "1.5mbit", "fd00::5/64"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if one, err := ParseInterface(text); err == nil {
			if again, err := ParseInterface(one.String()); err != nil || !reflect.DeepEqual(one, again) {
				t.Errorf("%v reads as %v, %v", one, again, err)
			}
		}
		if rate, _ := ParseRate(text); rate != 0 {
			if again, err := ParseRate(FormatRate(rate)); again != rate {
				t.Errorf("%d reads as %d, %v", rate, again, err)
			}
		}
		if a, err := ParseAddress(text); err == nil && IsAuto(a) == AddrOf(a).IsValid() {
			t.Errorf("%q is accepted", text)
		}
	})
}
