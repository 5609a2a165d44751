package cluster

import (
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// WithPrefixLength rewrites 10.0.0.5/255.255.255.0 as 10.0.0.5/24. Any other text stays as it is.
func WithPrefixLength(address string) string {
	ip, dotted, _ := strings.Cut(address, "/")
	mask, err := netip.ParseAddr(dotted)
	if err != nil || !mask.Is4() || !AddrOf(ip).Is4() {
		return address
	}
	ones, bits := net.IPMask(mask.AsSlice()).Size()
	if bits == 0 {
		return address
	}
	return ip + "/" + strconv.Itoa(ones)
}

func withPrefixLengths(addresses []string) (out []string) {
	for _, a := range addresses {
		out = append(out, WithPrefixLength(a))
	}
	return out
}

// WithPrefixLengths applies [WithPrefixLength] to the addresses of all interfaces.
func (n Network) WithPrefixLengths() Network {
	n = n.Clone()
	n.Addresses = withPrefixLengths(n.Addresses)
	for i := range n.Interfaces {
		n.Interfaces[i].Addresses = withPrefixLengths(n.Interfaces[i].Addresses)
	}
	return n
}
