package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Update changes the interfaces of the running container with process pid from all to want. Addresses and routes that the guest has
// added itself stay, except on an interface that joins another network, which is made anew. It returns the interfaces that there are
// afterwards, also with an error.
func (all Interfaces) Update(ctx context.Context, want Interfaces, pid int) (Interfaces, error) {
	var now Interfaces
	for _, c := range want {
		if _, err := netlink.LinkByName(c.Bridge); err != nil { // before anything is taken away
			return all, fmt.Errorf("bridge %s: %w", c.Bridge, err)
		}
	}
	var errs []error
	for _, old := range all {
		stays := slices.ContainsFunc(want, func(c Config) bool {
			return c.Host == old.Host && c.Bridge == old.Bridge && c.MAC == old.MAC && c.Driver == old.Driver && (c.AntiSpoofing == old.AntiSpoofing || c.Driver == "")
		})
		if _, err := netlink.LinkByName(old.Host); stays && err == nil { // the guest can delete its end
			now = append(now, old)
		} else {
			errs = append(errs, Interfaces{old}.Detach())
		}
	}
	for _, c := range want {
		i := slices.IndexFunc(now, func(old Config) bool { return old.Host == c.Host })
		if i < 0 {
			err := Attach(ctx, c, pid)
			if err == nil {
				now, err = append(now, c), Announce(context.WithoutCancel(ctx), c)
			}
			errs = append(errs, err)
		} else if err := change(ctx, now[i], c, pid); err != nil {
			errs = append(errs, fmt.Errorf("change %s: %w", c.guest(), err), driverOf(c.Driver).withdraw(c.without(now[i])))
		} else {
			now[i] = c
		}
	}
	slices.SortFunc(now, func(a, b Config) int { return cmp.Compare(a.Host, b.Host) })
	kept := want.addresses()
	gone := slices.DeleteFunc(all.addresses(), func(ip netip.Addr) bool { return slices.Contains(kept, ip) })
	return now, errors.Join(append(errs, abortConnections(pid, gone))...)
}

func (all Interfaces) addresses() (ips []netip.Addr) {
	for _, c := range all {
		for _, a := range c.Addresses {
			ips = append(ips, cluster.AddrOf(a))
		}
	}
	return ips
}

// without returns c with only those addresses and routes that o does not have.
func (c Config) without(o Config) Config {
	c.Addresses = slices.DeleteFunc(slices.Clone(c.Addresses), func(a string) bool { return slices.Contains(o.Addresses, a) })
	c.Routes = slices.DeleteFunc(slices.Clone(c.Routes), func(r Route) bool { return slices.Contains(o.Routes, r) })
	if c.Gateway == o.Gateway {
		c.Gateway = ""
	}
	return c
}

func change(ctx context.Context, old, c Config, pid int) error {
	host, err := netlink.LinkByName(c.Host)
	if err != nil {
		return err
	}
	if c.Rate == 0 && old.Rate != 0 {
		err = unlimit(host)
	} else if c.Rate != old.Rate {
		err = limit(host, c)
	}
	if err != nil || slices.Equal(old.Addresses, c.Addresses) && slices.Equal(old.Routes, c.Routes) && old.Gateway == c.Gateway && old.AntiSpoofing == c.AntiSpoofing {
		return err
	}
	d := driverOf(c.Driver)
	if err := cmp.Or(protect(host, c), d.withdraw(old.without(c)), d.publish(c), readdress(old, c, pid)); err != nil {
		return err
	}
	return Announce(context.WithoutCancel(ctx), c)
}

// readdress changes the container's end.
func readdress(old, c Config, pid int) error {
	gone, goneRoutes, err := old.without(c).parse()
	if err != nil {
		return err
	}
	ns, h, err := enter(pid)
	if err != nil {
		return err
	}
	defer ns.Close()
	defer h.Close()
	eth, err := h.LinkByName(c.guest())
	if err != nil {
		return err
	}
	for _, r := range goneRoutes {
		r.LinkIndex = eth.Attrs().Index
		if err := h.RouteDel(r); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("remove the route by %s: %w", r.Gw, err)
		}
	}
	err = within(ns, func() error {
		// Else the kernel removes all addresses of a subnet with its first one.
		promote := sysctlPath("ipv4/conf", c.guest(), "promote_secondaries")
		setting, err := os.ReadFile(promote)
		if err != nil {
			return err
		}
		errs := []error{os.WriteFile(promote, []byte("1"), 0)}
		for _, a := range gone {
			if err := h.AddrDel(eth, a); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
				errs = append(errs, fmt.Errorf("remove %s: %w", a.IPNet, err))
			}
		}
		return errors.Join(append(errs, os.WriteFile(promote, setting, 0))...)
	})
	if err != nil {
		return err
	}
	return configure(h, c) // also the routes that went with a last address
}
