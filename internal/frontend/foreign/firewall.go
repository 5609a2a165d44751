package foreign

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// FirewallFiles are those of Proxmox's /etc/pve/firewall. Each is nil if it was not given.
type FirewallFiles struct{ Guest, Cluster []byte }

var (
	anyIPv4, anyIPv6 = netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")
	allPorts         = cluster.PortSpan{First: 1, Last: 65535}
	errTooManyRules  = fmt.Errorf("a security group has at most %d rules", cluster.MaxGroupRules)
	mayDropRE        = regexp.MustCompile(`(?i)^(group |\S+ \S*(drop|reject))`)
	firewallActionRE = regexp.MustCompile(`^(?:(accept|drop|reject)|(\S+)\((accept|drop|reject)\))$`)
)

// traffic is some of what goes in one direction.
type traffic struct {
	out      bool
	protocol string
	ports    cluster.PortSpan
	peers    netip.Prefix
}

// without returns what is left of t. whole is false if that omits the protocols that have no name here.
func (t traffic) without(o traffic) (rest []traffic, whole bool) {
	meets := t.protocol == o.protocol || t.protocol == cluster.ProtocolAny || o.protocol == cluster.ProtocolAny
	if t.out != o.out || !meets || !t.peers.Overlaps(o.peers) || t.ports.Last < o.ports.First || o.ports.Last < t.ports.First {
		return []traffic{t}, true
	}
	for t.peers.Bits() < o.peers.Bits() { // the half that o is not in stays
		bit, other := t.peers.Bits(), t
		flipped := o.peers.Addr().AsSlice()
		flipped[bit/8] ^= 0x80 >> (bit % 8)
		ip, _ := netip.AddrFromSlice(flipped)
		other.peers, t.peers = netip.PrefixFrom(ip, bit+1).Masked(), netip.PrefixFrom(o.peers.Addr(), bit+1).Masked()
		rest = append(rest, other)
	}
	if t.protocol != o.protocol && o.protocol != cluster.ProtocolAny {
		for _, t.protocol = range []string{cluster.ProtocolTCP, cluster.ProtocolUDP, cluster.ProtocolICMP} {
			more, _ := t.without(o)
			rest = append(rest, more...)
		}
		return rest, false
	}
	if t.ports.First < o.ports.First {
		rest = append(rest, traffic{t.out, t.protocol, cluster.PortSpan{First: t.ports.First, Last: o.ports.First - 1}, t.peers})
	}
	if t.ports.Last > o.ports.Last {
		rest = append(rest, traffic{t.out, t.protocol, cluster.PortSpan{First: o.ports.Last + 1, Last: t.ports.Last}, t.peers})
	}
	return rest, true
}

// firewall turns Proxmox's rules, of which the first match decides, into rules that only allow.
type firewall struct {
	c                *Container
	names            firewallNames
	allowed, dropped []traffic
	lax              bool // a line that may drop something has no effect
	overflow         bool
}

// TranslateFirewall returns the rules of a security group that does what Proxmox's firewall did, and notes each line that it cannot carry.
// on is false if the container had no firewall.
func (c *Container) TranslateFirewall(files FirewallFiles) (rules []string, on bool, err error) {
	f := firewall{c: c}
	if f.names.guest, err = parseFirewallFile(files.Guest); err != nil {
		return nil, false, fmt.Errorf("its firewall rules: %w", err)
	}
	if f.names.cluster, err = parseFirewallFile(files.Cluster); err != nil {
		return nil, false, fmt.Errorf("the firewall rules of its cluster: %w", err)
	}
	c.Notes = slices.DeleteFunc(c.Notes, func(n Note) bool {
		return strings.HasPrefix(n.Parameter, "net") && strings.HasSuffix(n.Parameter, " firewall")
	})
	own := f.names.guest
	off := own.option("enable") != "1" || files.Cluster != nil && strings.Trim(f.names.cluster.option("enable"), "0") == ""
	if off || !slices.ContainsFunc(c.NICs, func(n NIC) bool { return n.filtered }) {
		if len(own["rules"]) > 0 {
			c.Note(Setting{Parameter: "firewall", Value: "off"}, "its rules were not in force there, and are not imported")
		}
		return nil, false, nil
	}
	for _, n := range c.NICs {
		if !n.filtered {
			c.Note(Setting{Parameter: n.Parameter + " firewall", Value: "0"}, "a security group is for all interfaces, so this one gets the rules too")
		}
	}
	for _, name := range []string{"ipfilter", "ips", "layer2_protocols"} {
		if v := own.option(name); v != "" && v != "0" {
			c.Note(Setting{Parameter: "firewall " + name, Value: v}, "a security group has no such option; networks have anti-spoofing")
		}
	}
	for _, n := range c.NICs {
		if _, has := own["ipset ipfilter-"+n.Parameter]; has {
			c.Note(Setting{Parameter: "firewall IP set", Value: "ipfilter-" + n.Parameter}, "a security group does not check the sender's address; networks have anti-spoofing")
		}
	}
	if _, has := f.names.cluster["ipset blacklist"]; has { // it needs no rule there
		f.apply([]string{"IN DROP -source +dc/blacklist"}, false)
	}
	if own.option("dhcp") != "0" && slices.ContainsFunc(c.NICs, func(n NIC) bool { return len(n.Addresses) == 0 }) { // the guest may run a client
		f.allowed = []traffic{{false, cluster.ProtocolUDP, cluster.PortSpan{First: 68, Last: 68}, anyIPv4}, {true, cluster.ProtocolUDP, cluster.PortSpan{First: 67, Last: 67}, anyIPv4}}
	}
	f.apply(own["rules"], false)
	for _, policy := range [][2]string{{"IN", cmp.Or(own.option("policy_in"), "drop")}, {"OUT", cmp.Or(own.option("policy_out"), "accept")}} {
		if policy[1] == "accept" {
			f.apply([]string{policy[0] + " ACCEPT"}, false)
		}
	}
	if f.overflow {
		return nil, false, fmt.Errorf("its firewall rules are too many: %w, and each address that is dropped splits the later ones", errTooManyRules)
	}
	if f.lax {
		c.Note(Setting{Parameter: "firewall", Value: "on"}, "IT MAY BE MORE OPEN HERE: a line above that drops, or may, has no effect")
	}
	return f.rules(), true, nil
}

// apply takes the lines of [RULES], or those of a group.
func (f *firewall) apply(lines []string, inGroup bool) {
	for _, line := range lines {
		if err := f.line(line, inGroup); errors.Is(err, errTooManyRules) {
			f.overflow = true
		} else if err != nil {
			f.lax = f.lax || mayDropRE.MatchString(line)
			f.c.Note(Setting{Parameter: "firewall rule", Value: line}, "it has no effect here: %v", err)
		}
	}
}

func (f *firewall) line(line string, inGroup bool) error {
	words := strings.Fields(line)
	if line[0] == '|' || f.overflow { // turned off
		return nil
	}
	if len(f.allowed)+len(f.dropped)+len(f.c.Notes) > maxSettings {
		return errTooManyRules
	}
	if len(words)%2 != 0 {
		return errors.New("it is not TYPE ACTION, and options with their values")
	}
	options := map[string]string{}
	for pair := range slices.Chunk(words[2:], 2) {
		name := strings.Replace(strings.TrimLeft(pair[0], "-"), "proto", "p", 1)
		if options[name] = pair[1]; !slices.Contains([]string{"i", "p", "dport", "source", "dest", "log", "icmp-type"}, name) {
			return fmt.Errorf("a security group has nothing like %.20s", pair[0])
		}
	}
	if i := options["i"]; i != "" && slices.ContainsFunc(f.c.NICs, func(n NIC) bool { return n.Parameter != i }) {
		return errors.New("a rule is for all interfaces")
	}
	kind, what := strings.ToLower(words[0]), strings.ToLower(words[1])
	if group, known := f.names.cluster["group "+what]; kind == "group" && known && !inGroup {
		outer := f.names
		f.names.guest = nil
		f.apply(group, true)
		f.names = outer
		return nil
	} else if kind == "group" {
		return fmt.Errorf("the group %w", errClusterFile)
	}
	action := firewallActionRE.FindStringSubmatch(what)
	if kind != "in" && kind != "out" || action == nil {
		return errors.New("it is no rule for IN or OUT that accepts, drops or rejects")
	}
	all, rough, err := f.trafficOf(kind == "out", action[2], options)
	if err != nil {
		return err
	}
	if action[1]+action[3] != "accept" {
		f.dropped = append(f.dropped, all...)
	} else if err := f.allow(all, &rough); err != nil {
		return err
	}
	if rough != "" {
		f.c.Note(Setting{Parameter: "firewall rule", Value: line}, "%s", rough)
	}
	return nil
}

func (f *firewall) allow(all []traffic, rough *string) error {
	for _, o := range f.dropped {
		var rest []traffic
		for _, t := range all {
			more, whole := t.without(o)
			if rest = append(rest, more...); !whole {
				*rough = "beside an earlier rule that drops, it allows only TCP, UDP and ICMP"
			}
		}
		if all = rest; len(all) > 4*cluster.MaxGroupRules {
			return errTooManyRules
		}
	}
	if f.allowed = append(f.allowed, all...); len(f.rules()) > cluster.MaxGroupRules {
		return errTooManyRules
	}
	return nil
}

// trafficOf returns what a rule matches. rough says how that differs from the original.
func (f *firewall) trafficOf(out bool, macro string, options map[string]string) (all []traffic, rough string, _ error) {
	near, far := options["dest"], options["source"]
	if out {
		near, far = far, near
	}
	peers, err := f.names.subnets(far)
	var wider string
	if err == nil && near != "" {
		peers, err = f.reaching(near, peers)
		wider = "it is for all of the container's addresses here, also for those that the guest or --ipadd adds"
	}
	if err != nil {
		return nil, "", err
	}
	services := []string{cmp.Or(options["p"], cluster.ProtocolAny) + "/" + options["dport"] + options["icmp-type"]}
	if text, known := firewallMacros[macro]; macro != "" && (!known || options["p"]+options["dport"] != "") {
		return nil, "", errors.New("that macro, or its change, is not known here; give its ports")
	} else if known {
		services = strings.Fields(text)
	}
	for _, service := range services {
		protocol, list, _ := strings.Cut(strings.ToLower(service), "/")
		only := map[string]netip.Prefix{"icmp": anyIPv4, "1": anyIPv4, "icmpv6": anyIPv6, "ipv6-icmp": anyIPv6, "58": anyIPv6}[protocol]
		if only.IsValid() && list != "" && list != "any" {
			rough = strings.TrimSuffix("it is for all types of ICMP here; "+wider, "; ")
		}
		if only.IsValid() {
			protocol, list = cluster.ProtocolICMP, ""
		}
		r, err := cluster.ParseFirewallRule("in " + cmp.Or(map[string]string{"gre": "47", "esp": "50", "ah": "51", "ospf": "89", "vrrp": "112", "sctp": "132"}[protocol], protocol))
		if err != nil || r.Protocol == cluster.ProtocolNone {
			return nil, "", fmt.Errorf("the protocol %.20s is not known here; give its number", protocol)
		}
		spans, err := portsOf(r.Protocol, list)
		if err != nil {
			return nil, "", err
		}
		for _, peer := range peers {
			for _, span := range spans {
				if !only.IsValid() || only.Overlaps(peer) {
					all = append(all, traffic{out, r.Protocol, span, peer})
				}
			}
		}
	}
	return all, cmp.Or(rough, wider), nil
}

// reaching keeps the peers of the IP versions in which near has the container's addresses.
func (f *firewall) reaching(near string, peers []netip.Prefix) ([]netip.Prefix, error) {
	subnets, err := f.names.subnets(near)
	inside, outside := map[int]bool{}, map[int]bool{}
	for _, n := range f.c.NICs {
		if len(n.Addresses) == 0 { // the guest gives it any
			outside[32], outside[128] = true, true
		}
		for _, a := range n.Addresses {
			ip := cluster.AddrOf(a)
			if slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return p.Contains(ip) }) {
				inside[ip.BitLen()] = true
			} else {
				outside[cmp.Or(ip.BitLen(), 32)] = true // a lease is of IPv4
			}
		}
	}
	unknown := slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return !inside[p.Addr().BitLen()] }) // the guest may get an address there
	if err == nil && (unknown || len(inside) == 0 || inside[32] && outside[32] || inside[128] && outside[128]) {
		err = errors.New("a rule is for all of the container's addresses")
	}
	return slices.DeleteFunc(peers, func(p netip.Prefix) bool { return !inside[p.Addr().BitLen()] }), err
}

func portsOf(protocol, list string) (all []cluster.PortSpan, _ error) {
	items := strings.Split(list, ",")
	switch {
	case list == "":
		return []cluster.PortSpan{allPorts}, nil
	case protocol != cluster.ProtocolTCP && protocol != cluster.ProtocolUDP:
		return nil, errors.New("only TCP and UDP have ports here")
	case len(items) > cluster.MaxRulePorts:
		return nil, fmt.Errorf("it has more than %d ports", cluster.MaxRulePorts)
	}
	for _, item := range items {
		from, to, isRange := strings.Cut(item, ":")
		first, err1 := net.LookupPort(protocol, from)
		last, err2 := first, err1
		if isRange {
			last, err2 = strconv.Atoi(to)
		}
		if err1 != nil || err2 != nil || last < max(first, 1) || last > int(allPorts.Last) {
			return nil, fmt.Errorf("%.20q is no port that is known here; give its number", item)
		}
		all = append(all, cluster.PortSpan{First: uint16(max(first, 1)), Last: uint16(last)})
	}
	return all, nil
}

// rules writes what is allowed. A rule for all addresses of both IP versions names none.
func (f *firewall) rules() (texts []string) {
	has := map[traffic]bool{}
	for _, t := range f.allowed {
		has[t] = true
	}
	open := func(t traffic) bool {
		return has[traffic{t.out, t.protocol, t.ports, anyIPv4}] && has[traffic{t.out, t.protocol, t.ports, anyIPv6}]
	}
	closesOut, written := !open(traffic{out: true, protocol: cluster.ProtocolAny, ports: allPorts}), map[string]bool{}
	for _, t := range f.allowed {
		r := cluster.FirewallRule{Out: t.out, Protocol: t.protocol, Subnet: t.peers}
		if t.ports != allPorts {
			r.Ports = []cluster.PortSpan{t.ports}
		}
		if open(t) {
			r.Subnet = netip.Prefix{}
		}
		if text := r.String(); !written[text] && (!t.out || closesOut) {
			texts, written[text] = append(texts, text), true
		}
	}
	if closesOut && !slices.ContainsFunc(f.allowed, func(t traffic) bool { return t.out }) {
		texts = append(texts, "out none")
	}
	return texts
}
