package cluster

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

const maxRoutes = 64

// Route is one of [Network.Routes]. Since [Format6].
type Route struct {
	To        netip.Prefix
	Via       netip.Addr // on the link
	Interface string
}

// ParseRoute reads PREFIX,via=ADDR[,dev=ethN]. PREFIX may be an address, or default.
func ParseRoute(text string) (r Route, _ error) {
	invalid := func(why string) (Route, error) {
		return Route{}, &InvalidError{"route", text, why, "for example 192.168.50.0/24,via=10.0.0.7,dev=eth1"}
	}
	parts := strings.Split(text, ",")
	for _, option := range parts[1:] {
		var valid bool
		switch key, value, _ := strings.Cut(option, "="); {
		case key == "via" && !r.Via.IsValid():
			r.Via, _ = netip.ParseAddr(value) // what cannot be read is not valid
			valid = r.Via.Zone() == "" && !r.Via.Is4In6() && (r.Via.IsGlobalUnicast() || r.Via.IsLinkLocalUnicast())
		case key == "dev" && r.Interface == "":
			_, valid = InterfaceNumber(value)
			r.Interface = value
		}
		if !valid {
			return invalid(strconv.Quote(clip(option)) + " is not via=ADDR or dev=ethN")
		}
	}
	if r.Interface = cmp.Or(r.Interface, InterfaceName(0)); !r.Via.IsValid() {
		return invalid("it has no gateway")
	}
	if parts[0] == "default" {
		r.To, _ = r.Via.Prefix(0) // every address has one
	} else if host, err := netip.ParseAddr(parts[0]); err == nil && host.Zone() == "" {
		r.To = netip.PrefixFrom(host, host.BitLen())
	} else if r.To, err = netip.ParsePrefix(parts[0]); err != nil || r.To != r.To.Masked() {
		return invalid("its destination is not a subnet, an address or default")
	}
	if r.To.Addr().Is4() != r.Via.Is4() || r.To.Addr().Is4In6() {
		return invalid("its destination and its gateway are of different IP versions")
	}
	return r, nil
}

// String is the inverse of [ParseRoute].
func (r Route) String() string {
	text := fmt.Sprintf("%s,via=%s", r.To, r.Via)
	if r.Interface != InterfaceName(0) {
		text += ",dev=" + r.Interface
	}
	return text
}

// RoutesInForce returns the routes whose interface has a fixed address of their IP version. So a copy without addresses has none.
func (n Network) RoutesInForce() (all []Route) {
	for _, text := range n.Routes {
		r, err := ParseRoute(text)
		usable := func(f Interface) bool {
			return f.Name == r.Interface && slices.ContainsFunc(f.Addresses, func(a string) bool { return AddrOf(a).BitLen() == r.Via.BitLen() })
		}
		if err == nil && slices.ContainsFunc(n.All(), usable) {
			all = append(all, r)
		}
	}
	return all
}

func checkRoutes(p Param, s *Spec) error {
	if len(s.Net.Routes) > maxRoutes {
		return &InvalidError{p.Flag, strconv.Itoa(len(s.Net.Routes)), fmt.Sprintf("more than %d", maxRoutes), "give fewer"}
	}
	taken := map[netip.Prefix]bool{}
	if gateway, err := netip.ParseAddr(s.Net.Gateway); err == nil {
		anywhere, _ := gateway.Unmap().WithZone("").Prefix(0) // every address has one
		taken[anywhere] = true
	}
	for _, text := range s.Net.Routes {
		r, err := ParseRoute(text)
		if err != nil {
			return err
		}
		if taken[r.To] {
			return &InvalidError{p.Flag, text, "another route, or --gateway, leads to " + r.To.String(), "give one of them"}
		}
		if taken[r.To] = true; slices.ContainsFunc(s.Net.All(), func(f Interface) bool { return f.answersTo(r.Via) }) {
			return &InvalidError{p.Flag, text, "its gateway is an address of the container itself, or its broadcast address", "name a router, or have a script of the guest add the route"}
		}
	}
	return nil
}

func (f Interface) answersTo(addr netip.Addr) bool {
	return slices.ContainsFunc(f.Addresses, func(a string) bool {
		subnet, _ := netip.ParsePrefix(a) // a bare address contains none
		return AddrOf(a) == addr || addr.Is4() && subnet.Bits() < 31 && subnet.Contains(addr) && !subnet.Contains(addr.Next())
	})
}
