package firewall

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

const (
	ipsetProtocol = 7
	ipsetIndex    = 11 // IPSET_ATTR_INDEX
)

func ipsetMessage(command uint16, attrs nlmsg.Attrs) nlmsg.Message {
	return message(unix.NFNL_SUBSYS_IPSET, command, unix.AF_INET, 0, attrs.Add(nl.IPSET_ATTR_PROTOCOL, []byte{ipsetProtocol}))
}

func readIPSets(g *carry.Guest) ([]nlmsg.Message, error) {
	return dump(g, ipsetMessage(nl.IPSET_CMD_LIST, nil))
}

// flagAddresses marks addresses as being in network byte order, which a request must do and a dump does not.
func flagAddresses(elements nlmsg.Attrs) {
	for element := range elements.All {
		for _, field := range []uint16{nl.IPSET_ATTR_IP, nl.IPSET_ATTR_IP2} {
			for address := range element.Value.Get(field).All {
				native.PutUint16(address.Raw[2:], address.Type|unix.NLA_F_NET_BYTEORDER)
			}
		}
	}
}

// loadIPSets gives each set its former index, by which rules refer to it.
func loadIPSets(c *nlmsg.Conn, parts []nlmsg.Message) error {
	index := func(m nlmsg.Message) uint16 { return uint16(m.Attrs.BigEndian(ipsetIndex)) }
	sets := slices.DeleteFunc(slices.Clone(parts), func(m nlmsg.Message) bool { return m.Attrs.Get(nl.IPSET_ATTR_TYPENAME) == nil })
	slices.SortFunc(sets, func(a, b nlmsg.Message) int { return cmp.Compare(index(a), index(b)) })
	var create, fill []nlmsg.Message
	for _, m := range sets {
		options := m.Attrs.Get(nl.IPSET_ATTR_DATA).Without(nl.IPSET_ATTR_ELEMENTS, nl.IPSET_ATTR_REFERENCES, nl.IPSET_ATTR_MEMSIZE)
		typ := m.Attrs.Only(nl.IPSET_ATTR_TYPENAME, nl.IPSET_ATTR_REVISION, nl.IPSET_ATTR_FAMILY).Nest(nl.IPSET_ATTR_DATA, options)
		for len(create) < int(index(m)) {
			gap := none.AddText(nl.IPSET_ATTR_SETNAME, fmt.Sprint("vzcluster-gap-", len(create)))
			create = append(create, ipsetMessage(nl.IPSET_CMD_CREATE, slices.Concat(typ, gap)))
			fill = append(fill, ipsetMessage(nl.IPSET_CMD_DESTROY, gap))
		}
		create = append(create, ipsetMessage(nl.IPSET_CMD_CREATE, slices.Concat(typ, m.Attrs.Only(nl.IPSET_ATTR_SETNAME))))
	}
	for _, m := range parts {
		if len(m.Attrs.Get(nl.IPSET_ATTR_ADT)) > 0 {
			request := m.Attrs.Only(nl.IPSET_ATTR_SETNAME, nl.IPSET_ATTR_ADT).AddUint32(nl.IPSET_ATTR_LINENO, 0)
			flagAddresses(request.Get(nl.IPSET_ATTR_ADT))
			fill = append(fill, ipsetMessage(nl.IPSET_CMD_ADD, request))
		}
	}
	for _, m := range append(create, fill...) {
		if err := c.Do(m); err != nil {
			return fmt.Errorf("ipset %q: %w", m.Attrs.Text(nl.IPSET_ATTR_SETNAME), err)
		}
	}
	return nil
}
