package container

import (
	"cmp"
	"net"
	"net/netip"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/kind"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

const addressForms = "Each is an address with or without its prefix length, `auto`, `auto4`, `auto6` or `dhcp`."

var networking = []param{
	named("network", cluster.FieldNetwork, cluster.DefaultNetwork, "The network of eth0; `default` is the nodes' bridge.", func(s *spec) *string { return &s.Net.Name }).is(kind.Chosen),
	text("bridge", cluster.FieldBridge, "A bridge of the node for eth0, instead of a network.", func(s *spec) *string { return &s.Net.Bridge }),
	texts("addresses", kind.List, cluster.FieldAddresses, "The addresses of eth0. "+addressForms+" Left out, it gets `auto` when it joins a network with a subnet.",
		func(s *spec) *[]string { return &s.Net.Addresses }, cluster.ParseAddress).is(kind.Chosen).sameIf(sameAddresses),
	blank("mac", "net.mac", "The MAC address of eth0.", func(s *spec) *string { return &s.Net.MAC }, parseMAC, asIs).is(kind.Chosen).fixed(),
	blank("gateway", cluster.FieldGateway, "The default gateway, if not that of the network or node.", func(s *spec) *string { return &s.Net.Gateway }, parseIP, asIs),
	texts("nameservers", kind.List, cluster.FieldNameserver, "Name servers, if not the node's.", func(s *spec) *[]string { return &s.Net.Nameserver }, parseIP),
	texts("search_domains", kind.List, cluster.FieldSearch, "DNS search domains.", func(s *spec) *[]string { return &s.Net.Search }, nil),
	blank("rate", cluster.FieldRate, "The limit of each interface in each direction, as `100mbit`.", func(s *spec) *uint64 { return &s.Net.Rate }, cluster.ParseRate, cluster.FormatRate),
	define("interfaces", kind.ObjectMap, cluster.FieldInterfaces, "Further interfaces, by name: `eth1` to `eth7`.", interfaces, setInterfaces).sameIf(sameInterfaces).of(
		kind.Attribute{Name: "network", Type: kind.String, Mode: kind.Required, Doc: "Its network, or `default`."},
		kind.Attribute{Name: "addresses", Type: kind.List, Doc: "Its addresses, written as those of eth0. Left out, it has none."},
		kind.Attribute{Name: "mac", Type: kind.String, Mode: kind.Chosen, Doc: "Its MAC address."},
	),
}

func asIs(v string) string { return v }

func parseIP(v string) (string, error) {
	ip, err := netip.ParseAddr(v)
	if err != nil {
		return "", &cluster.InvalidError{What: "address", Got: v, Why: "not an IP address", Do: "for example 10.0.0.1"}
	}
	return ip.String(), nil
}

func parseMAC(v string) (string, error) {
	mac, err := net.ParseMAC(v)
	return mac.String(), err
}

func interfaces(s *spec) any {
	all := object.Object{}
	for _, f := range s.Net.Interfaces {
		all[f.Name] = object.Object{"network": cmp.Or(f.Network, cluster.DefaultNetwork), "addresses": object.List(f.Addresses), "mac": f.MAC}
	}
	return all
}

func setInterfaces(s *spec, v any) (err error) {
	all, old := object.As[object.Object](v), s.Net
	s.Net.Interfaces = nil
	for _, name := range all.Keys() {
		o := object.As[object.Object](all[name])
		f := cluster.Interface{Name: name, Network: without(o.Text("network"), cluster.DefaultNetwork), MAC: interfaceOf(old, name).MAC}
		if f.Addresses, err = parseAll(o["addresses"], cluster.ParseAddress); err == nil && o.Text("mac") != "" {
			f.MAC, err = parseMAC(o.Text("mac"))
		}
		if err != nil {
			return err
		}
		s.Net.Interfaces = append(s.Net.Interfaces, f)
	}
	return nil
}

func interfaceOf(n cluster.Network, name string) cluster.Interface {
	for _, f := range n.All() {
		if f.Name == name {
			return f
		}
	}
	return cluster.Interface{}
}

func sameInterfaces(want, have object.Object) bool {
	var w, h spec
	return setInterfaces(&w, want["interfaces"]) == nil && setInterfaces(&h, have["interfaces"]) == nil &&
		slices.EqualFunc(w.Net.Interfaces, h.Net.Interfaces, func(w, h cluster.Interface) bool {
			return w.Name == h.Name && w.Network == h.Network && cmp.Or(w.MAC, h.MAC) == h.MAC && fulfilled(w.Addresses, h.Addresses)
		})
}

func sameAddresses(want, have object.Object) bool {
	w, err := parseAll(want["addresses"], cluster.ParseAddress)
	stays := (want["network"] == nil || !want.Differs(have, "network")) && !want.Differs(have, "bridge")
	return err == nil && stays && fulfilled(w, object.Strings(have["addresses"]))
}
