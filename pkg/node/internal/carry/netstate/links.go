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
	// savedIndex stands for eth0's index in saved state. The real one depends on the host's kernel modules.
	savedIndex = 1 << 30
	linkFlags  = unix.IFF_UP | unix.IFF_NOARP | unix.IFF_PROMISC | unix.IFF_ALLMULTI | unix.IFF_MULTICAST | unix.IFF_DYNAMIC
)

// fallbackDevices appear in every network namespace of a host that has loaded their modules.
var fallbackDevices = []string{"tunl0", "sit0", "gre0", "gretap0", "erspan0", "ip_vti0", "ip6_vti0", "ip6tnl0", "ip6gre0"}

type link struct {
	Name     string
	Flags    uint32
	Settings nlmsg.Attrs
	Tunnel   bool        // a tun or tap device: see [Tunnels]
	tun      nlmsg.Attrs // then its IFLA_TUN_*
	kind     uint16      // ARPHRD_*
	carrier  bool
	index    uint32
	mac      []byte

	raw       nlmsg.Attrs
	rareFlags uint32
}

func links(g *carry.Guest) ([]link, error) {
	type key struct{}
	return carry.Snapshot(g, key{}, func() (all []link, err error) {
		dump, err := g.Dump(unix.NETLINK_ROUTE, unix.RTM_GETLINK, make([]byte, unix.SizeofIfInfomsg))
		for _, m := range dump {
			l := link{
				Name: m.Attrs.Text(unix.IFLA_IFNAME), Flags: native.Uint32(m.Header[8:]) & linkFlags,
				Settings: m.Attrs, index: native.Uint32(m.Header[4:]), mac: m.Attrs.Get(unix.IFLA_ADDRESS),
				raw: m.Attrs, rareFlags: native.Uint32(m.Header[8:]) & rareFlags,
			}
			l.Settings = l.settings()
			if info := m.Attrs.Get(unix.IFLA_LINKINFO); info.Text(unix.IFLA_INFO_KIND) == "tun" {
				l.Tunnel, l.tun = true, info.Get(unix.IFLA_INFO_DATA)
				l.kind, l.carrier = native.Uint16(m.Header[2:]), m.Attrs.BigEndian(unix.IFLA_CARRIER) != 0
			}
			if l.Flags&unix.IFF_UP != 0 || !slices.Contains(fallbackDevices, l.Name) {
				all = append(all, l)
			}
		}
		return all, err
	})
}

func (l link) settings() nlmsg.Attrs { return l.Settings.Only(commonAttrs...) }

func (l link) restore(c *nlmsg.Conn) error {
	header := native.AppendUint32(native.AppendUint32(make([]byte, 8), l.Flags), linkFlags)
	if err := c.Do(nlmsg.Message{Type: unix.RTM_SETLINK, Header: header, Attrs: l.settings().AddText(unix.IFLA_IFNAME, l.Name)}); err != nil {
		return fmt.Errorf("configure %s: %w", l.Name, err)
	}
	return nil
}

// Indexes holds the indexes of a container's Ethernet devices by their numbers; 0: it has no such device.
type Indexes [cluster.MaxInterfaces]uint32

// Translate returns the index that a device has in to; any other index stays.
func (from Indexes) Translate(index uint32, to Indexes) uint32 {
	if i := slices.Index(from[:], index); i >= 0 && index != 0 {
		return to[i]
	}
	return index
}

// DeviceIndexes finds the container's Ethernet devices.
func DeviceIndexes(g *carry.Guest) (indexes Indexes, err error) {
	all, err := links(g)
	for _, l := range all {
		if number, ok := cluster.InterfaceNumber(l.Name); ok {
			indexes[number] = l.index
		}
	}
	return indexes, err
}

// routedIndexes maps the indexes of a container's devices to those that stand for them in saved objects, and back. Tunnels follow the interfaces, by name.
func routedIndexes(g *carry.Guest) (toSaved, fromSaved map[uint32]uint32, err error) {
	ethernet, err := DeviceIndexes(g)
	if err != nil {
		return nil, nil, err
	}
	tunnels, err := tunnelLinks(g)
	slices.SortFunc(tunnels, func(a, b link) int { return strings.Compare(a.Name, b.Name) })
	all := ethernet[:]
	for _, l := range tunnels {
		all = append(all, l.index)
	}
	toSaved, fromSaved = map[uint32]uint32{}, map[uint32]uint32{}
	for i, index := range all {
		if saved := savedIndex + uint32(i); index != 0 {
			toSaved[index], fromSaved[saved] = saved, index
		}
	}
	return toSaved, fromSaved, err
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
	macs := map[string]net.HardwareAddr{}
	for i, f := range g.Container.Spec.Net.All() {
		macs[f.Name], _ = net.ParseMAC(f.MAC)
		if i > 0 && !slices.ContainsFunc(all, func(l link) bool { return l.Name == f.Name }) {
			block("it has removed or renamed %s", f.Name)
		}
	}
	for _, l := range all {
		switch mac, given := macs[l.Name]; {
		case l.Name == "lo" || l.Tunnel:
		case !given:
			block("it has created a network device of its own, %q", l.Name)
		case l.Flags&unix.IFF_UP == 0:
			block("it has set %s down", l.Name)
		case mac != nil && !bytes.Equal(l.mac, mac):
			block("the MAC address of %s was changed, and is not %s", l.Name, mac)
		}
	}
	used, err := objects(g)
	if err != nil {
		return nil, err
	}
	for _, m := range used {
		for _, field := range kindOf(m).indexes(m) {
			if len(field) >= 4 && native.Uint32(field) > 0 && native.Uint32(field) < savedIndex && len(found) == 0 &&
				!slices.ContainsFunc(all, func(l link) bool { return l.index == native.Uint32(field) }) {
				block("it has %s on one of the kernel's own tunnel devices", kindOf(m).name)
			}
		}
	}
	rest, err := uncarried(g)
	for _, what := range rest {
		block("it has %s", what)
	}
	return found, err
}
