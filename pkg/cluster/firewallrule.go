package cluster

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// The protocols of a [FirewallRule] that have a name. Any other is a number.
const (
	ProtocolTCP  = "tcp"
	ProtocolUDP  = "udp"
	ProtocolICMP = "icmp" // that of either IP version
	ProtocolAny  = "any"
	ProtocolNone = "none" // the rule allows nothing, and only closes its direction
)

// Bounds of one rule.
const (
	MaxRulePorts = 16 // ports and ranges
	maxRuleText  = 512
)

// FirewallRule allows new connections in one direction.
type FirewallRule struct {
	Out      bool // the container opens them
	Protocol string
	Ports    []PortSpan // of the destination, sorted; none: all
	// The other end is in Subnet, or a member of Group. With neither it is anywhere.
	Subnet netip.Prefix
	Group  string
}

// PortSpan is the ports from First to Last.
type PortSpan struct{ First, Last uint16 }

// String returns PORT or FIRST-LAST.
func (p PortSpan) String() string {
	if p.First == p.Last {
		return strconv.Itoa(int(p.First))
	}
	return fmt.Sprintf("%d-%d", p.First, p.Last)
}

// ParseFirewallRule reads "in PROTOCOL [PORTS] [from PEER]" or "out PROTOCOL [PORTS] [to PEER]". The error is an [InvalidError].
func ParseFirewallRule(text string) (r FirewallRule, _ error) {
	refuse := func(why string) (FirewallRule, error) {
		return FirewallRule{}, &InvalidError{"rule", clip(text), why, "write for example 'in tcp 80,443', 'in tcp 5432 from GROUP' or 'out udp 53 to 10.0.0.0/24'"}
	}
	if len(text) > maxRuleText {
		return refuse(fmt.Sprintf("longer than %d bytes", maxRuleText))
	}
	words := strings.Fields(text)
	if len(words) < 2 || !strings.EqualFold(words[0], "in") && !strings.EqualFold(words[0], "out") {
		return refuse("it must begin with in or out, and a protocol")
	}
	r.Out, r.Protocol, words = strings.EqualFold(words[0], "out"), protocolName(words[1]), words[2:]
	if r.Protocol == "" {
		return refuse("the protocol must be tcp, udp, icmp, any, none or a protocol's number")
	}
	peerAt := slices.IndexFunc(words, func(w string) bool { return strings.EqualFold(w, "from") || strings.EqualFold(w, "to") })
	ports, why := words, ""
	switch {
	case r.Protocol == ProtocolNone && len(words) > 0:
		why = "nothing can follow none"
	case peerAt < 0:
	case !strings.EqualFold(words[peerAt], r.preposition()):
		why = "a rule names the other end: 'in ... from', and 'out ... to'"
	case peerAt != len(words)-2:
		why = "one subnet or group must follow " + r.preposition()
	default:
		ports, why = words[:peerAt], r.setPeer(words[peerAt+1])
	}
	if why == "" && len(ports) > 0 {
		why = r.setPorts(strings.Join(ports, " "))
	}
	if why != "" {
		return refuse(why)
	}
	return r, nil
}

// protocolName returns the standard form; empty if it is none.
func protocolName(word string) string {
	if word = strings.ToLower(word); slices.Contains([]string{ProtocolTCP, ProtocolUDP, ProtocolICMP, ProtocolAny, ProtocolNone}, word) {
		return word
	}
	n, err := strconv.ParseUint(word, 10, 8)
	if err != nil || slices.Contains([]uint64{0, 43, 44, 60}, n) { // extension headers of IPv6
		return ""
	}
	return cmp.Or(map[uint64]string{1: ProtocolICMP, 6: ProtocolTCP, 17: ProtocolUDP, 58: ProtocolICMP}[n], strconv.FormatUint(n, 10))
}

func (r FirewallRule) preposition() string {
	if r.Out {
		return "to"
	}
	return "from"
}

func (r *FirewallRule) setPeer(word string) (why string) {
	if strings.EqualFold(word, "any") {
		return ""
	}
	if ValidateGroupName(word) == nil {
		r.Group = word
		return ""
	}
	subnet, err := netip.ParsePrefix(WithPrefixLength(word))
	if ip, notBare := netip.ParseAddr(word); notBare == nil && ip.Zone() == "" {
		subnet, err = netip.PrefixFrom(ip, ip.BitLen()), nil
	}
	switch {
	case err != nil || subnet.Addr().Is4In6():
		return strconv.Quote(clip(word)) + " is not an address, a subnet or a group's name"
	case subnet != subnet.Masked():
		return fmt.Sprintf("%s could mean the address %s or the subnet %s", word, subnet.Addr(), subnet.Masked())
	}
	r.Subnet = subnet
	return ""
}

func (r *FirewallRule) setPorts(list string) (why string) {
	for part := range strings.SplitSeq(list, ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, err1 := strconv.ParseUint(strings.TrimSpace(from), 10, 16)
		last, err2 := strconv.ParseUint(strings.TrimSpace(to), 10, 16)
		if err1 != nil || err2 != nil || first == 0 || last < first {
			return strconv.Quote(clip(strings.TrimSpace(part))) + " is not a port from 1 to 65535, or a range such as 8000-8100"
		}
		r.Ports = append(r.Ports, PortSpan{uint16(first), uint16(last)})
	}
	slices.SortFunc(r.Ports, func(a, b PortSpan) int { return cmp.Or(cmp.Compare(a.First, b.First), cmp.Compare(a.Last, b.Last)) })
	switch r.Ports = slices.Compact(r.Ports); {
	case r.Protocol != ProtocolTCP && r.Protocol != ProtocolUDP:
		return "only tcp and udp have ports"
	case len(r.Ports) > MaxRulePorts:
		return fmt.Sprintf("it has more than %d ports and ranges", MaxRulePorts)
	}
	return ""
}

// String is the inverse of [ParseFirewallRule], and the form in which a rule is stored.
func (r FirewallRule) String() string {
	text := "in " + r.Protocol
	if r.Out {
		text = "out " + r.Protocol
	}
	separator := " "
	for _, p := range r.Ports {
		text, separator = text+separator+p.String(), ","
	}
	peer := r.Group
	if r.Subnet.IsSingleIP() {
		peer = r.Subnet.Addr().String()
	} else if r.Subnet.IsValid() {
		peer = r.Subnet.String()
	}
	if peer != "" {
		text += " " + r.preposition() + " " + peer
	}
	return text
}
