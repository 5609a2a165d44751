package network

import (
	"net"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestLimitOfLeases(t *testing.T) {
	var addrs []netlink.Addr
	for i := range byte(100) {
		addrs = append(addrs, netlink.Addr{IPNet: &net.IPNet{IP: net.IP{192, 0, 2, i + 1}, Mask: net.CIDRMask(24, 32)}})
	}
	limittest.Measured(t, "leased addresses of an interface", len(Config{DHCP: true}.leases(&netlink.Veth{}, addrs)))
}
