package netstate

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Devices is the unit for the settings that devices rarely get. It holds only how they differ from new devices. It precedes [Sysctls]:
// the kernel takes a token only while the device accepts router advertisements.
//
// An agent that has this unit also restores [Routing.Further], and rules for users.
type Devices struct{ Changed map[string]settings }

type settings struct {
	Flags      uint32
	Attrs      nlmsg.Attrs
	OtherNames nlmsg.Attrs
	Token      []byte
	Listed     [][]byte // further hardware addresses
	On, Off    []string // offloads
}

// Name implements [carry.Unit].
func (*Devices) Name() string { return "device-settings" }

const (
	rareFlags    = unix.IFF_DEBUG | unix.IFF_NOTRAILERS | unix.IFF_PORTSEL | unix.IFF_AUTOMEDIA
	iflaHeadroom = 68
	// The last attributes of each family in IFLA_AF_SPEC that are sysctls, counters or the token.
	lastOfInet, lastOfInet6 = unix.IFLA_INET_CONF, unix.IFLA_INET6_RA_MTU
)

// An attribute of a link is carried by [Routing] or by [Devices], or is derived from traffic, the host and other state. Any other must be as in a new device.
var (
	commonAttrs = []uint16{unix.IFLA_MTU, unix.IFLA_TXQLEN, unix.IFLA_IFALIAS, unix.IFLA_GROUP}
	rareAttrs   = []uint16{
		unix.IFLA_BROADCAST, unix.IFLA_GSO_MAX_SIZE, unix.IFLA_GSO_MAX_SEGS, unix.IFLA_GRO_MAX_SIZE, unix.IFLA_GSO_IPV4_MAX_SIZE, unix.IFLA_GRO_IPV4_MAX_SIZE,
	}
	derivedAttrs = []uint16{
		unix.IFLA_IFNAME, unix.IFLA_STATS, unix.IFLA_STATS64, unix.IFLA_PAD, unix.IFLA_QDISC, unix.IFLA_PROMISCUITY, unix.IFLA_ALLMULTI, unix.IFLA_OPERSTATE,
		unix.IFLA_CARRIER, unix.IFLA_CARRIER_CHANGES, unix.IFLA_CARRIER_UP_COUNT, unix.IFLA_CARRIER_DOWN_COUNT, unix.IFLA_LINK, unix.IFLA_LINK_NETNSID,
		unix.IFLA_NUM_TX_QUEUES, unix.IFLA_NUM_RX_QUEUES, iflaHeadroom, unix.IFLA_LINKINFO, unix.IFLA_AF_SPEC,
	}
)

// surveyDevices reads what no unit carries of each device.
func surveyDevices(g *carry.Guest, families []family, like *survey) (map[string]map[string]string, error) {
	all, err := links(g)
	if err != nil {
		return nil, err
	}
	devices := map[string]map[string]string{}
	for _, l := range all {
		devices[l.Name] = l.uncarried()
	}
	f := named(families, ethtool)
	for _, command := range f.dumps {
		what := ethtoolSetting(command)
		if slices.Contains(notSettings, command) || like != nil && like.devices["lo"][what]+like.devices[device][what]+like.devices[freshTunnel][what] == "" {
			continue
		}
		answers, err := askEthtool(g, f, command)
		if err != nil && err != errUnanswered {
			return nil, err
		}
		for _, l := range all {
			if answer, ok := answers[l.Name]; ok && !(l.Tunnel && command == unix.ETHTOOL_MSG_CHANNELS_GET) { // those are its descriptors
				devices[l.Name][what] = hex.EncodeToString(answer)
			}
		}
	}
	return devices, nil
}

func (l link) uncarried() map[string]string {
	const testing, dormant = 4, 5
	names := map[uint16]string{unix.IFLA_LINKMODE: "the link mode", unix.IFLA_MASTER: "the master", unix.IFLA_XDP: "the XDP program"}
	found := map[string]string{}
	for a := range l.raw.Without(slices.Concat(commonAttrs, rareAttrs, derivedAttrs, []uint16{unix.IFLA_ADDRESS, unix.IFLA_PROP_LIST})...).All {
		name, ok := names[a.Type]
		if !ok {
			name = fmt.Sprint("the attribute ", a.Type)
		}
		found[name] = "=" + hex.EncodeToString(a.Value)
	}
	for family := range l.raw.Get(unix.IFLA_AF_SPEC).All {
		for a := range family.Value.All {
			if a.Type > map[uint16]uint16{unix.AF_INET: lastOfInet, unix.AF_INET6: lastOfInet6}[family.Type] && slices.Max(append(bytes.Clone(a.Value), 0)) != 0 {
				found[fmt.Sprintf("the attribute %d for address family %d", a.Type, family.Type)] = hex.EncodeToString(a.Value)
			}
		}
	}
	if state := l.raw.BigEndian(unix.IFLA_OPERSTATE); state == testing || state == dormant {
		found["the operational state"] = fmt.Sprint(state)
	}
	return found
}

// readSettings returns them by device, with all offloads that are wanted in On.
func readSettings(g *carry.Guest) (map[string]settings, error) {
	all, err := links(g)
	if err != nil {
		return nil, err
	}
	offloads, err := readOffloads(g)
	if err != nil {
		return nil, err
	}
	listed, err := listedAddresses(g)
	found := map[string]settings{}
	for _, l := range all {
		s := settings{
			Flags: l.rareFlags, Attrs: l.raw.Only(rareAttrs...), OtherNames: l.raw.Get(unix.IFLA_PROP_LIST), Listed: listed[l.index],
			On: offloads[l.Name].wanted,
		}
		if l.Name == "lo" { // that of an interface is in the record
			s.Attrs = append(s.Attrs, l.raw.Only(unix.IFLA_ADDRESS)...)
		}
		if token := l.raw.Get(unix.IFLA_AF_SPEC).Get(unix.AF_INET6).Get(unix.IFLA_INET6_TOKEN); bytes.Count(token, []byte{0}) < len(token) {
			s.Token = token
		}
		found[l.Name] = s
	}
	return found, err
}

// listedAddresses returns, by device, the hardware addresses that have been added, but for the multicast groups of sockets and of the kernel.
func listedAddresses(g *carry.Guest) (map[uint32][][]byte, error) {
	found := map[uint32][][]byte{}
	text, err := proc.ReadFile(g.Proc("net/dev_mcast"))
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(text) {
		var index, users, added uint32
		var name string
		var address []byte
		if _, err := fmt.Sscanf(line, "%d %s %d %d %x", &index, &name, &users, &added, &address); err == nil && added != 0 {
			found[index] = append(found[index], address)
		}
	}
	all, err := g.Dump(unix.NETLINK_ROUTE, unix.RTM_GETNEIGH, append([]byte{unix.AF_BRIDGE}, make([]byte, unix.SizeofNdMsg-1)...))
	for _, m := range all {
		if index, address := native.Uint32(m.Header[4:]), m.Attrs.Get(unix.NDA_LLADDR); len(address) > 0 && address[0]&1 == 0 {
			found[index] = append(found[index], address)
		}
	}
	return found, err
}

// Save implements [carry.Saver].
func (u *Devices) Save(g *carry.Guest) error {
	all, err := links(g)
	if err != nil {
		return err
	}
	f, err := freshFor(all, false)
	if err != nil {
		return err
	}
	have, err := readSettings(g)
	if err != nil {
		return err
	}
	u.Changed = map[string]settings{}
	for _, l := range all {
		s, usual := have[l.Name], f.settings[l.model()]
		if s.On, s.Off = without(s.On, usual.On), without(usual.On, s.On); bytes.Equal(s.Attrs, usual.Attrs) {
			s.Attrs = nil
		}
		if l.model() != "" && !reflect.DeepEqual(s, settings{}) {
			u.Changed[l.Name] = s
			g.Require(u, fmt.Sprintf("the other names, offloads or limits of %q", l.Name))
		}
	}
	if !g.Supported(u) {
		return requireFurther(g, u)
	}
	return nil
}

// Restore implements [carry.Restorer].
func (u *Devices) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Network || len(u.Changed) == 0 {
		return nil
	}
	all, err := links(g)
	if err != nil {
		return err
	}
	for _, l := range all {
		if s, ok := u.Changed[l.Name]; ok {
			if err := s.restore(g, l); err != nil {
				return fmt.Errorf("configure %s: %w", l.Name, err)
			}
		}
	}
	return nil
}

func (s settings) restore(g *carry.Guest, l link) error {
	var none nlmsg.Attrs
	header := native.AppendUint32(native.AppendUint32(native.AppendUint32(make([]byte, 4), l.index), s.Flags), rareFlags)
	all := []nlmsg.Message{{Type: unix.RTM_SETLINK, Header: header, Attrs: s.Attrs.Only(append(rareAttrs, unix.IFLA_ADDRESS)...)}}
	if s.Token != nil {
		all[0].Attrs = all[0].Attrs.Nest(unix.IFLA_AF_SPEC, none.Nest(unix.AF_INET6, none.Add(unix.IFLA_INET6_TOKEN, s.Token)))
	}
	if len(s.OtherNames) > 0 {
		all = append(all, nlmsg.Message{Type: unix.RTM_NEWLINKPROP, Header: header, Attrs: none.Nest(unix.IFLA_PROP_LIST, s.OtherNames)})
	}
	for _, address := range s.Listed {
		if len(address) > 0 && address[0]&1 != 0 {
			if err := joinGroup(g, l.Name, address); err != nil {
				return err
			}
			continue
		}
		header := append(native.AppendUint16(native.AppendUint32([]byte{unix.AF_BRIDGE, 0, 0, 0}, l.index), unix.NUD_PERMANENT), unix.NTF_SELF, 0)
		all = append(all, nlmsg.Message{Type: unix.RTM_NEWNEIGH, Flags: unix.NLM_F_CREATE, Header: header, Attrs: none.Add(unix.NDA_LLADDR, address)})
	}
	c, err := g.Netlink(unix.NETLINK_ROUTE)
	if err == nil {
		err = c.Do(all...)
	}
	if err != nil || len(s.On)+len(s.Off) == 0 {
		return err
	}
	return setOffloads(g, l.Name, s.On, s.Off)
}

// joinGroup cannot use netlink, which takes the groups of LLDP and the like for unicast addresses.
func joinGroup(g *carry.Guest, name string, address []byte) error {
	fd, err := g.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	var request [40]byte // struct ifreq
	copy(request[:unix.IFNAMSIZ-1], name)
	copy(request[unix.IFNAMSIZ+2:], address)
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SIOCADDMULTI, uintptr(unsafe.Pointer(&request))); errno != 0 {
		return os.NewSyscallError("SIOCADDMULTI", errno)
	}
	return nil
}

func without(a, b []string) (rest []string) {
	for _, name := range a {
		if !slices.Contains(b, name) {
			rest = append(rest, name)
		}
	}
	return rest
}
