package importer

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/internal/shell"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// site is the cluster's networks.
type site struct {
	networks []cluster.NetworkStatus
	// unnamed is the network of an interface that matches none: the nodes' bridge if they have one, and else that of new containers.
	unnamed string
}

func (m *Importer) site(ctx context.Context) (s site, err error) {
	s.unnamed = cluster.DefaultNetwork
	if s.networks, err = m.Client.Networks(ctx); err != nil || len(s.networks) < 2 {
		return s, err
	}
	def, err := client.Query(ctx, m.Client, vzpb.ClusterClient.GetDefaultNetwork, &vzpb.GetDefaultNetworkRequest{})
	if err != nil || def.Network == "" {
		return s, err
	}
	for n, err := range m.Client.Nodes(ctx) {
		if err != nil || n.BootID != "" && n.Info.Net.Host.DefaultBridge != cluster.NoBridge && !slices.ContainsFunc(m.Add, cluster.IsAuto) {
			return s, err
		}
	}
	s.unnamed = def.Network
	return s, nil
}

// network returns the one with a name; it is empty if there is none.
func (s site) network(name string) cluster.NetworkDef {
	if i := slices.IndexFunc(s.networks, func(d cluster.NetworkStatus) bool { return d.Name == name }); i >= 0 {
		return s.networks[i].NetworkDef
	}
	return cluster.NetworkDef{}
}

// replaces tells whether the caller gives an interface its addresses.
func (m *Options) replaces(name string) bool {
	if name == cluster.InterfaceName(0) && (len(m.Add) > 0 || slices.Contains(m.Fields, cluster.FieldAddresses)) {
		return true
	}
	return slices.ContainsFunc(m.Netif.Add, func(text string) bool { return strings.HasPrefix(text+",", name+",") }) ||
		name != cluster.InterfaceName(0) && slices.Contains(m.Fields, cluster.FieldInterfaces)
}

// fitAddresses sees to it that each interface of the original has an address that works in its network here, or refuses.
func (m *Options) fitAddresses(c *foreign.Container, spec *cluster.Spec, at site) error {
	all := spec.Net.Clone().All()
	for i := range all {
		f := &all[i]
		original := slices.IndexFunc(c.NICs, func(n foreign.NIC) bool { return n.Name == f.Name })
		if original < 0 {
			continue
		}
		// def is empty for the nodes' bridge, which takes addresses outside its subnets too.
		n, def, joins := c.NICs[original], at.network(f.Network), at.network(cmp.Or(f.Network, cluster.DefaultNetwork))
		claims := m.claims(n, *f)
		if _, mapped := m.Networks[n.Link()]; !mapped && (n.Link() != c.NICs[0].Link() || !m.Given("network") && !m.Given("bridge")) {
			if err := at.refuseElsewhere(n, claims, joins); err != nil {
				return err
			}
		}
		if !m.replaces(f.Name) {
			if len(def.Subnets) == 0 && joins.Name != "" && !joins.AllowSpoofing && (len(f.Addresses) == 0 || f.DHCP()) {
				return refuseUnknown(n, *f, joins)
			}
			if err := fitInterface(c, n, f, def); err != nil {
				return err
			}
		}
		if len(claims) > 0 && joins.Name != "" && (!joins.AllowSpoofing || joins.Driver == cluster.DriverRouted) {
			return cli.Errorf(cli.Usage, "the guest has given %s the address %s by itself, and the network %s passes only those that the cluster knows; give %s, "+
				"or only those of them that it may have. Nothing was changed", f.Name, claims[0], joins.Name, flagsFor(*f))
		}
		if !slices.Equal(f.Addresses, n.Addresses) || len(def.Subnets) > 0 && !def.AllowSpoofing {
			noteOwn(c, n, *f)
		}
		if !m.Given("route") {
			dropRoutes(c, &spec.Net, n, *f)
		}
		noteLostLease(c, n, *f, def, spec.Net)
	}
	spec.Net = spec.Net.WithAll(all)
	return nil
}

// refuseUnknown refuses an interface without a fixed address behind a filter that has no pool to give it one.
func refuseUnknown(n foreign.NIC, f cluster.Interface, joins cluster.NetworkDef) error {
	f.Addresses = slices.Concat(cluster.StaticAddresses(f.Addresses), n.OwnAddresses)
	give := ""
	if !slices.ContainsFunc(f.Addresses, isIPv4) && (len(f.Addresses) == 0 || n.Leases()) {
		if f.Addresses = slices.Insert(f.Addresses, 0, "ADDRESS/PREFIX"); f.Name == cluster.InterfaceName(0) {
			give = " --gateway ADDRESS"
		}
	}
	return cli.Errorf(cli.Usage, "%s gets its address from the guest or a lease, and the network %s passes only those that the cluster knows; "+
		"give %s, or choose a network that was created with --anti-spoofing no. Nothing was changed", f.Name, joins.Name, flagsFor(f)+give)
}

func isIPv4(address string) bool { return cluster.AddrOf(address).Is4() }

// noteLostLease says what an interface lacks whose lease the caller has replaced by addresses.
func noteLostLease(c *foreign.Container, n foreign.NIC, f cluster.Interface, def cluster.NetworkDef, net cluster.Network) {
	isDefault := func(text string) bool {
		return strings.HasPrefix(text, "0.0.0.0/0,") || strings.HasPrefix(text, "default,")
	}
	switch {
	case !n.Leases() || f.DHCP() || len(def.Subnets) > 0 || len(f.Addresses) == 0:
	case !slices.ContainsFunc(f.Addresses, isIPv4):
		c.Note(n.Setting, "%s gets no lease any more, and has no IPv4 address; give it one, or dhcp", f.Name)
	case f.Name == cluster.InterfaceName(0) && !isIPv4(net.Gateway) && !slices.ContainsFunc(net.Routes, isDefault):
		c.Note(n.Setting, "%s gets no lease any more, and so no default route; --gateway gives one", f.Name)
	}
}

// noteOwn lists what becomes of the guest's own settings of an interface that gets other addresses.
func noteOwn(c *foreign.Container, n foreign.NIC, f cluster.Interface) {
	hidden := slices.ContainsFunc(f.Addresses, func(a string) bool { return a != cluster.AddressDHCP })
	for _, s := range n.Own {
		if hidden && slices.Contains(n.Managed, s) {
			c.Note(s, "it is dropped, since the node now configures %s; --ipadd, --route and --nameserver give such settings", f.Name)
		} else {
			c.Note(s, "the guest sets this by itself, for the network that %s was in; check that it is still there, and works", f.Name)
		}
	}
	for _, a := range n.Addresses {
		if n.Claims(a) && !slices.ContainsFunc(f.Addresses, func(b string) bool { return cluster.AddrOf(a) == cluster.AddrOf(b) }) {
			c.Note(foreign.Setting{Parameter: f.Name + " address", Value: a}, "it is dropped after all, since the given addresses replace those of %s", f.Name)
		}
	}
}

// givenAddresses returns those that the caller names, for any interface.
func (m *Options) givenAddresses() []string {
	given := slices.Clone(m.Add)
	for _, own := range m.Spec.Net.Interfaces {
		given = append(given, own.Addresses...)
	}
	for _, text := range m.Netif.Add {
		for option := range strings.SplitSeq(text, ",") {
			if address, ok := strings.CutPrefix(option, "ip="); ok {
				given = append(given, address)
			}
		}
	}
	return given
}

// claims returns the addresses that an interface would get only by the guest's word.
func (m *Options) claims(n foreign.NIC, f cluster.Interface) []string {
	given := m.givenAddresses()
	return slices.DeleteFunc(slices.Clone(f.Addresses), func(a string) bool {
		return !n.Claims(a) || slices.ContainsFunc(given, func(g string) bool { return cluster.AddrOf(g) == cluster.AddrOf(a) })
	})
}

// refuseElsewhere refuses the guest's claim of an address in another network than the one that it joins.
func (s site) refuseElsewhere(n foreign.NIC, claims []string, joins cluster.NetworkDef) error {
	for _, a := range claims {
		for _, d := range s.networks {
			if inSubnet(d.NetworkDef, a) && !inSubnet(joins, a) {
				return cli.Errorf(cli.Usage, "the guest has given %s the address %s of the network %s by itself, but its configuration puts it into %s; "+
					"choose with --bridge-map %s=NETWORK, or give its addresses with --ipadd or --netif. Nothing was changed", n.Name, a, d.Name, joins.Name, n.Link())
			}
		}
	}
	return nil
}

func inSubnet(d cluster.NetworkDef, address string) bool {
	_, ok := d.SubnetOf(cluster.AddrOf(address))
	return ok
}

// flagsFor returns the flags that give an interface its addresses.
func flagsFor(f cluster.Interface) string {
	if f.Name == cluster.InterfaceName(0) {
		return "--ipadd " + strings.Join(f.Addresses, " --ipadd ")
	}
	text := "--netif " + f.Name
	for _, kv := range [][2]string{{"network", f.Network}, {"mac", f.MAC}} {
		if kv[1] != "" {
			text += "," + kv[0] + "=" + kv[1]
		}
	}
	return text + ",ip=" + strings.Join(f.Addresses, ",ip=")
}

func fitInterface(c *foreign.Container, n foreign.NIC, f *cluster.Interface, def cluster.NetworkDef) error {
	fixed := cluster.StaticAddresses(f.Addresses)
	leases := def.AllowSpoofing && def.Driver == cluster.DriverBridged
	if len(def.Subnets) == 0 || leases && len(fixed) == 0 {
		if len(f.Addresses) == 0 {
			c.Note(n.Setting, "it has no address, so it is left to the guest; for the cluster to show and announce one, give it the address or dhcp")
		}
		return nil
	}
	if len(f.Addresses) == 0 { // the network passes only addresses that it knows
		fixed = n.OwnAddresses
	}
	give, join := "--ipadd ", "--network lan"
	if f.Name != cluster.InterfaceName(0) {
		join = "--bridge-map " + shell.Word(n.Link()+"=lan")
		give = "--netif " + f.Name + ",network=" + def.Name + ",ip="
	}
	for _, a := range fixed {
		if !inSubnet(def, a) {
			return cli.Errorf(cli.Usage, "%s has the address %s, which is not in the network %s (%s); give %sauto for an address of that network. "+
				"To keep it, make a bridge to its LAN on the nodes, run 'network create lan --driver bridged --bridge BRIDGE', and give %s. Nothing was changed",
				f.Name, a, def.Name, def.Subnets[0].Prefix, give, join)
		}
	}
	switch {
	case len(f.Addresses) == 0 && len(fixed) > 0:
		return cli.Errorf(cli.Usage, "the guest gives %s the address %s, and the network %s passes only those that the cluster knows; give %s. Nothing was changed",
			f.Name, fixed[0], def.Name, flagsFor(cluster.Interface{Name: f.Name, Network: f.Network, MAC: f.MAC, Addresses: fixed}))
	case leases || len(fixed) > 0 && !f.DHCP():
		return nil
	case len(fixed) > 0:
		f.Addresses = append(fixed, cluster.AddressAuto4)
	default:
		f.Addresses = []string{cluster.AddressAuto}
	}
	c.Note(n.Setting, "the network %s has no DHCP, so %s gets an address from its pool", def.Name, f.Name)
	if def.NAT {
		c.Note(n.Setting, "it is behind NAT; 'network forward add %s PORT NAME' lets the LAN reach a port", def.Name)
	}
	return nil
}

// dropRoutes takes from an interface that has left its subnets the routes that it had there.
func dropRoutes(c *foreign.Container, net *cluster.Network, was foreign.NIC, f cluster.Interface) {
	net.Routes = slices.DeleteFunc(slices.Clone(net.Routes), func(text string) bool {
		r, _ := cluster.ParseRoute(text) // it has been validated
		stays := r.Interface != f.Name || slices.ContainsFunc(was.Addresses, func(old string) bool {
			subnet, _ := netip.ParsePrefix(old) // a bare address contains none
			return cluster.AddrOf(old).Is4() == r.Via.Is4() && slices.ContainsFunc(f.Addresses, func(a string) bool { return a == old || subnet.Contains(cluster.AddrOf(a)) })
		})
		if !stays {
			c.NoteRoute(foreign.Route{To: r.To.String(), Via: r.Via.String()}, "%s has left the subnet of that gateway; --route gives another", f.Name)
		}
		return !stays
	})
}

// dropGateway takes the gateway from a container that is given none of its addresses of that IP version.
func (m *Options) dropGateway(c *foreign.Container, net *cluster.Network) {
	stays := slices.ContainsFunc(m.Add, func(a string) bool {
		return cluster.AddrOf(a).BitLen() == cluster.AddrOf(net.Gateway).BitLen() && slices.Contains(net.Addresses, a)
	})
	if len(m.Add) > 0 && !m.Given("gateway") && net.Gateway != "" && !stays {
		c.Note(foreign.Setting{Parameter: "gateway", Value: net.Gateway}, "with other addresses it gets that of its network, or of --gateway")
		net.Gateway = ""
	}
}
