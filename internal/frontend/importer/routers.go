package importer

import (
	"cmp"
	"context"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// DropLostRouters takes from the network of a clone or a restored container the original's gateway and routes that it cannot reach, and says so.
func (m *Importer) DropLostRouters(ctx context.Context, original cluster.Network, n *cluster.Network) (err error) {
	var lost []string
	*n, lost = n.WithoutLostRouters(original, m.Fields, func(network string) []cluster.Subnet {
		if network == "" {
			return nil
		}
		found, failed := m.Client.Network(ctx, network)
		err = cmp.Or(err, failed)
		return found.Subnets
	})
	if err == nil && len(lost) > 0 {
		m.Warn("the copy is in another network or subnet than its original, so it does not get %s; give --gateway or --route if it needs any", strings.Join(lost, " "))
	}
	return err
}
