package importer

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// The configuration gives this guest no address.
func TestGuestsOwnAddressIsReachableOrRefused(t *testing.T) {
	const netplan = `network: {ethernets: {eth0: {addresses: [10.0.0.5/24, "fd00::5/64"], nameservers: {addresses: [10.0.0.53]},
  routes: [{to: default, via: 10.0.0.1}, {to: 10.7.0.0/16, via: 10.0.0.7}]}}}`
	for _, c := range []struct {
		flags   string
		filters bool
		want    []string
	}{
		{"", false, []string{"gets []  [] []"}},
		{"", true, []string{"--ipadd 10.0.0.5/24 --ipadd fd00::5/64", "--anti-spoofing no"}},
		{"--ipadd 10.0.0.5/24 --ipadd fd00::5/64", true, []string{"gets [10.0.0.5/24 fd00::5/64] 10.0.0.1 [10.7.0.0/16,via=10.0.0.7] [10.0.0.53]"}},
		{"--ipadd 10.0.0.5/24", false, []string{"gets [10.0.0.5/24] 10.0.0.1 [10.7", "fd00::5/64} it is dropped"}},
		{"--ipadd 10.9.0.5/24", false, []string{"gets [10.9.0.5/24]  [] []", "10.7.0.0/16 via 10.0.0.7} it is dropped"}},
	} {
		from, err := foreign.Parse([]byte("lxc.net.0.type = veth\nlxc.net.0.link = br0\n"))
		if err != nil {
			t.Fatal(err)
		}
		var g foreign.Guest
		var root *fstree.Path
		for _, p := range []*fstree.Path{root.Join("sbin").Join("netplan"), root.Join("etc").Join("netplan").Join("a.yaml")} {
			size := int64(len(netplan))
			if err := g.Add(&fstree.Entry{Path: p, Mode: unix.S_IFREG, Size: size, Data: strings.NewReader(netplan), Extents: []fstree.Extent{{Length: size}}}); err != nil {
				t.Fatal(err)
			}
		}
		m := optionsOf(t, strings.Fields(c.flags)...)
		from.ObserveGuest(&g, m.givenAddresses()...)
		if err := from.Complete(nil, func(_, _ foreign.NIC) (string, error) { return "", nil }); err != nil {
			t.Fatal(err)
		}
		spec := from.Spec
		m.dropGateway(from, &spec.Net)
		if spec, err = m.applied(spec, "web"); err == nil {
			def := cluster.NetworkDef{Name: cluster.DefaultNetwork, Driver: cluster.DriverBridged, AllowSpoofing: !c.filters}
			err = m.fitAddresses(from, &spec, site{networks: []cluster.NetworkStatus{{NetworkDef: def}}})
		}
		got := fmt.Sprintf("gets %v %s %v %v; %v; %v", spec.Net.Addresses, spec.Net.Gateway, spec.Net.Routes, spec.Net.Nameserver, err, from.Notes)
		for _, want := range c.want {
			if !strings.Contains(strings.ReplaceAll(got, " 0} ", "} "), want) {
				t.Errorf("%q, filters: %t: no %q in\n%s", c.flags, c.filters, want, got)
			}
		}
	}
}

func TestUserDataNeedACloudInitThatIsOn(t *testing.T) {
	for files, want := range map[string]string{"": "<nil>", "etc/cloud/cloud-init.disabled=": "turned off"} {
		err := surveyOf(strings.Fields("sbin/init usr/bin/cloud-init " + files)...).checkStart(cluster.Spec{UserData: "#cloud-config"})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", files, err)
		}
	}
}

func TestLeaseThatIsReplaced(t *testing.T) {
	for flags, want := range map[string]string{
		"":                                       "give --ipadd ADDRESS/PREFIX --ipadd fd00::5/64 --gateway ADDRESS,",
		"--ipadd fd00::5/64":                     "has no IPv4 address",
		"--ipadd 10.0.0.5/24":                    "no default route",
		"--ipadd 10.0.0.5/24 --gateway 10.0.0.1": "<nil> []",
	} {
		from, err := foreign.Parse([]byte("arch: amd64\nostype: debian\nrootfs: local:x,size=1G\nnet0: name=eth0,bridge=br0,ip=dhcp,ip6=fd00::5/64\n"))
		if err == nil {
			err = from.Complete(nil, func(_, _ foreign.NIC) (string, error) { return "", nil })
		}
		if err != nil {
			t.Fatal(err)
		}
		m := optionsOf(t, strings.Fields(flags)...)
		spec, err := m.applied(from.Spec, "web")
		if from.Notes = nil; err == nil {
			err = m.fitAddresses(from, &spec, site{networks: []cluster.NetworkStatus{{NetworkDef: cluster.NetworkDef{Name: cluster.DefaultNetwork, Driver: cluster.DriverBridged}}}})
		}
		if got := fmt.Sprint(err, " ", from.Notes); !strings.Contains(got, want) {
			t.Errorf("%q: no %q in %s", flags, want, got)
		}
	}
}
