package netstate

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

const (
	// TunFeature is the feature by which CRIU attaches descriptors to the devices that [Tunnels] makes.
	TunFeature = "tun"
	// TunPath is what a descriptor of a tun device was opened by.
	TunPath = "/dev/net/tun"
)

// Tunnels is the unit for tun devices and their unread packets. [Routing] configures the devices, so it has to follow.
type Tunnels struct{ Devices []tunnel }

type tunnel struct {
	Name         string
	Index        uint32
	PacketInfo   bool   // packets are read with a header
	Owner, Group *int64 // in the container; nil: none
	Unread       []packet
}

// Name implements [carry.Unit].
func (*Tunnels) Name() string { return "tunnels" }

func tunnelLinks(g *carry.Guest) ([]link, error) {
	all, err := links(g)
	return slices.DeleteFunc(slices.Clone(all), func(l link) bool { return !l.Tunnel }), err
}

// tunIs reads one of the flags among the attributes IFLA_TUN_*.
func (l link) tunIs(attr uint16) bool { return l.tun.BigEndian(attr) != 0 }

// oddTunnel says what keeps a tun device from being carried, or returns "".
func (l link) oddTunnel() string {
	_, likeEthernet := cluster.InterfaceNumber(l.Name)
	switch {
	case l.tun.BigEndian(unix.IFLA_TUN_TYPE) != unix.IFF_TUN:
		return "is a tap device"
	case l.tunIs(unix.IFLA_TUN_MULTI_QUEUE):
		return "has several queues"
	case l.tunIs(unix.IFLA_TUN_VNET_HDR):
		return "uses virtio headers"
	case l.kind != unix.ARPHRD_NONE:
		return "has another link type"
	case likeEthernet:
		return "has the name of an interface"
	}
	return ""
}

// attached calls visit once for each device that a descriptor is attached to, with the flags of TUNGETIFF.
func attached(g *carry.Guest, visit func(fd int, name string, flags uint16) error) error {
	seen := map[string]bool{}
	return g.EachFile(TunPath, func(f carry.File) error {
		return f.With(func(fd int) error {
			var st unix.Stat_t
			if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFCHR || st.Rdev != unix.Mkdev(10, 200) {
				return err
			}
			var req unix.Ifreq
			err := unix.IoctlIfreq(fd, unix.TUNGETIFF, &req)
			if errors.Is(err, unix.EBADFD) || err == nil && seen[req.Name()] { // the former: it is only open
				return nil
			}
			if err != nil {
				return os.NewSyscallError("TUNGETIFF", err)
			}
			seen[req.Name()] = true
			return visit(fd, req.Name(), req.Uint16())
		})
	})
}

// Detect implements [carry.Detector].
func (*Tunnels) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	all, err := tunnelLinks(g)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	flags := map[string]uint16{}
	if err := attached(g, func(_ int, name string, f uint16) error { flags[name] = f; return nil }); err != nil {
		return nil, err
	}
	hops, err := g.Dump(unix.NETLINK_ROUTE, unix.RTM_GETNEXTHOP, make([]byte, nexthops.headerSize))
	if err != nil {
		return nil, err
	}
	offloads, err := readOffloads(g)
	if err != nil {
		return nil, err
	}
	for _, l := range all {
		f, held := flags[l.Name]
		why, remedy := l.oddTunnel(), "remove it, or "+carry.RestartRemedy
		switch {
		case why != "":
		case !g.CRIUHas(TunFeature):
			why, remedy = "is a tun device", carry.NeedsCRIU
		case f&(unix.IFF_NAPI|unix.IFF_NAPI_FRAGS) != 0:
			why = "uses NAPI"
		case slices.Contains(offloads[l.Name].active, "tx-checksum-ip-generic"): // each of them needs that one
			why = "has the offloads of TUNSETOFFLOAD"
		case !held && (l.carrier || !l.tunIs(unix.IFLA_TUN_PERSIST)):
			why = "is attached to a descriptor that no process has open as " + TunPath
		case held && !l.carrier:
			why = "has its carrier turned off"
		case slices.ContainsFunc(hops, func(m nlmsg.Message) bool { return m.Attrs.Uint32(unix.NHA_OIF) == l.index }):
			why = "is that of a nexthop object" // which needs a carrier, and that comes with the descriptor
		default:
			continue
		}
		found = append(found, cluster.Blocker{Code: "network", Reason: fmt.Sprintf("its network device %q %s", l.Name, why), Remedy: remedy})
	}
	return found, nil
}

// Frozen implements [carry.Freezer].
func (u *Tunnels) Frozen(g *carry.Guest) error {
	all, err := tunnelLinks(g)
	if err != nil || len(all) == 0 {
		return err
	}
	if err := carry.Refuse(u.Detect(g)); err != nil {
		return err
	}
	id := func(attr nlmsg.Attrs) *int64 {
		if len(attr) < 4 {
			return nil
		}
		return new(int64(native.Uint32(attr)) - int64(g.IDBase()))
	}
	u.Devices = nil
	for _, l := range all {
		u.Devices = append(u.Devices, tunnel{
			Name: l.Name, Index: l.index, PacketInfo: l.tunIs(unix.IFLA_TUN_PI), Owner: id(l.tun.Get(unix.IFLA_TUN_OWNER)), Group: id(l.tun.Get(unix.IFLA_TUN_GROUP)),
		})
	}
	return attached(g, func(fd int, name string, _ uint16) (err error) {
		i := slices.IndexFunc(all, func(l link) bool { return l.Name == name })
		if i < 0 {
			return fmt.Errorf("its tun device %q is in another network namespace", name)
		}
		if all[i].Flags&unix.IFF_UP == 0 { // nothing could be put back
			return nil
		}
		t := &u.Devices[i]
		t.Unread, err = takePackets(fd, t.PacketInfo)
		return errors.Join(err, queuePackets(g, t.Index, t.Unread))
	})
}

// Restore implements [carry.Restorer].
func (u *Tunnels) Restore(g *carry.Guest, stage carry.Stage) error {
	for i := range u.Devices {
		var err error
		switch t := &u.Devices[i]; stage {
		case carry.Network:
			err = t.create(g)
		case carry.Restored:
			err = queuePackets(g, t.Index, t.Unread)
		}
		if err != nil {
			return fmt.Errorf("tun device %q: %w", u.Devices[i].Name, err)
		}
	}
	return nil
}

func (t *tunnel) create(g *carry.Guest) error {
	if !slices.Contains(g.Container.Spec.Devices, cluster.DeviceTun) {
		return errors.New("the container lacks --device tun")
	}
	return t.make(g)
}

// make makes the device persistent: CRIU undoes that where it was not. It keeps its index if that is free.
func (t *tunnel) make(g *carry.Guest) error {
	defer g.Refresh()
	all, err := g.Dump(unix.NETLINK_ROUTE, unix.RTM_GETLINK, make([]byte, unix.SizeofIfInfomsg))
	if err != nil {
		return err
	}
	for slices.ContainsFunc(all, func(m nlmsg.Message) bool { return native.Uint32(m.Header[4:]) == t.Index }) {
		t.Index++
	}
	req, err := unix.NewIfreq(t.Name)
	if err != nil {
		return err
	}
	req.SetUint16(unix.IFF_TUN | unix.IFF_TUN_EXCL | unix.IFF_NO_PI)
	if t.PacketInfo {
		req.SetUint16(req.Uint16() &^ unix.IFF_NO_PI)
	}
	return g.Inside(func() error {
		fd, err := unix.Open(TunPath, unix.O_RDWR|unix.O_CLOEXEC, 0)
		if err != nil {
			return fmt.Errorf("open %s: %w", TunPath, err)
		}
		defer unix.Close(fd)
		if err := errors.Join(unix.IoctlSetPointerInt(fd, unix.TUNSETIFINDEX, int(t.Index)), unix.IoctlIfreq(fd, unix.TUNSETIFF, req)); err != nil {
			return os.NewSyscallError("TUNSETIFF", err)
		}
		for request, id := range map[uint]*int64{unix.TUNSETOWNER: t.Owner, unix.TUNSETGROUP: t.Group} {
			if id != nil {
				err = errors.Join(err, unix.IoctlSetInt(fd, request, int(*id+int64(g.IDBase()))))
			}
		}
		return errors.Join(err, unix.IoctlSetInt(fd, unix.TUNSETPERSIST, 1))
	})
}
