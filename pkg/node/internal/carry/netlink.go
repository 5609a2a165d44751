package carry

import (
	"bytes"
	"cmp"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// Netlink returns the units' shared connection to a netlink protocol in the container's network namespace.
func (g *Guest) Netlink(protocol int) (*nlmsg.Conn, error) {
	type key int
	return Keep(g, key(protocol), func() (c *nlmsg.Conn, err error) {
		err = g.Inside(func() (err error) {
			c, err = nlmsg.Open(protocol)
			return err
		})
		if err == nil {
			g.Defer(func() { go c.Close() }) // netfilter may wait for an RCU grace period
		}
		return c, err
	})
}

// Dump is [nlmsg.Conn.Dump] in the container. A kernel without the protocol or the request has no such objects.
func (g *Guest) Dump(protocol int, typ uint16, header []byte) (all []nlmsg.Message, err error) {
	c, err := g.Netlink(protocol)
	switch request := withRoom(protocol, nlmsg.Message{Type: typ, Header: header}); {
	case err != nil:
	case protocol == unix.NETLINK_ROUTE && expiring[typ] != nil && (g.Still || typ == unix.RTM_GETADDR):
		all, err = c.DumpTwice(request, len(header), func(a, b nlmsg.Message) bool {
			const identity = 8 // of the header; flags and states follow
			return bytes.Equal(a.Header[:identity], b.Header[:identity]) && bytes.Equal(a.Attrs.Without(expiring[typ]...), b.Attrs.Without(expiring[typ]...))
		})
	default:
		all, err = c.Dump(request, len(header))
	}
	if nlmsg.Unsupported(err) {
		return nil, nil
	}
	return all, err
}

// expiring are the lists from which the kernel's timers remove objects, each with the attributes that time alone changes.
// Those of a running container are read once, but for its addresses: traffic can keep changing the others.
var expiring = map[uint16][]uint16{
	unix.RTM_GETADDR:  {unix.IFA_CACHEINFO},
	unix.RTM_GETROUTE: {unix.RTA_CACHEINFO},
	unix.RTM_GETNEIGH: {unix.NDA_CACHEINFO, unix.NDA_PROBES},
}

// Visit is Dump for a [Counter], which keeps no object. After an error the guest can only be closed.
func (g *Guest) Visit(protocol int, request nlmsg.Message, visit func(nlmsg.Message) error) error {
	c, err := g.Netlink(protocol)
	if err == nil {
		err = c.Visit(withRoom(protocol, request), len(request.Header), func(m nlmsg.Message) error { return cmp.Or(g.Err(), visit(m)) })
	}
	if nlmsg.Unsupported(err) {
		return nil
	}
	return err
}

// withRoom gives a dump of devices a filter mask. Only then does the kernel make room for the largest one, and else the list silently ends there.
func withRoom(protocol int, request nlmsg.Message) nlmsg.Message {
	const virtualFunctions = 1 // RTEXT_FILTER_VF; a container's devices have none
	if protocol == unix.NETLINK_ROUTE && request.Type == unix.RTM_GETLINK {
		request.Attrs = request.Attrs.AddUint32(unix.IFLA_EXT_MASK, virtualFunctions)
	}
	return request
}
