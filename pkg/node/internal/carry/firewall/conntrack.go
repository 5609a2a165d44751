package firewall

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/conntrack"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

func tracked(g *carry.Guest) (count string, err error) {
	err = g.Inside(func() (err error) {
		count, err = proc.ReadFile("/proc/sys/net/netfilter/nf_conntrack_count")
		return err
	})
	return count, err
}

// tracking tells whether the container may have tracked connections.
func tracking(g *carry.Guest) bool {
	count, err := tracked(g)
	return count != "0\n" && !errors.Is(err, unix.ENOENT)
}

func readConnections(g *carry.Guest) ([]nlmsg.Message, error) {
	if !tracking(g) { // a dump walks the table of the whole host
		return nil, nil
	}
	return dump(g, conntrack.DumpRequest())
}

func loadConnections(c *nlmsg.Conn, all []nlmsg.Message) error {
	for _, m := range all {
		if err := c.Do(conntrack.CreateRequest(m)); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("connection tracking entry: %w", err)
		}
	}
	return nil
}
