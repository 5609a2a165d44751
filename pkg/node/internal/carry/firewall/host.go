package firewall

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// HostTable is a table of the host's own firewall that can drop IP packets.
type HostTable struct {
	Name   string
	Family string // as nft calls it: inet, ip, ip6 or bridge
	Legacy bool   // of iptables-legacy
	// Chains are the base chains of an nftables table, by hook.
	Chains map[uint32][]string

	nft    table
	legacy legacyTable
}

var (
	hostFamilies       = map[byte]string{unix.NFPROTO_INET: "inet", unix.NFPROTO_IPV4: "ip", unix.NFPROTO_IPV6: "ip6", unix.NFPROTO_BRIDGE: "bridge"}
	hostLegacyFamilies = map[string]string{"ip_tables": "ip", "ip6_tables": "ip6"}
)

// here calls f with the calling thread's network namespace.
func here(f func(*carry.Guest) error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	g := &carry.Guest{Init: unix.Gettid(), Here: true}
	defer g.Close()
	return f(g)
}

// HostVersion returns a value that changes with the rules of the calling thread's network namespace.
func HostVersion() (version [sha256.Size]byte, err error) {
	sum := sha256.New()
	req := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_GETGEN, 0)
	req.AddData(&nl.Nfgenmsg{})
	if replies, err := req.Execute(unix.NETLINK_NETFILTER, 0); err == nil && len(replies) > 0 { // else the kernel has no nftables
		sum.Write(nlmsg.Attrs(replies[0][nl.SizeofNfgenmsg:]).Get(unix.NFTA_GEN_ID))
	}
	err = here(func(g *carry.Guest) error {
		tables, err := readLegacy(g)
		slices.SortFunc(tables, func(a, b legacyTable) int { return strings.Compare(a.Family+a.name(), b.Family+b.name()) })
		for _, t := range tables {
			f := legacyFamilies[t.Family]
			for e := range f.entries(t.Entries) {
				clear(e[f.countersAt:][:counterSize])
			}
			sum.Write(t.Entries)
		}
		return err
	})
	return [sha256.Size]byte(sum.Sum(nil)), err
}

// Host is the firewall of a host without its address translation.
type Host struct {
	Tables []HostTable
	ipsets []nlmsg.Message
}

// ReadHost reads the firewall of the calling thread's network namespace, but for the nftables tables that skip names.
func ReadHost(skip func(table string) bool) (h Host, err error) {
	err = here(func(g *carry.Guest) error {
		tables, err := dump(g, new(table).message(unix.NFT_MSG_GETTABLE, 0, nil))
		for _, m := range tables {
			t := table{Family: m.Header[0], Attrs: m.Attrs.Only(attrTable)} // without an owner
			if hostFamilies[t.Family] == "" || skip(t.name()) || m.Attrs.BigEndian(unix.NFTA_TABLE_FLAGS)&unix.NFT_TABLE_F_DORMANT != 0 {
				continue
			}
			if err := t.read(g); err != nil {
				return fmt.Errorf("nftables table %q: %w", t.name(), err)
			}
			if filter, ok := filterOf(t); ok {
				h.Tables = append(h.Tables, filter)
			}
		}
		legacy, failure := readLegacy(g)
		for _, t := range legacy {
			if family := hostLegacyFamilies[t.Family]; family != "" && t.name() != "nat" {
				h.Tables = append(h.Tables, HostTable{Name: t.name(), Family: family, Legacy: true, legacy: t})
			}
		}
		if err = errors.Join(err, failure); err == nil && len(h.Tables) > 0 {
			h.ipsets, err = readIPSets(g)
		}
		return err
	})
	return h, err
}

// filterOf unhooks a table's NAT chains. ok is false if the rest cannot drop anything.
func filterOf(t table) (filter HostTable, ok bool) {
	const policyDrop = 0
	filter = HostTable{Name: t.name(), Family: hostFamilies[t.Family], Chains: map[uint32][]string{}, nft: t}
	for i, o := range t.Objects {
		hook := o.Attrs.Get(unix.NFTA_CHAIN_HOOK)
		if o.Command != unix.NFT_MSG_NEWCHAIN || hook == nil {
			continue
		}
		number := uint32(hook.BigEndian(unix.NFTA_HOOK_HOOKNUM))
		if o.Attrs.Text(unix.NFTA_CHAIN_TYPE) == "nat" || number >= unix.NF_INET_NUMHOOKS { // the latter is bound to a device
			t.Objects[i].Attrs = o.Attrs.Only(attrTable, unix.NFTA_CHAIN_NAME)
			continue
		}
		filter.Chains[number] = append(filter.Chains[number], o.Attrs.Text(unix.NFTA_CHAIN_NAME))
		ok = ok || len(t.Rules) > 0 || o.Attrs.BigEndian(unix.NFTA_CHAIN_POLICY) == policyDrop
	}
	return filter, ok
}

// LoadSets writes the ipsets, which rules may refer to, into the calling thread's network namespace.
func (h Host) LoadSets() error {
	return withNetfilter(func(c *nlmsg.Conn) error { return loadIPSets(c, h.ipsets) })
}

// Load writes the table into the calling thread's network namespace.
func (t HostTable) Load() error {
	if t.Legacy {
		return here(func(g *carry.Guest) error { return t.legacy.loadInto(g, nil) })
	}
	return withNetfilter(t.nft.load)
}

func withNetfilter(f func(*nlmsg.Conn) error) error {
	c, err := nlmsg.Open(unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer c.Close()
	return f(c)
}
