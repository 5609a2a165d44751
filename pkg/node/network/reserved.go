package network

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

type reservedKind uint64

const (
	reservedMAC reservedKind = iota + 1
	reservedIPv4
	reservedIPv6
	reservedVLAN
	reservedVNI
)

// reservedKey is an entry of the host filter's table. Value has the bytes as they are in a frame.
type reservedKey struct {
	Kind  reservedKind
	Value [16]byte
}

// maxReserved is enough for 1024 hosts with the most addresses. Memory is taken as entries are added.
const maxReserved = 1024 * cluster.MaxHostAddresses

func keyOf(kind reservedKind, value ...byte) reservedKey {
	k := reservedKey{Kind: kind}
	copy(k.Value[:], value)
	return k
}

// addressKey takes a MAC address, or an IP address with or without its prefix length.
func addressKey(address string) reservedKey {
	switch ip := cluster.AddrOf(address); {
	case ip.Is4():
		return keyOf(reservedIPv4, ip.AsSlice()...)
	case ip.Is6():
		return keyOf(reservedIPv6, ip.AsSlice()...)
	}
	mac, _ := net.ParseMAC(address)
	return keyOf(reservedMAC, mac...)
}

// reservations is the table and the programs of this process. Those of an earlier agent live on in the filters that it has set, until
// [Interfaces.Protect] replaces them.
type reservations struct {
	mu       sync.Mutex
	cluster  cluster.Reserved
	own      cluster.Reserved // this host's, which need not wait for the leader
	keys     map[reservedKey]bool
	table    *ebpf.Map
	programs map[latitude]*ebpf.Program
}

var reserved = reservations{keys: map[reservedKey]bool{}, programs: map[latitude]*ebpf.Program{}}

// Reserve replaces what no guest may use. It is in force on every protected port when it returns.
func Reserve(r cluster.Reserved) error {
	reserved.mu.Lock()
	defer reserved.mu.Unlock()
	reserved.cluster = r
	return reserved.sync()
}

func reserveOwn(own cluster.Reserved) error {
	reserved.mu.Lock()
	defer reserved.mu.Unlock()
	reserved.own = own
	return reserved.sync()
}

// ownVNIs lists those of all VXLAN devices, such as the one that joins the default bridges: what a guest sent into it would pass no filter.
func ownVNIs() (all []int, err error) {
	links, err := linksOfKind("vxlan")
	for _, l := range links {
		if v, ok := l.(*netlink.Vxlan); ok {
			all = append(all, v.VxlanId)
		}
	}
	return all, err
}

// sync brings the table up to date. mu is held.
func (r *reservations) sync() (err error) {
	if r.table == nil {
		r.table, err = ebpf.NewMap(&ebpf.MapSpec{Name: "vzcluster_hosts", Type: ebpf.Hash, KeySize: -stackKey, ValueSize: 1, MaxEntries: maxReserved, Flags: unix.BPF_F_NO_PREALLOC})
		if err != nil {
			return fmt.Errorf("create the table of the hosts' addresses (CONFIG_BPF_SYSCALL): %w", err)
		}
	}
	want := map[reservedKey]bool{}
	for _, a := range slices.Concat(r.cluster.Addresses.List(), r.own.Addresses.List()) {
		want[addressKey(a)] = true
	}
	for _, id := range r.cluster.VLANs {
		want[keyOf(reservedVLAN, byte(id>>8), byte(id))] = true
	}
	for _, id := range slices.Concat(r.cluster.VNIs, r.own.VNIs) {
		want[keyOf(reservedVNI, byte(id>>16), byte(id>>8), byte(id))] = true
	}
	for k := range r.keys {
		if !want[k] {
			if err := r.table.Delete(k); err != nil {
				return fmt.Errorf("table of the hosts' addresses: %w", err)
			}
			delete(r.keys, k)
		}
	}
	for k := range want {
		if !r.keys[k] {
			if err := r.table.Put(k, uint8(1)); err != nil {
				return fmt.Errorf("table of the hosts' addresses: %w", err)
			}
			r.keys[k] = true
		}
	}
	return nil
}

func (r *reservations) program(may latitude) (p *ebpf.Program, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p = r.programs[may]; p != nil {
		return p, nil
	}
	if err := r.sync(); err != nil {
		return nil, err
	}
	if p, err = loadHostFilter(r.table, may); err == nil {
		r.programs[may] = p
	}
	return p, err
}

// isReserved takes what [addressKey] takes. A container can have such an address if the host has come later.
func isReserved(address string) bool {
	reserved.mu.Lock()
	defer reserved.mu.Unlock()
	return reserved.keys[addressKey(address)]
}

// unreserved returns c without the addresses that the host must not claim on its behalf.
func (c Config) unreserved() Config {
	if !c.router {
		c.Addresses = slices.DeleteFunc(slices.Clone(c.Addresses), isReserved)
	}
	return c
}

// filtersBridge tells whether a container that is on a bridge without being in a created network gets the anti-spoofing filter.
func filtersBridge(bridge string) bool {
	reserved.mu.Lock()
	defer reserved.mu.Unlock()
	return reserved.cluster.AntiSpoofing || cluster.IsNetworkBridge(bridge)
}

// Protect brings the filters of a running container up to date, and returns its interfaces as they are then. Unless first is set, it takes
// the host filter to be this process's already.
func (all Interfaces) Protect(first bool) (Interfaces, error) {
	now := slices.Clone(all)
	var errs []error
	for i, c := range all {
		if c.Driver == "" {
			c.AntiSpoofing = filtersBridge(c.Bridge)
		}
		if free := c.unreserved(); c.Driver == cluster.DriverRouted && len(free.Addresses) < len(c.Addresses) {
			errs = append(errs, routedDriver{}.withdraw(c.without(free)))
		}
		if !first && c.AntiSpoofing == all[i].AntiSpoofing {
			continue
		}
		host, err := netlink.LinkByName(c.Host)
		if err == nil {
			err = protect(host, c)
		}
		if err == nil || notFound(err) { // it is still to be made, or the guest has deleted it
			now[i] = c
		} else {
			errs = append(errs, err)
		}
	}
	return now, errors.Join(errs...)
}

// Attached lists the containers whose eth0 has an end on this host.
func Attached() (ctids []string, err error) {
	links, err := redump(netlink.LinkList)
	for _, l := range links {
		if ctid, ok := strings.CutPrefix(l.Attrs().Name, hostPrefix); ok && l.Type() == "veth" && cluster.AllDigits(ctid) {
			ctids = append(ctids, ctid)
		}
	}
	return ctids, err
}

// Protected tells whether [Interfaces.Protect] would leave the anti-spoofing filters as they are.
func (all Interfaces) Protected() bool {
	return !slices.ContainsFunc(all, func(c Config) bool { return c.Driver == "" && c.AntiSpoofing != filtersBridge(c.Bridge) })
}
