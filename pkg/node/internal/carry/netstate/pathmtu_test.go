package netstate

import (
	"net"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/routetest"
)

func TestPathMTUsHideNoRoute(t *testing.T) {
	inUse(t, func(g *carry.Guest) error {
		g.Still = true
		gateway, err := routetest.HiddenGateway(device)
		if err != nil {
			return err
		}
		all, err := objects(g)
		if !slices.ContainsFunc(all, func(m nlmsg.Message) bool {
			return m.Type == unix.RTM_NEWROUTE && gateway.Equal(net.IP(m.Attrs.Get(unix.RTA_GATEWAY)))
		}) {
			t.Errorf("the second default route is missing: %v", err)
		}
		counted := 0
		err = g.Visit(unix.NETLINK_ROUTE, nlmsg.Message{Type: unix.RTM_GETROUTE, Header: routes.queries()[0]}, func(nlmsg.Message) error { counted++; return nil })
		if counted == 0 || counted >= routetest.PathMTUs {
			t.Errorf("%d routes are counted", counted)
		}
		return err
	})
}
