package network

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// A restored socket may have something to say while its device is still unplugged: then the kernel has asked for its peer's address in
// vain, keeps the packet, and would ask again only after a second, during which a client waits for nothing. So in an unplugged device
// the questions are frequent, and do not end for a minute.
const (
	hastyRetransMS = 4 // as often as most kernels can
	hastySolicits  = 15000
	untouched      = "lo" // a device with the kernel's own values; "default" is only in the host's first namespace
)

// mostNeighbours is how many a container takes along. It asks for the others when it needs them.
const mostNeighbours = 256

// Neighbour is where frames to an address go. With those that a container knew before it was moved, it has to ask for none when it talks again.
type Neighbour struct {
	Address, MAC string
	Permanent    bool   // somebody has entered it
	Device       string `json:",omitempty"` // empty: eth0
}

// Neighbours are those that the container with this process knows.
func Neighbours(pid int) ([]Neighbour, error) {
	ns, h, err := enter(pid)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	defer h.Close()
	links, err := h.LinkList()
	if err != nil {
		return nil, fmt.Errorf("neighbours of %d: %w", pid, err)
	}
	devices := map[int]string{}
	for _, l := range links {
		if _, ok := cluster.InterfaceNumber(l.Attrs().Name); ok {
			devices[l.Attrs().Index] = strings.TrimPrefix(l.Attrs().Name, guestName)
		}
	}
	all, err := h.NeighList(0, netlink.FAMILY_ALL)
	if err != nil {
		return nil, fmt.Errorf("neighbours of %d: %w", pid, err)
	}
	var out []Neighbour
	for _, n := range all {
		const known = netlink.NUD_REACHABLE | netlink.NUD_STALE | netlink.NUD_DELAY | netlink.NUD_PROBE | netlink.NUD_PERMANENT
		if n.Flags&netlink.NTF_EXT_LEARNED != 0 || n.FlagsExt != 0 || n.State&netlink.NUD_PERMANENT != 0 && n.Flags != 0 {
			continue // introduce would take away the flags with which it is restored
		}
		if device, ok := devices[n.LinkIndex]; ok && n.State&known != 0 && len(n.HardwareAddr) > 0 && len(out) < mostNeighbours {
			out = append(out, Neighbour{n.IP.String(), n.HardwareAddr.String(), n.State&netlink.NUD_PERMANENT != 0, device})
		}
	}
	return out, nil
}

// introduce enters neighbours, who may have gone or changed since: the kernel asks them when it has used what is entered here.
func introduce(h *netlink.Handle, device string, all []Neighbour) error {
	eth, err := h.LinkByName(device)
	if err != nil {
		return err
	}
	var errs []error
	for _, n := range all {
		if cmp.Or(n.Device, guestName) != device {
			continue
		}
		mac, err := net.ParseMAC(n.MAC)
		if err == nil {
			entry := &netlink.Neigh{LinkIndex: eth.Attrs().Index, State: netlink.NUD_STALE, IP: net.ParseIP(n.Address), HardwareAddr: mac}
			if n.Permanent {
				entry.State = netlink.NUD_PERMANENT
			}
			err = h.NeighSet(entry)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("neighbour %q at %q: %w", n.Address, n.MAC, err))
		}
	}
	return errors.Join(errs...)
}

// Calm gives a device that was plugged in the kernel's own pace of asking for neighbours. pid is in its network namespace.
func Calm(pid int) error {
	ns, h, err := enter(pid)
	if err != nil {
		return err
	}
	defer ns.Close()
	defer h.Close()
	return within(ns, func() error { return errors.Join(resetPace("retrans_time_ms"), askAnew(h), resetPace("mcast_solicit")) })
}

func resetPace(name string) error {
	var errs []error
	for _, family := range []string{"ipv4", "ipv6"} {
		v, err := os.ReadFile(neighPath(family, untouched, name))
		for number := range cluster.MaxInterfaces {
			failure := err
			if err == nil {
				failure = os.WriteFile(neighPath(family, cluster.InterfaceName(number), name), v, 0)
			}
			if !errors.Is(failure, fs.ErrNotExist) { // no such family or device
				errs = append(errs, failure)
			}
		}
	}
	return errors.Join(errs...)
}

// askAnew begins the open questions again, and keeps the packets that wait for them. The hasty ones would count against the kernel's own
// limit: it would give up at once, and drop the half-open connections to those neighbours.
func askAnew(h *netlink.Handle) error {
	all, err := h.NeighList(0, netlink.FAMILY_ALL)
	for _, n := range all {
		if n.State != netlink.NUD_INCOMPLETE || n.Flags != 0 || n.FlagsExt != 0 {
			continue
		}
		const longestAddress = 32 // the kernel wants one, and does not use it
		entry := &netlink.Neigh{LinkIndex: n.LinkIndex, IP: n.IP, State: netlink.NUD_NONE, HardwareAddr: make([]byte, longestAddress)}
		err = errors.Join(err, h.NeighSet(entry))
		entry.Flags = netlink.NTF_USE
		err = errors.Join(err, h.NeighSet(entry))
	}
	return err
}

// hasten is the contrary of [Calm].
func hasten(ns netns.NsHandle, device string) error {
	return within(ns, func() error {
		var errs []error
		for _, family := range []string{"ipv4", "ipv6"} {
			for name, v := range map[string]int{"retrans_time_ms": hastyRetransMS, "mcast_solicit": hastySolicits} {
				err := os.WriteFile(neighPath(family, device, name), []byte(strconv.Itoa(v)), 0)
				if !errors.Is(err, fs.ErrNotExist) {
					errs = append(errs, err)
				}
			}
		}
		return errors.Join(errs...)
	})
}

// neighPath leads to a setting of the network namespace of the thread that opens it.
func neighPath(family, device, name string) string {
	return filepath.Join("/proc/sys/net", family, "neigh", device, name)
}

// within runs fn on a thread in a network namespace.
func within(ns netns.NsHandle, fn func() error) error {
	return thread.Do(func() error {
		if err := netns.Set(ns); err != nil {
			return fmt.Errorf("enter network namespace: %w", err)
		}
		return fn()
	})
}
