package sockets

import (
	"errors"
	"fmt"
	"math/bits"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/netstate"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/packet"
)

// Options is the unit for socket options, multicast memberships, socket owners and the identifiers of ping sockets.
type Options struct {
	Sockets []settings
	Device  uint32           // the index of the container's device on the source
	Devices netstate.Indexes // of all interfaces; an older source sends only Device

	peekOffsets map[uint64][]byte
}

type settings struct {
	Ref      carry.Ref
	UID, GID uint32 // SO_REUSEPORT, routing rules and firewalls look at them
	Options  []option
	Ping     packet.Flow
	Raw      packet.Flow
}

type option struct {
	Level, Name int
	Value       []byte
}

// Name implements [carry.Unit].
func (*Options) Name() string { return "socket-options" }

// Detect finds the kinds of socket that CRIU does not know, and the options that nothing carries.
func (*Options) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	all, err := g.Sockets()
	unknown := map[carry.Kind]bool{}
	for _, s := range all {
		before := len(found)
		switch {
		case isUnix(s), s.Family == unix.AF_NETLINK && slices.Contains(netlinkProtocols, s.Protocol), s.Family == unix.AF_PACKET, s.TCP(), s.IP() && s.Type == unix.SOCK_RAW:
		case isUDP(s), isPing(s.Kind), s.IP() && s.Protocol == unix.IPPROTO_UDPLITE:
		case s.IP() && s.Protocol == unix.IPPROTO_MPTCP:
			remedy := "set net.mptcp.enabled=0 in the container and restart the process, or " + carry.RestartRemedy
			found = append(found, s.Process.Blocker("socket", "has an MPTCP socket", remedy))
		default:
			reason := fmt.Sprintf("has a socket of family %d and protocol %d, which cannot be dumped", s.Family, s.Protocol)
			found = append(found, s.Process.Blocker("socket", reason, "end it, or "+carry.RestartRemedy))
		}
		unknown[s.Kind] = len(found) > before
	}
	err = errors.Join(err, g.EachSocket(func(s *carry.Socket) bool { return !unknown[s.Kind] && !g.Checked(s.File) }, func(s *carry.Socket, fd int) error {
		what, err := uncarried(g, s.Kind, fd, false)
		if what == "" && err == nil {
			what, err = rejected(g, s.Kind, fd)
		}
		if what != "" {
			found = append(found, optionBlocker(s, what))
		}
		name, _ := unix.Getsockname(fd) // a netlink socket has one
		if n, ok := name.(*unix.SockaddrNetlink); ok && n.Pid == 0 && n.Groups != 0 {
			found = append(found, s.Process.Blocker("socket", "has joined netlink groups with an unbound socket", endIt))
		}
		return err
	}))
	return found, err
}

func optionBlocker(s *carry.Socket, what string) cluster.Blocker {
	return s.Process.Blocker("socket", fmt.Sprintf("has a socket with %s (descriptor %d)", what, s.FD), "have it close the socket, or "+carry.RestartRemedy)
}

// netlinkProtocols are those in which a container's socket has only its groups, or what [LogGroups] looks for.
var netlinkProtocols = []int{
	unix.NETLINK_ROUTE, unix.NETLINK_USERSOCK, unix.NETLINK_SOCK_DIAG, unix.NETLINK_XFRM, unix.NETLINK_SELINUX, unix.NETLINK_AUDIT,
	unix.NETLINK_FIB_LOOKUP, unix.NETLINK_CONNECTOR, unix.NETLINK_NETFILTER, unix.NETLINK_KOBJECT_UEVENT, unix.NETLINK_GENERIC,
}

func isPing(k carry.Kind) bool {
	return k.IP() && k.Type == unix.SOCK_DGRAM && (k.Protocol == unix.IPPROTO_ICMP || k.Protocol == unix.IPPROTO_ICMPV6)
}

// Frozen notes SO_PEEK_OFF, which CRIU changes while it dumps.
func (u *Options) Frozen(g *carry.Guest) error {
	u.peekOffsets = map[uint64][]byte{}
	all, err := g.Sockets()
	for _, s := range all {
		if (isUnix(s) || isUDP(s)) && s.Borrowed >= 0 {
			u.peekOffsets[s.Inode] = native.AppendUint32(nil, uint32(s.Borrowed))
		}
	}
	return err
}

// Save implements [carry.Saver].
func (u *Options) Save(g *carry.Guest) (err error) {
	if u.Devices, err = netstate.DeviceIndexes(g); err != nil {
		return err
	}
	u.Device = u.Devices[0]
	return g.EachSocket(func(*carry.Socket) bool { return true }, func(s *carry.Socket, fd int) error {
		if what, err := uncarried(g, s.Kind, fd, true); err != nil {
			return err
		} else if what != "" {
			return cluster.Blockers{optionBlocker(s, what)}
		}
		saved := settings{Ref: s.Ref(), UID: s.UID, GID: s.GID}
		var err error
		if s.IP() && !s.TCP() {
			if saved.Options, err = memberships(g, fd); err != nil {
				return err
			}
		}
		changed, err := carried(g, s.Kind, fd)
		saved.Options = append(saved.Options, changed...)
		if offset := u.peekOffsets[s.Inode]; offset != nil {
			saved.Options = append(saved.Options, option{unix.SOL_SOCKET, unix.SO_PEEK_OFF, offset})
		}
		if isPing(s.Kind) && err == nil {
			saved.Ping, err = readPing(g, s, fd)
		}
		if isRaw(s.Kind) && err == nil {
			saved.Raw, err = readRaw(g, s, fd)
		}
		if len(saved.Options) > 0 {
			g.Require(u, "socket options")
		}
		if len(saved.Options) > 0 || saved.Ping.Local.Port() != 0 || saved.Raw.Local.IsValid() || s.IP() && s.UID != g.IDBase() {
			u.Sockets = append(u.Sockets, saved)
		}
		return err
	})
}

// carried returns the options to set on the target.
func carried(g *carry.Guest, k carry.Kind, fd int) ([]option, error) {
	var state [1]byte
	if k.TCP() {
		if _, err := carry.GetOption(fd, unix.SOL_TCP, unix.TCP_INFO, state[:]); err != nil {
			return nil, err
		}
		if state[0] == unix.BPF_TCP_CLOSE && !hasHadPeer(fd) { // nothing is derived yet, as in a listener
			state[0] = unix.BPF_TCP_LISTEN
		}
	}
	hidden := unreadable(k, fd) // these say more than getsockopt does of the same option
	changed, err := differences(g, k, fd, func(o option) bool {
		return o.carried() && !(k.TCP() && o.derived(state[0])) && !slices.ContainsFunc(hidden, o.is)
	})
	return append(changed, hidden...), err
}

// rejected tries the options of an IP socket on a new one: the kernel may no longer accept a value, such as a device that has gone.
func rejected(g *carry.Guest, k carry.Kind, fd int) (string, error) {
	if !k.IP() || isPing(k) { // the agent may not create that
		return "", nil
	}
	options, err := carried(g, k, fd)
	if err != nil || len(options) == 0 {
		return "", err
	}
	type key string
	return carry.Snapshot(g, key(fmt.Sprintf("%v %#v", k, options)), func() (string, error) {
		trial, err := g.Socket(k.Family, k.Type, k.Protocol)
		if err != nil {
			return "", err
		}
		defer unix.Close(trial)
		for _, o := range options {
			if err := carry.SetOption(trial, o.Level, o.Name, o.Value); err != nil {
				return fmt.Sprintf("%v, whose value cannot be set again (%v)", o, err), nil
			}
		}
		return "", nil
	})
}

func hasHadPeer(fd int) bool {
	_, err := carry.GetOption(fd, unix.SOL_SOCKET, unix.SO_PEERNAME, make([]byte, 2))
	return err != unix.ENOTCONN
}

// Restore implements [carry.Restorer].
func (u *Options) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored || len(u.Sockets) == 0 {
		return nil
	}
	devices, err := netstate.DeviceIndexes(g)
	if err != nil {
		return err
	}
	u.Devices[0] = u.Device
	for _, s := range u.Sockets {
		err := g.With(s.Ref, func(fd int) error {
			for _, o := range s.Options {
				o.reindex(u.Devices, devices)
				if err := carry.SetOption(fd, o.Level, o.Name, o.Value); err != nil {
					return fmt.Errorf("option %d of level %d: %w", o.Name, o.Level, err)
				}
			}
			return errors.Join(unix.Fchown(fd, int(s.UID), int(s.GID)), bindPing(fd, s.Ping), bindRaw(fd, s.Raw))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// reindex adapts an option whose value has a device index.
func (o option) reindex(from, to netstate.Indexes) {
	switch [2]int{o.Level, o.Name} {
	case [2]int{unix.SOL_IP, unix.IP_UNICAST_IF}, [2]int{unix.SOL_IPV6, unix.IPV6_UNICAST_IF}:
		for i := range from {
			from[i], to[i] = bits.ReverseBytes32(from[i]), bits.ReverseBytes32(to[i])
		}
	case [2]int{unix.SOL_IP, unix.MCAST_JOIN_GROUP}, [2]int{unix.SOL_IPV6, unix.MCAST_JOIN_GROUP}:
	case [2]int{unix.SOL_IP, unix.MCAST_MSFILTER}, [2]int{unix.SOL_IPV6, unix.MCAST_MSFILTER}:
	case [2]int{unix.SOL_IPV6, unix.IPV6_MULTICAST_IF}:
	case [2]int{unix.SOL_IP, unix.IP_MULTICAST_IF}:
		o.Value = o.Value[min(8, len(o.Value)):]
	case [2]int{unix.SOL_IPV6, unix.IPV6_PKTINFO}:
		o.Value = o.Value[min(16, len(o.Value)):]
	default:
		return
	}
	if len(o.Value) >= 4 {
		native.PutUint32(o.Value, from.Translate(native.Uint32(o.Value), to))
	}
}

// Inventory implements [carry.Lister].
func (*Options) Inventory(g *carry.Guest) (lines []string, err error) {
	all, err := g.Sockets()
	for _, s := range all {
		lines = append(lines, fmt.Sprintf("socket %d/%d as %v", s.Family, s.Protocol, s.Ref()))
	}
	return lines, err
}
