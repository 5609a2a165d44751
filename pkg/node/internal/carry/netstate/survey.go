package netstate

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// survey is all of a network namespace that no unit replays. It must be as in a new one.
type survey struct {
	// tables holds the size of each table, or the answer to a request that lists nothing.
	tables   map[string]string
	devices  map[string]map[string]string // by name, and then by attribute
	families []family
}

// accountedTables are the files of /proc/net that say nothing which a unit does not read elsewhere. All others are surveyed.
var accountedTables = strings.Fields(`
	tcp tcp6 udp udp6 udplite udplite6 raw raw6 icmp icmp6 unix packet netlink ptype protocols igmp igmp6 mcfilter mcfilter6 anycast6 ip6_flowlabel
	dev dev_snmp6 snmp snmp6 netstat sockstat sockstat6 stat softnet_stat rt_acct rt_cache rt6_stats fib_triestat xfrm_stat tls_stat psched rpc nfsfs
	arp route ipv6_route fib_trie if_inet6 dev_mcast wireless
	netfilter nf_conntrack nf_conntrack_expect xt_recent ipt_hashlimit ip6t_hashlimit`)

// accountedFamilies of generic netlink list the kernel's own caches and queues. Those of ethtool are surveyed for each device.
var accountedFamilies = []string{"nlctrl", "netdev", "tcp_metrics", ethtool}

// request asks for one table.
type request struct {
	what     string
	protocol int
	nlmsg.Message
}

// requests lists the tables of netlink that no unit replays. Those without [unix.NLM_F_DUMP] are single settings.
func requests(g *carry.Guest, families []family) []request {
	const (
		xfrmGetSA, xfrmGetPolicy, xfrmGetDefault = 0x12, 0x15, 0x28
		accountingGet, timeoutGet                = unix.NFNL_SUBSYS_ACCT<<8 | 1, unix.NFNL_SUBSYS_CTNETLINK_TIMEOUT<<8 | 1
		firstUnknown, lastUnknown                = 126, 158 // every fourth type of rtnetlink lists a kind of object
	)
	dump := func(typ uint16, header []byte) nlmsg.Message {
		return nlmsg.Message{Type: typ, Flags: unix.NLM_F_DUMP, Header: header}
	}
	all := []request{
		{"IPsec", unix.NETLINK_XFRM, dump(xfrmGetSA, nil)},
		{"IPsec policies", unix.NETLINK_XFRM, dump(xfrmGetPolicy, nil)},
		{"a default policy for IPsec", unix.NETLINK_XFRM, nlmsg.Message{Type: xfrmGetDefault, Header: make([]byte, 4)}},
		{"nfacct counters", unix.NETLINK_NETFILTER, dump(accountingGet, make([]byte, 4))},
	}
	if unix.Access(g.Proc("net/stat/nf_conntrack"), 0) == nil || unix.Access("/sys/module/nf_conntrack", 0) == nil { // else asking would load it
		all = append(all, request{"timeout policies for connection tracking", unix.NETLINK_NETFILTER, dump(timeoutGet, make([]byte, 4))})
	}
	for typ := uint16(firstUnknown); typ <= lastUnknown; typ += 4 {
		all = append(all, request{fmt.Sprintf("routing objects of type %d", typ), unix.NETLINK_ROUTE, dump(typ, make([]byte, 4))})
	}
	settings := map[string]byte{"mptcp_pm": 6, "SEG6": 4, "IPVS": 13} // their limits, tunnel source and timeouts
	for _, f := range families {
		if slices.Contains(accountedFamilies, f.name) {
			continue
		}
		for _, command := range f.dumps {
			all = append(all, request{fmt.Sprintf("objects of %s (netlink command %d)", f.name, command), unix.NETLINK_GENERIC, dump(f.id, f.header(command))})
		}
		if command, ok := settings[f.name]; ok {
			all = append(all, request{"settings of " + f.name, unix.NETLINK_GENERIC, nlmsg.Message{Type: f.id, Header: f.header(command)}})
		}
	}
	return all
}

// errUnanswered stands for the errors with which the kernel says that it lacks a table, or wants arguments: all but those of a lack of room.
var errUnanswered = errors.New("unanswered")

func (r request) ask(g *carry.Guest) ([]nlmsg.Message, error) {
	c, err := g.Netlink(r.protocol)
	if nlmsg.Unsupported(err) {
		return nil, errUnanswered
	} else if err != nil {
		return nil, err
	}
	all, err := c.Ask(r.Message, len(r.Header))
	if e, fromKernel := err.(unix.Errno); fromKernel && e != unix.EMSGSIZE && e != unix.ENOBUFS && e != unix.ENOMEM {
		err = errUnanswered
	}
	return all, err
}

// takeSurvey asks only what has been answered in like, unless that is nil.
func takeSurvey(g *carry.Guest, like *survey) (s *survey, err error) {
	s = &survey{tables: map[string]string{}}
	if s.families, err = families(g); err != nil {
		return nil, err
	}
	for _, r := range requests(g, s.families) {
		if like != nil && like.tables[r.what] == "" {
			continue
		}
		switch all, err := r.ask(g); {
		case err == errUnanswered && like == nil:
		case err != nil && err != errUnanswered:
			return nil, fmt.Errorf("%s: %w", r.what, err)
		case r.Flags&unix.NLM_F_DUMP != 0 || len(all) == 0:
			s.tables[r.what] = fmt.Sprint(len(all), err)
		default:
			s.tables[r.what] = fmt.Sprintf("%x %x", all[0].Header, all[0].Attrs)
		}
	}
	if err := cmp.Or(s.addOtherFamilies(g), s.addQueues(g), s.addFiles(g)); err != nil {
		return nil, err
	}
	s.devices, err = surveyDevices(g, s.families, like)
	return s, err
}

// addOtherFamilies counts the routing objects that are neither of IPv4 nor of IPv6, such as those of MPLS and multicast routing.
func (s *survey) addOtherFamilies(g *carry.Guest) error {
	for _, k := range []kind{addresses, rules, routes} {
		all, err := sharedDump(g, k)
		if err != nil {
			return err
		}
		counts := map[byte]int{}
		for _, m := range all {
			if !isIP(&m) {
				counts[m.Header[0]]++
			}
		}
		for family, n := range counts {
			s.tables[fmt.Sprintf("%s of address family %d", k.name, family)] = fmt.Sprint(n)
		}
	}
	return nil
}

func (s *survey) addQueues(g *carry.Guest) error {
	const sizeofTcmsg, tcaKind = 20, 1
	all, err := g.Dump(unix.NETLINK_ROUTE, unix.RTM_GETQDISC, make([]byte, sizeofTcmsg))
	for _, q := range all {
		if handle := native.Uint32(q.Header[8:]); handle != 0 { // the kernel's defaults have none, and take no filters
			s.tables[fmt.Sprintf("traffic control (qdisc %s)", q.Attrs.Text(tcaKind))] = "1"
		}
	}
	return err
}

func (s *survey) addFiles(g *carry.Guest) error {
	const mostBytes = 1 << 16 // far more than a table of a new namespace has
	dir := g.Proc("net")
	return fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil && name == "." {
			return err
		}
		accounted := slices.Contains(accountedTables, name) || strings.Contains(name, "_tables_") // of iptables-legacy
		switch {
		case accounted && d.IsDir():
			return fs.SkipDir
		case accounted || d.IsDir():
			return nil
		}
		file, err := os.OpenFile(path.Join(dir, name), os.O_RDONLY|unix.O_NONBLOCK, 0)
		if err != nil { // it has gone, or is only for writing
			return nil
		}
		defer file.Close()
		text, _ := io.ReadAll(io.LimitReader(file, mostBytes)) // then likewise in a new namespace
		what := "entries in /proc/net/" + name
		if strings.Contains(name, "_mr_") {
			what = "multicast routing, with " + what
		}
		s.tables[what] = fmt.Sprint(strings.Count(string(text), "\n"))
		return nil
	})
}

// differences completes "it has ...". Devices of other kinds than a new namespace has are left to [Routing.Detect].
func (s *survey) differences(fresh *survey, all []link) (found []string) {
	for _, what := range union(s.tables, fresh.tables) {
		if s.tables[what] != fresh.tables[what] {
			found = append(found, "set up "+what)
		}
	}
	for _, l := range all {
		is, was := s.devices[l.Name], fresh.devices[l.model()]
		for _, what := range union(is, was) {
			if was != nil && is[what] != was[what] {
				found = append(found, fmt.Sprintf("changed %s of %q", what, l.Name))
			}
		}
	}
	return found
}

func union(a, b map[string]string) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}
