package cluster

import (
	"net/netip"
	"strings"
)

// Subnet is a range of addresses of a network.
type Subnet struct {
	Prefix  netip.Prefix `json:"prefix"`
	Gateway netip.Addr   `json:"gateway,omitzero"`
	// First and Last bound the pool that `--ipadd auto` takes from; zero: the whole subnet.
	First netip.Addr `json:"first,omitzero"`
	Last  netip.Addr `json:"last,omitzero"`
}

// Hosts returns the first and the last address that a host can have.
func (s Subnet) Hosts() (first, last netip.Addr) {
	first, last = s.Prefix.Addr(), lastAddr(s.Prefix)
	if first.BitLen()-s.Prefix.Bits() < 2 { // RFC 3021, RFC 6164
		return first, last
	}
	if first.Is4() {
		last = last.Prev()
	}
	return first.Next(), last
}

// Pool returns the first and the last address that may be given out automatically. The gateway may be among them.
func (s Subnet) Pool() (first, last netip.Addr) {
	if s.First.IsValid() {
		return s.First, s.Last
	}
	return s.Hosts()
}

func lastAddr(p netip.Prefix) netip.Addr {
	b := p.Addr().AsSlice()
	for bit := p.Bits(); bit < len(b)*8; bit++ {
		b[bit/8] |= 0x80 >> (bit % 8)
	}
	a, _ := netip.AddrFromSlice(b)
	return a
}

// IsBroadcast tells whether p's address is the broadcast address of its subnet, or that of every link.
func IsBroadcast(p netip.Prefix) bool {
	return p.Addr().Is4() && (p.Bits() < 31 && p.Addr() == lastAddr(p) || p.Addr() == netip.AddrFrom4([4]byte{255, 255, 255, 255}))
}

func (s Subnet) validate() error {
	p, a := s.Prefix, s.Prefix.Addr()
	if !p.IsValid() || p.Bits() < 8 || !a.IsGlobalUnicast() || a.Is4In6() {
		return &InvalidError{"subnet", p.String(), "not a subnet of unicast addresses", "for example 10.50.0.0/24 or fd00:50::/64"}
	}
	if p != p.Masked() {
		return &InvalidError{"subnet", p.String(), "that is an address in a subnet", "use " + p.Masked().String()}
	}
	first, last := s.Hosts()
	usable := func(a netip.Addr) bool { return p.Contains(a) && !a.Less(first) && !last.Less(a) }
	if g := s.Gateway; g.IsValid() && !usable(g) {
		return &InvalidError{"gateway", g.String(), "not a host address of " + p.String(), "for example " + first.String()}
	}
	if (s.First.IsValid() || s.Last.IsValid()) && (!usable(s.First) || !usable(s.Last) || s.Last.Less(s.First)) {
		return &InvalidError{"range", s.First.String() + "-" + s.Last.String(), "not an ascending range of host addresses of " + p.String(),
			"stay within " + first.String() + "-" + last.String()}
	}
	return nil
}

// The values of an address that ask for a free one from the network's pool.
const (
	AddressAuto  = "auto"  // one of each family that the network has
	AddressAuto4 = "auto4" // an IPv4 address
	AddressAuto6 = "auto6" // an IPv6 address
)

// IsAuto tells whether an address is still to be taken from a pool.
func IsAuto(address string) bool {
	return address == AddressAuto || address == AddressAuto4 || address == AddressAuto6
}

// ParseAddress reads an address as an operator may give it, and returns its standard form. The leader replaces [AddressAuto] and adds a
// missing prefix length before it stores a spec.
func ParseAddress(s string) (string, error) {
	if IsAuto(s) || s == AddressDHCP {
		return s, nil
	}
	ip, err := netip.ParseAddr(s)
	text := ip.String()
	if strings.Contains(s, "/") {
		var p netip.Prefix
		p, err = netip.ParsePrefix(WithPrefixLength(s))
		ip, text = p.Addr(), p.String()
	}
	if _, mask, _ := strings.Cut(WithPrefixLength(s), "/"); strings.Contains(mask, ".") {
		return "", &InvalidError{"ipadd", s, "not a netmask after the slash", "for example 10.0.0.5/255.255.255.0 or 10.0.0.5/24"}
	}
	if err != nil || ip.Zone() != "" {
		return "", &InvalidError{"ipadd", s, "not an address", "for example 10.0.0.5/24, 10.0.0.5, auto or dhcp"}
	}
	if ip.IsUnspecified() || ip.IsMulticast() || ip.IsLoopback() || ip.Is4In6() {
		return "", &InvalidError{"ipadd", s, "not an address that a host can have on a network", "for example 10.0.0.5/24"}
	}
	return text, nil
}

// AddrOf returns an address without its prefix length; the zero value if it is none.
func AddrOf(address string) netip.Addr {
	ip, _, _ := strings.Cut(address, "/")
	a, _ := netip.ParseAddr(ip)
	return a
}
