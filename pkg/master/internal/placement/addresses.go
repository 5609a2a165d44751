package placement

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
)

// AssignAddresses completes and checks a container's network parameters: it takes addresses from pools, adds prefix lengths and
// chooses the MAC addresses of further interfaces. What old has already is not judged again.
func (tx *Txn) AssignAddresses(ctid string, old, n cluster.Network, avoid ...netip.Addr) (cluster.Network, error) {
	r := resolver{tx: tx, used: map[netip.Addr]bool{}}
	for _, a := range append(addressesOf(n), avoid...) {
		r.used[a] = true
	}
	for _, name := range n.SecurityGroups {
		if _, ok := record.SecurityGroup(tx.Settings(), name); !ok && !slices.Contains(old.SecurityGroups, name) {
			return n, rpcerr.UnknownSecurityGroup(name)
		}
	}
	all := n.Clone().All()
	for i := range all {
		f := &all[i]
		def, err := tx.network(f.Network)
		if err != nil {
			return n, err
		}
		if i == 0 && n.Gateway != "" && def.Driver == cluster.DriverRouted {
			return n, rpcerr.Invalid("gateway", n.Gateway, "in the routed network "+def.Name+" the node is the gateway", "give --gateway inherit")
		}
		if f.DHCP() {
			if err := tx.checkDHCP(def); err != nil {
				return n, err
			}
		}
		if f.Addresses, err = r.resolve(def, f.Addresses, addressesIn(old, f.Network), i == 0 && n.Bridge != ""); err != nil {
			return n, err
		}
		if i > 0 {
			f.MAC = interfaceMAC(n.MAC, *f)
		}
	}
	n = n.WithAll(all)
	if err := n.Validate(); err != nil { // auto may have become two addresses
		return n, err
	}
	return n, cmp.Or(tx.checkBridge(old, n), tx.checkMACs(old, n), tx.CheckAddresses(ctid, n))
}

// checkDHCP refuses a network in which a guest could not get or use a lease.
func (tx *Txn) checkDHCP(def cluster.NetworkDef) error {
	setting, _ := tx.State().Settings().Get(cluster.SettingDefaultNetwork)
	switch {
	case def.Driver == cluster.DriverRouted:
		return rpcerr.Invalid("ipadd", cluster.AddressDHCP, "the routed network "+def.Name+" has no broadcasts", "give an address, or auto")
	case def.Name != "" && !def.AllowSpoofing:
		return rpcerr.Invalid("ipadd", cluster.AddressDHCP, "the anti-spoofing filter of network "+def.Name+" passes only addresses that the cluster has given",
			"give an address or auto, or use a network that was created with --anti-spoofing no")
	case def.Name == "" && setting.AntiSpoofing:
		return rpcerr.Invalid("ipadd", cluster.AddressDHCP, "the anti-spoofing filter of the nodes' bridges passes only addresses that the cluster has given",
			"give an address, or turn the filter off with 'network set default --anti-spoofing no'")
	}
	return nil
}

// checkBridge refuses the bridge of a created network: its filter, its pool and its list of members would not know the container.
func (tx *Txn) checkBridge(old, n cluster.Network) error {
	if n.Bridge == "" || n.Bridge == old.Bridge {
		return nil
	}
	for def := range tx.Networks().All() {
		if def.OwnsBridge(n.Bridge) {
			return rpcerr.Refuse("bridge %s: it belongs to network %s; join that with --network %[2]s", n.Bridge, def.Name)
		}
	}
	if cluster.IsNetworkBridge(n.Bridge) {
		return rpcerr.Refuse("bridge %s: such names are kept for created networks; join one with --network", n.Bridge)
	}
	return nil
}

func (tx *Txn) checkMACs(old, n cluster.Network) error {
	had := macsOf(old)
	for _, mac := range macsOf(n) {
		if host := record.HostWithMAC(tx.State(), mac); host != "" && !slices.Contains(had, mac) {
			return rpcerr.InUse("mac", mac, "%s has this address; leave it out and the cluster chooses one", host)
		}
	}
	return nil
}

// network returns the record of a network; the zero value for the default one.
func (tx *Txn) network(name string) (cluster.NetworkDef, error) {
	if name == "" {
		return cluster.NetworkDef{}, nil
	}
	def, ok := tx.Networks().Get(name)
	if !ok {
		return def, rpcerr.UnknownNetwork(name)
	}
	return def, nil
}

func addressesIn(n cluster.Network, network string) (all []string) {
	for _, f := range n.All() {
		if f.Network == network {
			all = append(all, f.Addresses...)
		}
	}
	return all
}

// interfaceMAC is a further interface's own MAC address in its standard form, or eth0's with the interface's number in the first byte.
func interfaceMAC(eth0 string, f cluster.Interface) string {
	mac, err := net.ParseMAC(cmp.Or(f.MAC, eth0))
	if err != nil {
		return f.MAC
	}
	if number, _ := cluster.InterfaceNumber(f.Name); f.MAC == "" {
		const locallyAdministered = 2
		mac[0] = (mac[0] | locallyAdministered) ^ byte(number)<<2
	}
	return mac.String()
}

// resolver completes the addresses of one container.
type resolver struct {
	tx   *Txn
	used map[netip.Addr]bool // by this container
}

func (r *resolver) resolve(def cluster.NetworkDef, given, had []string, ownBridge bool) (out []string, err error) {
	for _, text := range given {
		switch {
		case slices.Contains(had, text), text == cluster.AddressDHCP:
			out = append(out, text)
		case cluster.IsAuto(text):
			families, err := autoFamilies(def, text)
			if err != nil {
				return nil, err
			}
			for _, bits := range families {
				free := r.tx.free(def, bits, 1, r.used)
				if len(free) == 0 {
					return nil, rpcerr.InUse("ipadd", text, "the IPv%d pool of network %s has no free address; 'network show %[2]s' lists who has them", version(bits), def.Name)
				}
				r.used[free[0].Addr()] = true
				out = append(out, free[0].String())
			}
		default:
			p, err := r.complete(def, text, ownBridge)
			if err != nil {
				return nil, err
			}
			out = append(out, p.String())
		}
	}
	return out, nil
}

func version(bits int) int {
	if bits == 32 {
		return 4
	}
	return 6
}

// autoFamilies returns the lengths of the addresses that a value of auto asks for.
func autoFamilies(def cluster.NetworkDef, auto string) (bits []int, err error) {
	for _, family := range []int{32, 128} {
		asked := auto == cluster.AddressAuto || auto == fmt.Sprint(cluster.AddressAuto, version(family))
		if asked && slices.ContainsFunc(def.Subnets, func(s cluster.Subnet) bool { return s.Prefix.Addr().BitLen() == family }) {
			bits = append(bits, family)
		}
	}
	if len(bits) == 0 {
		return nil, rpcerr.Invalid("ipadd", auto, "network "+cmp.Or(def.Name, cluster.DefaultNetwork)+" has no such address pool",
			"give an address, or --network with a network that was created with --subnet")
	}
	return bits, nil
}

// complete gives a new address its prefix length, and checks that a container may have it.
func (r *resolver) complete(def cluster.NetworkDef, text string, ownBridge bool) (netip.Prefix, error) {
	ip := cluster.AddrOf(text)
	p, _ := netip.ParsePrefix(text)
	subnet, inSubnet := def.SubnetOf(ip)
	switch {
	case len(def.Subnets) > 0 && !inSubnet:
		var all []string
		for _, s := range def.Subnets {
			all = append(all, s.Prefix.String())
		}
		return p, rpcerr.Invalid("ipadd", text, "not in network "+def.Name+" ("+strings.Join(all, ", ")+")", "give one of its addresses or auto, and drop others with --ipdel")
	case p.IsValid():
	case inSubnet:
		p = netip.PrefixFrom(ip, subnet.Prefix.Bits())
	case def.Driver == cluster.DriverRouted:
		p = netip.PrefixFrom(ip, ip.BitLen())
	case def.Name == "" && !ownBridge:
		p = r.tx.onDefaultBridge(ip)
	}
	switch {
	case !p.IsValid():
		return p, rpcerr.Invalid("ipadd", text, "no subnet of network "+cmp.Or(def.Name, cluster.DefaultNetwork)+" is known to contain it", "give its prefix length, as in 10.0.0.5/24")
	case cluster.IsBroadcast(p), inSubnet && cluster.IsBroadcast(netip.PrefixFrom(ip, subnet.Prefix.Bits())):
		return p, rpcerr.Invalid("ipadd", text, "a broadcast address", "choose another")
	case ip == subnet.Gateway:
		return p, rpcerr.InUse("ipadd", text, "this is the gateway of network %s; choose another", def.Name)
	}
	if host := r.tx.hosts()[ip]; host != "" {
		return p, rpcerr.InUse("ipadd", text, "%s has this address; choose another", host)
	}
	return p, nil
}

// onDefaultBridge gives an address the prefix length that some node has for its subnet on the default bridge.
func (tx *Txn) onDefaultBridge(ip netip.Addr) netip.Prefix {
	for n := range tx.State().Nodes().All() {
		for _, p := range n.Info.Net.Bridge {
			if p.Contains(ip) {
				return netip.PrefixFrom(ip, p.Bits())
			}
		}
	}
	return netip.Prefix{}
}

// hosts is [record.HostAddresses], computed once for a transaction.
func (tx *Txn) hosts() map[netip.Addr]string {
	if tx.hostAddresses == nil {
		tx.hostAddresses = record.HostAddresses(tx.State())
	}
	return tx.hostAddresses
}

// free returns up to count of the lowest free addresses of a length in a network's pools. It takes nothing.
func (tx *Txn) free(def cluster.NetworkDef, bits, count int, except map[netip.Addr]bool) (out []netip.Prefix) {
	t, now := &tx.a.taken, time.Now()
	for _, s := range def.Subnets {
		first, last := s.Pool()
		if first.BitLen() != bits {
			continue
		}
		ip := cmp.Or(t.poolNext[first], first)
		for t.addrs[ip] != "" || ip == s.Gateway && ip.IsValid() {
			ip = ip.Next()
		}
		t.poolNext[first] = ip
		for ; len(out) < count && ip.IsValid() && !last.Less(ip); ip = ip.Next() {
			if t.addrs[ip] == "" && ip != s.Gateway && !except[ip] && tx.hosts()[ip] == "" && now.After(t.foreign[ip]) {
				out = append(out, netip.PrefixFrom(ip, s.Prefix.Bits()))
			}
		}
	}
	return out
}

// Probe is what has to be asked of a network before addresses in it are given out.
type Probe struct {
	cluster.AddressProbe
	Given []netip.Addr // by the operator; the others are the next of the pool
}

// Probes lists the new addresses that count containers with these parameters would get, and some more of each pool in case that
// they answer. Addresses that [Txn.AssignAddresses] refuses anyway are left out.
func (tx *Txn) Probes(n cluster.Network, count int) (all []Probe) {
	const spare = 8
	for i, f := range n.All() {
		def, err := tx.network(f.Network)
		if err != nil {
			continue
		}
		p := Probe{AddressProbe: cluster.AddressProbe{Network: f.Network}}
		if i == 0 {
			p.Bridge = n.Bridge
		}
		wanted := map[int]int{}
		for _, text := range f.Addresses {
			if cluster.IsAuto(text) {
				families, _ := autoFamilies(def, text)
				for _, bits := range families {
					wanted[bits] += count
				}
			} else if ip := cluster.AddrOf(text); ip.IsValid() && tx.a.taken.addrs[ip] == "" && tx.hosts()[ip] == "" {
				if s, _ := def.SubnetOf(ip); ip != s.Gateway {
					p.Given = append(p.Given, ip)
				}
			}
		}
		p.Addresses = slices.Clone(p.Given)
		for _, bits := range slices.Sorted(maps.Keys(wanted)) {
			if def.Driver == cluster.DriverVXLAN { // nothing but containers and the gateway is in an overlay
				break
			}
			for _, free := range tx.free(def, bits, min(wanted[bits]+spare, (cluster.MaxProbe-len(p.Given))/len(wanted)), nil) {
				p.Addresses = append(p.Addresses, free.Addr())
			}
		}
		if len(p.Addresses) > 0 {
			all = append(all, p)
		}
	}
	return all
}

// foreignFor is how long pools skip an address that something outside the cluster has answered for.
const foreignFor = 10 * time.Minute

// MarkForeign makes the pools skip addresses for a while.
func (tx *Txn) MarkForeign(addresses []netip.Addr) {
	foreign, now := tx.a.taken.foreign, time.Now()
	maps.DeleteFunc(foreign, func(_ netip.Addr, until time.Time) bool { return now.After(until) })
	for _, ip := range addresses {
		foreign[ip] = now.Add(foreignFor)
	}
}

// CheckNetworks refuses network parameters that the container's own node cannot provide.
func (tx *Txn) CheckNetworks(c cluster.Container, n cluster.Network) error {
	node, _ := tx.State().Nodes().Get(c.Node)
	had := c.Spec.Net.Needs()
	for _, name := range n.Needs() {
		switch {
		case node.Info.Net.Has(name) || slices.Contains(had, name):
		case len(node.Info.Net.Networks) == 0:
			return rpcerr.Refuse("container %s: the agent of node %s is too old for these network parameters; upgrade it", record.Label(c), c.Node)
		default:
			return rpcerr.Refuse("container %s: its node %s does not have the network %s; see %s", record.Label(c), c.Node, name, cluster.NetworkRef(name).Do("network show"))
		}
	}
	if why := node.Info.CannotConnect(n); why != "" && why != node.Info.CannotConnect(c.Spec.Net) && !slices.ContainsFunc(n.Needs(), func(name string) bool { return !node.Info.Net.Has(name) }) {
		return rpcerr.Refuse("container %s: its node %s could not connect it: %s", record.Label(c), c.Node, why)
	}
	return nil
}
