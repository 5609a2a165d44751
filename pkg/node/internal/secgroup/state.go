package secgroup

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	maxFlows   = 8192    // of a container; a new one replaces that with the oldest packet
	maxMembers = 1 << 18 // addresses in all the groups that a host's rules name
)

const flowsName, dropsName = "vzcluster_flows", "vzcluster_drops"

// flowKey is what the program has read of a packet. It is the same for both directions of a flow.
type flowKey [keySize]byte

// Flow is traffic other than TCP whose answers pass.
type Flow struct {
	Key  flowKey
	Left time.Duration
}

// drops are those of one direction.
type drops struct {
	Packets uint64
	Last    flowKey
}

// memberKey is an entry of the table of members.
type memberKey struct {
	Group   uint64
	Address [16]byte
	Version uint64
}

func groupID(name string) uint64 {
	sum := sha256.Sum256([]byte(name))
	return binary.NativeEndian.Uint64(sum[:])
}

func versionOf(ip netip.Addr) uint64 {
	if ip.Is4() {
		return 4
	}
	return 6
}

func memberOf(group uint64, ip netip.Addr) memberKey {
	k := memberKey{Group: group, Version: versionOf(ip)}
	copy(k.Address[:], ip.AsSlice())
	return k
}

// state is what outlasts a container's programs, and the agent.
type state struct{ flows, drops *ebpf.Map }

func newState() (s state, err error) {
	if s.flows, err = ebpf.NewMap(&ebpf.MapSpec{Name: flowsName, Type: ebpf.LRUHash, KeySize: keySize, ValueSize: 8, MaxEntries: maxFlows}); err == nil {
		s.drops, err = ebpf.NewMap(&ebpf.MapSpec{Name: dropsName, Type: ebpf.Array, KeySize: 4, ValueSize: 8 + keySize, MaxEntries: 2})
	}
	if err != nil {
		s.close()
		return state{}, fmt.Errorf("create the table of flows: %w", err)
	}
	return s, nil
}

// stateOf opens that of a loaded inward program.
func stateOf(id ebpf.ProgramID) (s state, err error) {
	p, err := ebpf.NewProgramFromID(id)
	if err != nil {
		return s, err
	}
	defer p.Close()
	info, err := p.Info()
	if err != nil {
		return s, err
	}
	ids, _ := info.MapIDs()
	for _, id := range ids {
		m, err := ebpf.NewMapFromID(id)
		if err != nil {
			continue // missed below
		}
		switch about, err := m.Info(); {
		case err == nil && about.Name == flowsName:
			s.flows = m
		case err == nil && about.Name == dropsName:
			s.drops = m
		default:
			m.Close()
		}
	}
	if s.flows == nil || s.drops == nil {
		s.close()
		return state{}, errors.New("the filter in force lacks its tables")
	}
	return s, nil
}

func (s state) close() {
	s.flows.Close()
	s.drops.Close()
}

// now is the programs' clock.
func now() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC_COARSE, &t) // every kernel has it
	return time.Duration(t.Nano())
}

func (s state) readFlows() (all []Flow, err error) {
	var cursor ebpf.MapBatchCursor
	keys, expiries, at := make([]flowKey, 512), make([]uint64, 512), now()
	for err == nil {
		var n int
		n, err = s.flows.BatchLookup(&cursor, keys, expiries, nil)
		for i := range n {
			if left := time.Duration(expiries[i]) - at; left > 0 {
				all = append(all, Flow{keys[i], left})
			}
		}
	}
	if !errors.Is(err, ebpf.ErrKeyNotExist) {
		return nil, fmt.Errorf("read the flows: %w", err)
	}
	return all, nil
}

func (s state) addFlows(all []Flow) error {
	if len(all) > maxFlows {
		return fmt.Errorf("more than %d flows", maxFlows)
	}
	keys, expiries, at := make([]flowKey, len(all)), make([]uint64, len(all)), now()
	for i, f := range all {
		keys[i], expiries[i] = f.Key, uint64(at+min(max(f.Left, 0), flowTimeout))
	}
	if _, err := s.flows.BatchUpdate(keys, expiries, nil); err != nil {
		return fmt.Errorf("enter the flows: %w", err)
	}
	return nil
}

func (s state) dropped() (*cluster.FirewallDrops, error) {
	var in, out drops
	if err := errors.Join(s.drops.Lookup(uint32(inward), &in), s.drops.Lookup(uint32(outward), &out)); err != nil {
		return nil, err
	}
	return &cluster.FirewallDrops{In: in.Packets, Out: out.Packets, LastIn: in.describe(inward), LastOut: out.describe(outward)}, nil
}

// describe returns the rule that would have allowed the last packet.
func (d drops) describe(dir direction) string {
	k := d.Last
	peer, port := netip.AddrFrom16([16]byte(k[keyRemote:])), binary.BigEndian.Uint16(k[keyLocalPort:])
	switch {
	case d.Packets == 0:
		return ""
	case k[keyVersion] == 0:
		return "a frame that is not IP"
	case k[keyVersion] == 4:
		peer = netip.AddrFrom4([4]byte(k[keyRemote:]))
	}
	if dir == outward {
		port = binary.BigEndian.Uint16(k[keyRemotePort:])
	}
	r, err := cluster.ParseFirewallRule("in " + strconv.Itoa(int(k[keyProtocol])))
	hasPorts := r.Protocol == cluster.ProtocolTCP || r.Protocol == cluster.ProtocolUDP
	if err != nil || hasPorts && port == 0 {
		return "a malformed packet, with the peer " + peer.String()
	}
	if r.Out, r.Subnet = dir == outward, netip.PrefixFrom(peer, peer.BitLen()); hasPorts {
		r.Ports = []cluster.PortSpan{{First: port, Last: port}}
	}
	return r.String()
}

// members is the table that all of a host's programs share.
type members struct {
	table  *ebpf.Map
	groups map[string]map[memberKey]bool // what it has
}

// sync gives the table the members of want, and removes other groups unless kept.
func (m *members) sync(want map[string][]netip.Addr, kept func(group string) bool) (err error) {
	if m.table == nil {
		m.table, err = ebpf.NewMap(&ebpf.MapSpec{Name: "vzcluster_peers", Type: ebpf.Hash, KeySize: 32, ValueSize: 1, MaxEntries: maxMembers, Flags: unix.BPF_F_NO_PREALLOC})
		if err != nil {
			return fmt.Errorf("create the table of members: %w", err)
		}
		m.groups = map[string]map[memberKey]bool{}
	}
	keys := map[memberKey]bool{}
	for name, addresses := range want {
		id := groupID(name)
		for _, ip := range addresses {
			keys[memberOf(id, ip)] = true
		}
	}
	for name, has := range m.groups {
		if _, wanted := want[name]; !wanted && kept(name) {
			continue
		}
		for k := range has {
			if keys[k] {
				continue
			}
			if err := m.table.Delete(k); err != nil {
				return fmt.Errorf("members of %s: %w", name, err)
			}
			delete(has, k)
		}
		if len(has) == 0 {
			delete(m.groups, name)
		}
	}
	for name, addresses := range want {
		if m.groups[name] == nil {
			m.groups[name] = map[memberKey]bool{}
		}
		id := groupID(name)
		for _, ip := range addresses {
			if k := memberOf(id, ip); !m.groups[name][k] {
				if err := m.table.Put(k, uint8(1)); err != nil {
					return fmt.Errorf("members of %s (a node takes %d addresses): %w", name, maxMembers, err)
				}
				m.groups[name][k] = true
			}
		}
	}
	return nil
}
