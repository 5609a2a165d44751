package cluster

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"testing"
)

func TestResolvers(t *testing.T) {
	find := func(name string) NetworkDef {
		subnet := func(format string) Subnet {
			p := netip.MustParsePrefix(fmt.Sprintf(format, name[1:]))
			return Subnet{Prefix: p, Gateway: p.Addr().Next()}
		}
		if name == "" {
			return NetworkDef{}
		}
		return NetworkDef{Name: name, DNS: new(name != "n9"), Subnets: []Subnet{subnet("fd0%s::/64"), subnet("10.%s.0.0/24")}}
	}
	in := func(n int) Interface {
		return Interface{Network: fmt.Sprint("n", n), Addresses: []string{fmt.Sprintf("10.%d.0.5/24", n)}}
	}
	for want, n := range map[string]Network{
		"[{10.1.0.1 n1.internal}]": {Name: "n1", Addresses: []string{"fd01::5/64", "10.1.0.5/24"}},
		"[{fd01::1 n1.internal}]":  {Name: "n1", Addresses: []string{"fd01::5/64"}},
		"[{10.2.0.1 n2.internal}]": {Name: "n1", Interfaces: []Interface{in(9), in(2), in(2)}},
		"[{10.1.0.1 n1.internal} {10.2.0.1 n2.internal} {10.3.0.1 n3.internal}]": {Interfaces: []Interface{in(1), in(2), in(3), in(4)}},
	} {
		if got := fmt.Sprint(n.Resolvers(find)); got != want {
			t.Errorf("%+v: %s, want %s", n, got, want)
		}
		own, leased := n, n
		own.Nameserver, leased.Addresses = []string{"192.0.2.1"}, []string{AddressDHCP}
		if own.Resolvers(find) != nil || leased.Resolvers(find) != nil {
			t.Errorf("%+v: they take the place of its own, or of a lease's", n)
		}
	}
}

// Older agents confirm their rules with a sum that the masters compute too.
func TestRulesAsReleased(t *testing.T) {
	n := NodeNetwork{NATAddresses: []netip.Addr{AddrOf("192.0.2.50")}, AllowInbound: new(true),
		Routes: []ForwardRoute{{Protocol: "tcp", Listen: netip.MustParseAddrPort("192.0.2.50:80"), Target: netip.MustParseAddrPort("10.0.0.2:81")}}}
	sum := sha256.Sum256([]byte("[192.0.2.50] [{tcp 192.0.2.50:80 10.0.0.2:81}]"))
	seen := map[string]bool{n.Rules(): true}
	if !seen[hex.EncodeToString(sum[:8])] {
		t.Error("the sum has changed")
	}
	for i, change := range []func(){func() { n.Routes[0].LastPort = 90 }, func() { n.DNS = new(true) }, func() { n.AllowInbound = new(false) }} {
		if change(); seen[n.Rules()] {
			t.Errorf("change %d does not show", i)
		}
		seen[n.Rules()] = true
	}
}

func FuzzParsePorts(f *testing.F) {
	for _, seed := range []string{"80", "8000-8009", "9-9", "9-1", "-1", "1-", "+1", "1-2-3", "0-70000", "99999999999999999999"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		first, last, err := ParsePorts(text)
		forward := Forward{Protocol: "tcp", Port: first, LastPort: last, TargetPort: 1}
		if err != nil || forward.Validate() != nil {
			return
		}
		if a, b, err := ParsePorts(forward.Ports()); a != first || b != last || err != nil || first < 1 || forward.Last() < first || forward.Last() > 65535 {
			t.Errorf("%q is %d to %d, and then %d to %d, %v", text, first, last, a, b, err)
		}
	})
}
