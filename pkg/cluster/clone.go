package cluster

import (
	"net/netip"
	"slices"
	"strings"
)

// ForClone returns the parameters of a copy that can run beside the original: it has no host name and no MAC address, and for each address
// it asks for one of that family from the network's pool, if there is one. subnets returns those of a network.
func (s Spec) ForClone(subnets func(network string) []Subnet) Spec {
	s.Hostname, s.Net = "", s.Net.WithoutMACs()
	all := s.Net.All()
	for i, f := range all {
		if all[i].Addresses = nil; f.DHCP() {
			all[i].Addresses = []string{AddressDHCP}
		}
		for _, address := range StaticAddresses(f.Addresses) {
			v4 := AddrOf(address).Is4()
			auto := AddressAuto + map[bool]string{true: "4", false: "6"}[v4]
			pool := slices.ContainsFunc(subnets(f.Network), func(s Subnet) bool { return s.Prefix.Addr().Is4() == v4 })
			if pool && !slices.Contains(all[i].Addresses, auto) {
				all[i].Addresses = append(all[i].Addresses, auto)
			}
		}
	}
	s.Net = s.Net.WithAll(all)
	return s
}

// CopiedTo returns the parameters of a copy on a shared storage, or with "" on its node's own disk.
func (s Spec) CopiedTo(storage string) Spec {
	if s.Storage = storage; storage == "" {
		s.HA = s.HA && s.Replica != ""
	} else {
		s = s.WithoutReplica()
	}
	s.Volumes = s.OnStorage(storage).Volumes
	return s
}

// WithoutLostRouters returns the network of a copy without the original's gateway and routes that it has left behind, with their network or
// their subnet. It also returns those, as flags. What the fields given name stays.
func (n Network) WithoutLostRouters(original Network, given []string, subnets func(network string) []Subnet) (_ Network, lost []string) {
	find := func(in Network, name string) Interface {
		all := append(in.All(), Interface{})
		return all[slices.IndexFunc(all, func(f Interface) bool { return f.Name == name || f.Name == "" })]
	}
	left := func(name string, router netip.Addr) bool {
		was, is := find(original, name), find(n, name)
		onLink := func(address string) bool {
			subnet, _ := netip.ParsePrefix(address) // a bare address contains none
			return subnet.Contains(router)
		}
		bare := func(address string) bool { return !strings.Contains(address, "/") } // its subnet is not known yet
		fixed := slices.DeleteFunc(slices.Clone(is.Addresses), func(a string) bool { return AddrOf(a).BitLen() != router.BitLen() })
		if slices.ContainsFunc(fixed, func(a string) bool { return onLink(a) || slices.Contains(was.Addresses, a) }) {
			return false
		}
		moved := is.Name == "" || is.Network != was.Network || name == InterfaceName(0) && n.Bridge != original.Bridge
		return (moved || len(fixed) > 0 && !slices.ContainsFunc(fixed, bare) && slices.ContainsFunc(was.Addresses, onLink)) &&
			!slices.ContainsFunc(subnets(is.Network), func(s Subnet) bool { return s.Prefix.Contains(router) })
	}
	if n.Gateway != "" && !slices.Contains(given, FieldGateway) && left(InterfaceName(0), AddrOf(n.Gateway)) {
		lost, n.Gateway = []string{"--gateway " + n.Gateway}, ""
	}
	if !slices.Contains(given, FieldRoutes) {
		all := n.Routes
		n.Routes = nil
		for _, text := range all {
			if r, err := ParseRoute(text); err == nil && left(r.Interface, r.Via) {
				lost = append(lost, "--route "+text)
			} else {
				n.Routes = append(n.Routes, text)
			}
		}
	}
	return n, lost
}
