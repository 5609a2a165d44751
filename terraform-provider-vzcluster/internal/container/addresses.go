package container

import (
	"context"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/kind"
)

// keep puts the addresses that an interface has in the place of the wishes that they fulfil, so that a change does not renumber it.
// pools has auto4 and auto6 as far as the network has them; nil: it is not known.
func keep(wishes, have, pools []string) (all []string) {
	free := slices.Clone(have)
	take := func(fits func(string) bool) []string {
		i := slices.IndexFunc(free, fits)
		if i < 0 {
			return nil
		}
		found := free[i]
		free = slices.Delete(free, i, i+1)
		return []string{found}
	}
	of := func(pool string) []string {
		return take(func(a string) bool { ip := cluster.AddrOf(a); return ip.IsValid() && poolOf(ip.Is4()) == pool })
	}
	found := make([][]string, len(wishes))
	for i, w := range wishes { // named addresses first: auto must not take them
		found[i] = take(func(a string) bool { return a == w || strings.HasPrefix(a, w+"/") })
	}
	for i, w := range wishes {
		if found[i] == nil && (w == cluster.AddressAuto4 || w == cluster.AddressAuto6) {
			found[i] = of(w)
		}
	}
	for i, w := range wishes {
		if found[i] == nil && w == cluster.AddressAuto {
			for _, pool := range []string{cluster.AddressAuto4, cluster.AddressAuto6} {
				one := of(pool)
				if one == nil && slices.Contains(pools, pool) {
					one = []string{pool}
				}
				found[i] = append(found[i], one...)
			}
		}
		if found[i] == nil {
			found[i] = []string{w}
		}
		all = append(all, found[i]...)
	}
	return all
}

func poolOf(is4 bool) string {
	if is4 {
		return cluster.AddressAuto4
	}
	return cluster.AddressAuto6
}

// fulfilled tells whether an interface has what is wished, and no more.
func fulfilled(wishes, have []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(keep(wishes, have, nil))), slices.Sorted(slices.Values(have)))
}

// pools returns those of a network, as [keep] takes them.
func pools(ctx context.Context, c *kind.Call, network string) (all []string, err error) {
	if network == "" {
		return nil, nil
	}
	n, err := c.Network(ctx, network)
	for _, s := range n.Subnets {
		all = append(all, poolOf(s.Prefix.Addr().Is4()))
	}
	return all, err
}

// keepAddresses applies [keep] to each interface that stays in its network. With choose, eth0 gets what its network offers.
func keepAddresses(ctx context.Context, c *kind.Call, old, next cluster.Network, choose bool) (cluster.Network, error) {
	all := next.All()
	for i, f := range all {
		var offered []string
		if choose && i == 0 || slices.Contains(f.Addresses, cluster.AddressAuto) {
			var err error
			if offered, err = pools(ctx, c, f.Network); err != nil {
				return next, err
			}
		}
		if choose && i == 0 {
			if all[i].Addresses = nil; offered != nil {
				all[i].Addresses = []string{cluster.AddressAuto}
			}
		}
		if was := interfaceOf(old, f.Name); was.Network == f.Network {
			all[i].Addresses = keep(all[i].Addresses, was.Addresses, offered)
		}
	}
	return next.WithAll(all), nil
}
