package netstate

import (
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/internal/census"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// counted says as what the objects of each kind count. All others count as routes.
var counted = map[uint16]census.Kind{
	unix.RTM_NEWLINK: census.Devices, unix.RTM_NEWADDR: census.Addresses, unix.RTM_NEWRULE: census.RoutingRules, unix.RTM_NEWADDRLABEL: census.RoutingRules,
}

// Count implements [carry.Counter].
func (*Routing) Count(g *carry.Guest, c *census.Counts) error {
	for _, k := range append([]kind{{add: unix.RTM_NEWLINK, headerSize: unix.SizeofIfInfomsg}}, kinds...) {
		as, ok := counted[k.add]
		if !ok {
			as = census.Routes
		}
		for _, query := range k.queries() {
			if err := g.Visit(unix.NETLINK_ROUTE, nlmsg.Message{Type: k.add + 2, Header: query}, func(nlmsg.Message) error { return c.Add(as, 1) }); err != nil {
				return err
			}
		}
	}
	return nil
}
