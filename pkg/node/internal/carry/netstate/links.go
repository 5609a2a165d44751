// Package netstate has the units for a container's network configuration: links, addresses, routes, rules and sysctls.
package netstate

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

var native = binary.NativeEndian

const (
	device = "eth0"
	// savedIndex stands for the device's index in saved state. The real one depends on the host's kernel modules.
	savedIndex = 1 << 30
	linkFlags  = unix.IFF_UP | unix.IFF_NOARP | unix.IFF_PROMISC | unix.IFF_ALLMULTI | unix.IFF_MULTICAST | unix.IFF_DYNAMIC
)

// fallbackDevices appear in every network namespace of a host that has loaded their modules.
var fallbackDevices = []string{"tunl0", "sit0", "gre0", "gretap0", "erspan0", "ip_vti0", "ip6_vti0", "ip6tnl0", "ip6gre0"}

type link struct {
	Name     string
	Flags    uint32
	Settings nlmsg.Attrs
	index    uint32
	mac      []byte
}

func links(g *carry.Guest) ([]link, error) {
	type key struct{}
	return carry.Snapshot(g, key{}, func() (all []link, err error) {
		dump, err := g.Dump(unix.NETLINK_ROUTE, unix.RTM_GETLINK, make([]byte, unix.SizeofIfInfomsg))
		for _, m := range dump {
			l := link{
				Name: m.Attrs.Text(unix.IFLA_IFNAME), Flags: native.Uint32(m.Header[8:]) & linkFlags,
				Settings: m.Attrs, index: native.Uint32(m.Header[4:]), mac: m.Attrs.Get(unix.IFLA_ADDRESS),
			}
			l.Settings = l.settings()
			if l.Flags&unix.IFF_UP != 0 || !slices.Contains(fallbackDevices, l.Name) {
				all = append(all, l)
			}
		}
		return all, err
	})
}

func (l link) settings() nlmsg.Attrs {
	return l.Settings.Only(unix.IFLA_MTU, unix.IFLA_TXQLEN, unix.IFLA_IFALIAS, unix.IFLA_GROUP)
}

func (l link) restore(c *nlmsg.Conn) error {
	header := native.AppendUint32(native.AppendUint32(make([]byte, 8), l.Flags), linkFlags)
	if err := c.Do(nlmsg.Message{Type: unix.RTM_SETLINK, Header: header, Attrs: l.settings().AddText(unix.IFLA_IFNAME, l.Name)}); err != nil {
		return fmt.Errorf("configure %s: %w", l.Name, err)
	}
	return nil
}

// DeviceIndex is the index of the container's Ethernet device, 0 if it has none.
func DeviceIndex(g *carry.Guest) (uint32, error) {
	all, err := links(g)
	if i := slices.IndexFunc(all, func(l link) bool { return l.Name == device }); i >= 0 {
		return all[i].index, nil
	}
	return 0, err
}

// Detect finds network state that no unit restores.
func (*Routing) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	block := func(format string, args ...any) {
		found = append(found, cluster.Blocker{Code: "network", Reason: fmt.Sprintf(format, args...), Remedy: "undo that, or " + carry.RestartRemedy})
	}
	all, err := links(g)
	if err != nil {
		return nil, err
	}
	mac, _ := net.ParseMAC(g.Container.Spec.Net.MAC)
	for _, l := range all {
		switch {
		case l.Name == "lo":
		case l.Name != device:
			block("it has made a network device of its own, %q", l.Name)
		case l.Flags&unix.IFF_UP == 0:
			block("it has set %s down", device)
		case mac != nil && !bytes.Equal(l.mac, mac):
			block("the MAC address of %s was changed, and is not %s", device, mac)
		}
	}
	const sizeofTcmsg, tcaKind = 20, 1
	qdiscs, err := g.Dump(unix.NETLINK_ROUTE, unix.RTM_GETQDISC, make([]byte, sizeofTcmsg))
	if err != nil {
		return nil, err
	}
	for _, q := range qdiscs {
		if handle := native.Uint32(q.Header[8:]); handle != 0 { // the kernel's defaults have none
			block("it has set up traffic control (qdisc %s)", q.Attrs.Text(tcaKind))
		}
	}
	const xfrmGetSA, xfrmGetPolicy = 0x12, 0x15
	for _, request := range []uint16{xfrmGetSA, xfrmGetPolicy} {
		entries, err := g.Dump(unix.NETLINK_XFRM, request, nil)
		if err != nil {
			return nil, err
		}
		if len(entries) > 0 {
			block("it has set up IPsec")
		}
	}
	for _, table := range []struct {
		file, what string
		headLines  int
	}{{"ip_vs", "IPVS services", 3}, {"ip_mr_vif", "multicast routing", 1}, {"ip6_mr_vif", "IPv6 multicast routing", 1}} {
		if text, _ := carry.ReadFile(g.Proc("net/" + table.file)); strings.Count(text, "\n") > table.headLines {
			block("it has set up %s", table.what)
		}
	}
	return found, nil
}
