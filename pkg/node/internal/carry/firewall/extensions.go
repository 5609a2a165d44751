package firewall

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// extension is a match or a target of iptables, or an expression of nftables. data is part of its rule.
type extension struct {
	xtables bool
	name    string
	data    []byte
}

func set(names string) map[string]bool {
	all := map[string]bool{}
	for name := range strings.FieldsSeq(names) {
		all[name] = true
	}
	return all
}

// These have no state but what a dump shows, what [Lists] carries, or a rate that starts again. Any other may hide some, and is refused.
var (
	knownExpressions = set(`bitwise byteorder cmp connlimit counter ct dup dynset exthdr fib flow_offload fwd hash immediate inner last limit log lookup
		masq meta nat notrack numgen objref osf payload queue quota range redir reject rt socket synproxy tproxy tunnel xfrm`)
	knownXtables = set(`AUDIT CHECKSUM CLASSIFY CONNMARK CONNSECMARK CT DNAT DNPT DSCP ECN ERROR HL HMARK LOG MARK MASQUERADE NETMAP NFLOG NFQUEUE NOTRACK
		RATEEST REDIRECT REJECT SECMARK SET SNAT SNPT SYNPROXY TCPMSS TCPOPTSTRIP TEE TOS TPROXY TRACE TTL
		addrtype ah bpf cluster comment connbytes connlabel connlimit connmark conntrack cpu dccp devgroup dscp dst ecn esp eui64 frag hashlimit hbh helper hl
		icmp icmp6 ipcomp iprange ipv6header ipvs l2tp length limit mac mangle mark mh multiport osf owner physdev pkttype policy rateest realm recent rpfilter rt
		sctp set socket srh state statistic string tcp tcpmss time tos ttl u32 udp udplite
		802_3 among arp arpreply dnat ip ip6 log mark_m nflog redirect snat stp vlan`)
)

// extensions yields those of all rules, in order.
func (u *Unit) extensions(yield func(extension) bool) {
	for _, t := range u.Tables {
		for _, r := range t.Rules {
			for e := range r.Attrs.Get(unix.NFTA_RULE_EXPRESSIONS).All {
				x := extension{name: e.Value.Text(unix.NFTA_EXPR_NAME), data: e.Value.Get(unix.NFTA_EXPR_DATA)}
				if data := nlmsg.Attrs(x.data); x.name == "match" || x.name == "target" { // their attributes have the same numbers
					x = extension{true, data.Text(unix.NFTA_MATCH_NAME), data.Get(unix.NFTA_MATCH_INFO)}
				}
				if !yield(x) {
					return
				}
			}
		}
	}
	for _, t := range u.Legacy {
		for entry := range legacyFamilies[t.Family].entries(t.Entries) {
			const nameAt, revisionAt, dataAt = 2, 31, 32
			for rest := entry[legacyFamilies[t.Family].countersAt+counterSize:]; len(rest) >= dataAt; {
				size := min(max(int(native.Uint16(rest)), dataAt), len(rest))
				if x := (extension{true, unix.ByteSliceToString(rest[nameAt:revisionAt]), rest[dataAt:size]}); x.name != "" && !yield(x) { // else a verdict
					return
				}
				rest = rest[size:]
			}
		}
	}
}

// uncarried lists what the rules use and would not find again.
func (u *Unit) uncarried() (found []string) {
	const socketKey, cgroupID = 1, 3
	const matchAt, supplementary = 16, 8 // struct xt_owner_match_info
	const modeAt, sameTTL = 8, 16        // struct xt_recent_mtinfo
	for x := range u.extensions {
		var what string
		switch {
		case x.xtables && !knownXtables[x.name]:
			what = fmt.Sprintf("the iptables extension %q", x.name)
		case !x.xtables && !knownExpressions[x.name]:
			what = fmt.Sprintf("the nftables expression %q", x.name)
		case !x.xtables && x.name == "socket" && nlmsg.Attrs(x.data).BigEndian(socketKey) == cgroupID:
			what = "the id of a cgroup"
		case x.xtables && x.name == "owner" && len(x.data) > matchAt && x.data[matchAt]&supplementary != 0:
			what = "the supplementary groups of a socket's creator"
		case x.xtables && x.name == "recent" && len(x.data) > modeAt && x.data[modeAt]&sameTTL != 0:
			what = "the TTL of an address in a list of recent"
		}
		if what != "" && !slices.Contains(found, what) {
			found = append(found, what)
		}
	}
	return found
}

// namesOwners tells whether a rule matches users or groups. The kernel takes that only from within the container's user namespace.
func (u *Unit) namesOwners() bool {
	for x := range u.extensions {
		if x.xtables && x.name == "owner" {
			return true
		}
	}
	return false
}

// looksAtOwners also finds the expressions of nftables that do so.
func (u *Unit) looksAtOwners() bool {
	for x := range u.extensions {
		if key := nlmsg.Attrs(x.data).BigEndian(unix.NFTA_META_KEY); !x.xtables && x.name == "meta" && (key == unix.NFT_META_SKUID || key == unix.NFT_META_SKGID) {
			return true
		}
	}
	return u.namesOwners()
}

// reindex changes the rules and sets that know a device by its index, as `iif` and `oif` do.
func (u *Unit) reindex(to func(uint32) uint32) {
	const typeIndex = 20 // nft's number for the type iface_index
	change := func(data nlmsg.Attrs) {
		if value := data.Get(unix.NFTA_DATA_VALUE); len(value) == 4 {
			native.PutUint32(value, to(native.Uint32(value)))
		}
	}
	deviceRegister := map[string]uint16{"fwd": unix.NFTA_FWD_SREG_DEV, "dup": unix.NFTA_DUP_SREG_DEV}
	var last extension
	for x := range u.extensions {
		before, data := nlmsg.Attrs(last.data), nlmsg.Attrs(x.data)
		key := before.BigEndian(unix.NFTA_META_KEY)
		switch {
		case x.xtables || last.xtables:
		case x.name == "cmp" && last.name == "meta" && (key == unix.NFT_META_IIF || key == unix.NFT_META_OIF):
			change(data.Get(unix.NFTA_CMP_DATA))
		case last.name == "immediate" && before.BigEndian(unix.NFTA_IMMEDIATE_DREG) == data.BigEndian(deviceRegister[x.name]) && deviceRegister[x.name] != 0:
			change(before.Get(unix.NFTA_IMMEDIATE_DATA))
		}
		last = x
	}
	for _, t := range u.Tables {
		sets := map[string]bool{}
		for _, o := range t.Objects {
			if o.Command == unix.NFT_MSG_NEWSET && o.Attrs.BigEndian(unix.NFTA_SET_KEY_TYPE) == typeIndex {
				sets[o.Attrs.Text(unix.NFTA_SET_NAME)] = o.Attrs.BigEndian(unix.NFTA_SET_FLAGS)&unix.NFT_SET_INTERVAL == 0
			}
		}
		for _, part := range t.Elements {
			if sets[part.Text(unix.NFTA_SET_ELEM_LIST_SET)] {
				for e := range part.Get(unix.NFTA_SET_ELEM_LIST_ELEMENTS).All {
					change(e.Value.Get(unix.NFTA_SET_ELEM_KEY))
				}
			}
		}
	}
}
