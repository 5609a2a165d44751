package carry

import (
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
	case protocol == unix.NETLINK_ROUTE && (typ == unix.RTM_GETADDR || g.Still && (typ == unix.RTM_GETROUTE || typ == unix.RTM_GETNEIGH)):
		all, err = g.dumpTwice(c, request)
	default:
		all, err = c.Dump(request, len(header))
	}
	if nlmsg.Unsupported(err) {
		return nil, nil
	}
	return all, err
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
