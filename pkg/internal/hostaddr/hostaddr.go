// Package hostaddr finds the addresses by which others know this host.
package hostaddr

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Own returns the MAC and IP addresses of each device that has a global address, and of the named devices. Other devices, such as the
// ports of containers, come and go. Of more than [cluster.MaxHostAddresses], MAC addresses and those that came first are returned.
func Own(devices ...string) (cluster.AddressSet, error) {
	addrs, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	for try := 0; try < 10 && errors.Is(err, netlink.ErrDumpInterrupted); try++ {
		addrs, err = netlink.AddrList(nil, netlink.FAMILY_ALL)
	}
	if err != nil {
		return "", fmt.Errorf("list the host's addresses: %w", err)
	}
	links := map[int]*netlink.LinkAttrs{}
	var macs, ips []string
	add := func(l netlink.Link, failure error) {
		if failure == nil && links[l.Attrs().Index] == nil {
			links[l.Attrs().Index] = l.Attrs()
			macs = append(macs, l.Attrs().HardwareAddr.String())
		} else if !errors.As(failure, new(netlink.LinkNotFoundError)) {
			err = errors.Join(err, failure)
		}
	}
	for _, name := range devices {
		add(netlink.LinkByName(name))
	}
	for _, a := range addrs {
		if a.Scope == unix.RT_SCOPE_UNIVERSE && links[a.LinkIndex] == nil {
			add(netlink.LinkByIndex(a.LinkIndex))
		}
	}
	for _, a := range addrs {
		// The gateway addresses of an overlay follow the network's record, not this host.
		if l := links[a.LinkIndex]; l != nil && !(cluster.IsNetworkBridge(l.Name) && a.Scope == unix.RT_SCOPE_UNIVERSE) {
			ips = append(ips, a.IP.String())
		}
	}
	all := slices.Concat(macs[:min(len(macs), cluster.MaxHostAddresses/4)], ips)
	return cluster.NewAddressSet(all[:min(len(all), cluster.MaxHostAddresses)]...), err
}
