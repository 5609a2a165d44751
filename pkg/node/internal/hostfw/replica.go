package hostfw

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// replica is a network namespace that stands for the host. It has no link to any other. Each device of the host is a bridge of the same name
// there, with two taps for ports. The kernel forwards a frame within the write to a tap, so nothing is waited for.
type replica struct {
	devices map[string]*standIn
	port    uint16 // of the last flow: connection tracking must not know the next one
	closers []int
	nat     bool
}

type standIn struct {
	netlink.Link
	container, wire end
}

// end is a port with what is behind it.
type end struct {
	fd  int
	mac net.HardwareAddr
}

var (
	hostMAC      = net.HardwareAddr{2, 0, 0, 0, 0, 1}
	containerMAC = net.HardwareAddr{2, 0, 0, 0, 0, 2}
	wireMAC      = net.HardwareAddr{2, 0, 0, 0, 0, 3}
)

// servicePort is where test flows go to. It has no assigned use that a rule would single out.
const servicePort = 47890

// inReplica calls f on a thread in a replica that has the devices of the paths.
func inReplica(paths []Path, f func(*replica) error) error {
	loose := picksUp()
	return thread.Do(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return os.NewSyscallError("unshare", err)
		}
		r := &replica{devices: map[string]*standIn{}, port: 32768}
		defer func() {
			for _, fd := range r.closers {
				unix.Close(fd)
			}
		}()
		err := r.build(paths)
		if err == nil && !loose {
			err = os.WriteFile(pickUp, []byte("0"), 0)
		}
		if err != nil {
			return fmt.Errorf("create a namespace for the test: %w", err)
		}
		return f(r)
	})
}

func (r *replica) build(paths []Path) error {
	for _, kv := range [][2]string{{"ipv4/conf/all/forwarding", "1"}, {"ipv4/conf/all/rp_filter", "0"}, {"ipv4/conf/default/rp_filter", "0"},
		{"ipv6/conf/all/forwarding", "1"}, {"ipv6/conf/default/disable_ipv6", "0"}, {"bridge/bridge-nf-call-iptables", "0"}, {"bridge/bridge-nf-call-ip6tables", "0"}} {
		if err := os.WriteFile("/proc/sys/net/"+kv[0], []byte(kv[1]), 0); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	for _, p := range paths { // before the taps, which would take the indexes
		for _, d := range []Device{p.Device, p.Uplink} {
			if d.Name != "" && r.devices[d.Name] == nil {
				br, err := addBridge(d)
				if err != nil {
					return fmt.Errorf("%s: %w", d.Name, err)
				}
				r.devices[d.Name] = &standIn{Link: br}
			}
		}
	}
	for _, d := range r.devices {
		var errs [2]error
		d.container, errs[0] = r.addPort(d, fmt.Sprint(portPrefixes[0], "0", d.Attrs().Index), containerMAC)
		d.wire, errs[1] = r.addPort(d, fmt.Sprint("wire", d.Attrs().Index), wireMAC)
		if err := cmp.Or(errs[0], errs[1], netlink.LinkSetUp(d.Link)); err != nil { // last, so that it has a carrier at once
			return fmt.Errorf("%s: %w", d.Attrs().Name, err)
		}
	}
	return netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1}})
}

func addBridge(d Device) (netlink.Link, error) {
	flag := map[bool][]byte{false: {0}, true: {1}}
	add := func(index int) error {
		req := nl.NewNetlinkRequest(unix.RTM_NEWLINK, unix.NLM_F_CREATE|unix.NLM_F_EXCL|unix.NLM_F_ACK)
		req.AddData(&nl.IfInfomsg{IfInfomsg: unix.IfInfomsg{Index: int32(index)}})
		req.AddData(nl.NewRtAttr(unix.IFLA_IFNAME, nl.ZeroTerminated(d.Name)))
		req.AddData(nl.NewRtAttr(unix.IFLA_ADDRESS, hostMAC))
		info := nl.NewRtAttr(unix.IFLA_LINKINFO, nil)
		info.AddRtAttr(unix.IFLA_INFO_KIND, nl.ZeroTerminated("bridge"))
		data := info.AddRtAttr(unix.IFLA_INFO_DATA, nil)
		data.AddRtAttr(unix.IFLA_BR_NF_CALL_IPTABLES, flag[d.Filtered4])
		data.AddRtAttr(unix.IFLA_BR_NF_CALL_IP6TABLES, flag[d.Filtered6])
		req.AddData(info)
		_, err := req.Execute(unix.NETLINK_ROUTE, 0)
		return err
	}
	if add(d.Index) != nil { // some modules put a device of their own into every namespace
		if err := add(0); err != nil {
			return nil, err
		}
	}
	return netlink.LinkByName(d.Name)
}

func (r *replica) addPort(br netlink.Link, name string, mac net.HardwareAddr) (end, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return end{}, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	r.closers = append(r.closers, fd)
	ifr, err := unix.NewIfreq(name)
	if err != nil {
		return end{}, err
	}
	ifr.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	// Persistent taps go with the namespace, all at once. Each on its own would hold up the host's other changes of devices.
	if err := cmp.Or(unix.IoctlIfreq(fd, unix.TUNSETIFF, ifr), unix.IoctlSetInt(fd, unix.TUNSETPERSIST, 1)); err != nil {
		return end{}, err
	}
	tap := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: name}}
	return end{fd, mac}, cmp.Or(netlink.LinkSetUp(tap), netlink.LinkSetMasterByIndex(tap, br.Attrs().Index))
}

// passes sends a datagram along a path to each of its far ends, and the answer back.
func (r *replica) passes(p Path) (bool, error) {
	for _, far := range p.Far {
		if passes, err := r.exchange(p, far, unix.IPPROTO_UDP); err != nil || !passes {
			return false, err
		}
	}
	return true, nil
}

// continues sends a TCP segment from the middle of a connection, as after a container has arrived, and the answer back. Either end may be
// the first to send. A translated connection brings its entry along, and a network without translation has an Inward path.
func (r *replica) continues(p Path) (bool, error) {
	if p.Kind != Bridged && p.Kind != Inward {
		return true, nil
	}
	reverse := p
	if p.Kind == Inward {
		reverse.Kind = Outward
	} else {
		reverse.Kind = bridgedInward
	}
	for _, way := range []Path{p, reverse} {
		if passes, err := r.exchange(way, p.Far[0], unix.IPPROTO_TCP); err != nil || !passes {
			return false, err
		}
	}
	return true, nil
}

// bridgedInward is Bridged, begun by the other port.
const bridgedInward Kind = -1

// pickUp says whether connection tracking takes up a connection whose beginning it has not seen.
const pickUp = "/proc/sys/net/netfilter/nf_conntrack_tcp_loose"

func picksUp() bool {
	value, _ := os.ReadFile(pickUp) // without the module no rule asks
	return string(value) != "0\n"
}

func (r *replica) exchange(p Path, farIP netip.Addr, protocol byte) (bool, error) {
	r.port = max(r.port+1, 32768)
	if p.Kind == Tunnel {
		d := r.devices[p.Uplink.Name]
		return r.local(d, d.wire, netip.AddrPortFrom(p.Near, vxlanPort), netip.AddrPortFrom(farIP, vxlanPort)) // neither datagram is an answer to the other
	}
	if p.Kind == DNS {
		d := r.devices[p.Device.Name]
		return r.local(d, d.container, netip.AddrPortFrom(p.Near, dnsPort), netip.AddrPortFrom(farIP, r.port))
	}
	inner, outer, via := r.devices[p.Device.Name], r.devices[cmp.Or(p.Uplink.Name, p.Device.Name)], hostMAC
	if err := cmp.Or(inner.know(p.Near, containerMAC), outer.know(farIP, wireMAC)); err != nil {
		return false, err
	}
	client, server, clientIP, serverIP := inner.container, outer.wire, p.Near, farIP
	if p.Kind == Inward || p.Kind == Forwarded || p.Kind == bridgedInward {
		client, server, clientIP, serverIP = server, client, serverIP, clientIP
	}
	from, to := netip.AddrPortFrom(clientIP, r.port), netip.AddrPortFrom(serverIP, servicePort)
	asked, back := to, via
	switch p.Kind {
	case Bridged, bridgedInward:
		via, back = server.mac, client.mac
	case Forwarded:
		asked = netip.AddrPortFrom(serverIP, servicePort+1)
		if err := r.translate(); err != nil {
			return false, err
		}
	}
	return client.send(protocol, via, from, asked, r.mark()) && server.received(r.mark()) && server.send(protocol, back, to, from, r.mark()) && client.received(r.mark()), nil
}

// translate forwards the port after servicePort to it.
func (r *replica) translate() (err error) {
	if !r.nat {
		_, err = run(fmt.Sprintf("table inet vzcluster-test { chain ports { type nat hook prerouting priority -101; udp dport %d dnat to :%d; }; }",
			servicePort+1, servicePort), "nft", "-f", "-")
		r.nat = err == nil
	}
	return err
}

// local sends a datagram from a peer at one end of a device to a port of the host, and one back to a port of the peer.
func (r *replica) local(uplink *standIn, at end, listen, back netip.AddrPort) (bool, error) {
	own, peer := listen.Addr(), back.Addr()
	if err := cmp.Or(netlink.AddrReplace(uplink.Link, &netlink.Addr{IPNet: hostNet(own), Flags: unix.IFA_F_NODAD}), uplink.know(peer, at.mac)); err != nil {
		return false, err
	}
	family, address := unix.AF_INET, func(a netip.AddrPort) unix.Sockaddr {
		return &unix.SockaddrInet4{Addr: a.Addr().As4(), Port: int(a.Port())}
	}
	if own.Is6() {
		family, address = unix.AF_INET6, func(a netip.AddrPort) unix.Sockaddr {
			return &unix.SockaddrInet6{Addr: a.Addr().As16(), Port: int(a.Port())}
		}
		// The kernel adds the local route of an IPv6 address a moment later.
		local := &netlink.Route{LinkIndex: uplink.Attrs().Index, Dst: hostNet(own), Table: unix.RT_TABLE_LOCAL, Type: unix.RTN_LOCAL}
		if err := netlink.RouteReplace(local); err != nil {
			return false, err
		}
	}
	fd, err := unix.Socket(family, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return false, err
	}
	defer unix.Close(fd)
	if err := cmp.Or(unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_FREEBIND, 1), unix.Bind(fd, address(listen))); err != nil {
		return false, err
	}
	return at.send(unix.IPPROTO_UDP, hostMAC, netip.AddrPortFrom(peer, r.port), listen, r.mark()) && end{fd: fd}.received(r.mark()) &&
		unix.Sendto(fd, r.mark(), 0, address(back)) == nil && at.received(r.mark()), nil
}

func (r *replica) mark() []byte { return fmt.Appendf(nil, "vzcluster %06d", r.port) }

func hostNet(ip netip.Addr) *net.IPNet {
	return &net.IPNet{IP: ip.AsSlice(), Mask: net.CIDRMask(ip.BitLen(), ip.BitLen())}
}

// know puts an address behind the device.
func (d *standIn) know(ip netip.Addr, mac net.HardwareAddr) error {
	return cmp.Or(netlink.RouteReplace(&netlink.Route{LinkIndex: d.Attrs().Index, Dst: hostNet(ip)}),
		netlink.NeighSet(&netlink.Neigh{LinkIndex: d.Attrs().Index, IP: ip.AsSlice(), HardwareAddr: mac, State: netlink.NUD_PERMANENT}))
}

// send writes a UDP datagram or a TCP segment, whose payload has an even length, after discarding what has arrived so far.
func (e end) send(protocol byte, next net.HardwareAddr, from, to netip.AddrPort, payload []byte) bool {
	e.received(nil)
	const hops, ack = 64, 0x10
	be := binary.BigEndian
	rest, sumAt := append(be.AppendUint16(nil, uint16(8+len(payload))), 0, 0), 6
	if protocol == unix.IPPROTO_TCP { // both directions begin at sequence number 1
		rest, sumAt = []byte{0, 0, 0, 1, 0, 0, 0, 1, 5 << 4, ack, 0xff, 0xff, 0, 0, 0, 0}, 16
	}
	body := slices.Concat(be.AppendUint16(be.AppendUint16(nil, from.Port()), to.Port()), rest, payload)
	size, addresses := be.AppendUint16(nil, uint16(len(body))), slices.Concat(from.Addr().AsSlice(), to.Addr().AsSlice())
	be.PutUint16(body[sumAt:], cmp.Or(checksum(slices.Concat(addresses, []byte{0, protocol}, size, body)), 0xffff))
	header := slices.Concat([]byte{0x86, 0xdd, 0x60, 0, 0, 0}, size, []byte{protocol, hops}, addresses)
	if from.Addr().Is4() {
		header = slices.Concat(be.AppendUint16([]byte{8, 0, 0x45, 0}, uint16(20+len(body))), []byte{0, 0, 0, 0, hops, protocol, 0, 0}, addresses)
		be.PutUint16(header[12:], checksum(header[2:]))
	}
	_, err := unix.Write(e.fd, slices.Concat(next, e.mac, header, body))
	return err == nil
}

// checksum is that of RFC 1071.
func checksum(data []byte) uint16 {
	var sum uint32
	for word := range slices.Chunk(data, 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
		sum = sum&0xffff + sum>>16
	}
	return ^uint16(sum)
}

// received reads all that has arrived, and tells whether the payload was among it.
func (e end) received(payload []byte) (found bool) {
	for buf := make([]byte, 2048); ; {
		n, err := unix.Read(e.fd, buf)
		if err != nil {
			return found
		}
		found = found || bytes.HasSuffix(buf[:n], payload)
	}
}
