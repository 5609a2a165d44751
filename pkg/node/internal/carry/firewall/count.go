package firewall

import (
	"cmp"
	"errors"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/internal/census"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Count implements [carry.Counter].
func (*Unit) Count(g *carry.Guest, c *census.Counts) error {
	if err := cmp.Or(countTables(g, c), countLegacy(g, c)); err != nil {
		return err
	}
	err := visit(g, ipsetMessage(nl.IPSET_CMD_LIST, nil), func(m nlmsg.Message) error {
		if m.Attrs.Get(nl.IPSET_ATTR_TYPENAME) != nil {
			if err := c.Add(census.FirewallObjects, 1); err != nil {
				return err
			}
		}
		return c.Add(census.IPSetElements, length(m.Attrs.Get(nl.IPSET_ATTR_ADT)))
	})
	if err != nil || c.Of(census.FirewallObjects) == 0 { // without rules no connection is carried
		return err
	}
	text, _ := tracked(g) // none if the kernel does not track
	n, _ := strconv.Atoi(strings.TrimSpace(text))
	return c.Add(census.Connections, n)
}

// visit is dump for objects that are not kept.
func visit(g *carry.Guest, request nlmsg.Message, f func(nlmsg.Message) error) error {
	err := g.Visit(unix.NETLINK_NETFILTER, request, f)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) { // an unknown subsystem; a set that has just been deleted
		return nil
	}
	return err
}

func length(list nlmsg.Attrs) (n int) {
	for range list.All {
		n++
	}
	return n
}

func countTables(g *carry.Guest, c *census.Counts) error {
	var anyFamily table
	var sets []nlmsg.Message
	for _, command := range []uint16{unix.NFT_MSG_GETTABLE, unix.NFT_MSG_GETCHAIN, unix.NFT_MSG_GETOBJ, unix.NFT_MSG_GETFLOWTABLE, unix.NFT_MSG_GETSET} {
		err := visit(g, anyFamily.message(command, 0, nil), func(m nlmsg.Message) error {
			if command == unix.NFT_MSG_GETSET {
				name := none.AddText(attrTable, m.Attrs.Text(attrTable)).AddText(unix.NFTA_SET_ELEM_LIST_SET, m.Attrs.Text(unix.NFTA_SET_NAME))
				sets = append(sets, (&table{Family: m.Header[0]}).message(unix.NFT_MSG_GETSETELEM, 0, name))
			}
			return c.Add(census.FirewallObjects, 1)
		})
		if err != nil || c.Of(census.FirewallObjects) == 0 {
			return err
		}
	}
	for _, request := range sets {
		err := visit(g, request, func(m nlmsg.Message) error {
			return c.Add(census.SetElements, length(m.Attrs.Get(unix.NFTA_SET_ELEM_LIST_ELEMENTS)))
		})
		if err != nil {
			return err
		}
	}
	return visit(g, anyFamily.message(unix.NFT_MSG_GETRULE, 0, nil), func(nlmsg.Message) error { return c.Add(census.FirewallRules, 1) })
}

func countLegacy(g *carry.Guest, c *census.Counts) error {
	for family, f := range legacyFamilies {
		names, _ := proc.ReadFile(g.Proc("net/" + family + "_names")) // readLegacy reports errors
		for name := range strings.FieldsSeq(names) {
			fd, err := g.Socket(f.domain, unix.SOCK_DGRAM, 0)
			if err != nil {
				return err
			}
			info, err := f.info(fd, name)
			if unix.Close(fd); err != nil {
				continue
			}
			if err := cmp.Or(c.Add(census.FirewallObjects, 1), c.Add(census.FirewallRules, int(native.Uint32(info[len(info)-8:])))); err != nil {
				return err
			}
		}
	}
	return nil
}
