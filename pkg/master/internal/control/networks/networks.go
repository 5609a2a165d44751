// Package networks owns the records of networks, and places their gateways. The agents set them up, and report which they have.
package networks

import (
	"cmp"
	"hash/crc32"
	"maps"
	"net/netip"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/pkg/store/snapfile"
)

// firstVNI is where automatic VXLAN network identifiers begin: above those that are commonly mapped to VLANs.
const firstVNI = 100_000

// automaticVNIs is how many there are.
const automaticVNIs = 1<<24 - firstVNI

// nextID returns an ID for a new network. Forgotten ones live on in the nodes' bridges, also on silent nodes, and one snapshot can be
// restored twice. So each restore counts from a random place, which its new cluster ID gives.
func nextID(tx *store.Tx, others []cluster.NetworkDef) uint64 {
	const places = 1_000_000_000 // the ID is part of device names, and of handles of 32 bits
	var base uint64
	if meta, _ := tx.State().Meta(); meta.TermBase >= snapfile.Jump {
		base = uint64(crc32.ChecksumIEEE([]byte(meta.ClusterID))) % places
	}
	for {
		if id := base + tx.Next("network"); !slices.ContainsFunc(others, func(o cluster.NetworkDef) bool { return o.ID == id }) {
			return id
		}
	}
}

// Create completes a network and stores it. The caller holds the allocator's lock.
func Create(tx *store.Tx, def cluster.NetworkDef, now time.Time) error {
	def = def.Clone()
	def.Forwards, def.Role = nil, cluster.GatewayRole{}
	if err := cmp.Or(def.Validate(), record.RequireFormat(tx.State(), cluster.Format4, "networks"), checkNodes(tx, def)); err != nil {
		return err
	}
	for _, device := range []string{def.Bridge, def.Uplink} {
		if cluster.IsNetworkBridge(device) {
			return rpcerr.Refuse("network %s: %s is the bridge of another network; name a device of the hosts", def.Name, device)
		}
	}
	others := slices.Collect(tx.Networks().All())
	if len(others) >= cluster.MaxNetworks {
		return rpcerr.Refuse("network %s: the cluster has %d networks, which is the limit; remove one", def.Name, len(others))
	}
	if _, ok := tx.Networks().Get(def.Name); ok {
		return status.Errorf(codes.AlreadyExists, "network %s exists already; choose another name", def.Name)
	}
	def.ID, def.Created = nextID(tx, others), now
	if def.Driver == cluster.DriverVXLAN {
		if err := completeOverlay(tx.State(), &def, others); err != nil {
			return err
		}
	}
	for _, o := range others {
		if err := conflict(def, o); err != nil {
			return err
		}
	}
	if err := cmp.Or(def.Validate(), CheckNATAddresses(tx.State(), def, nil)); err != nil {
		return err
	}
	if err := checkServices(tx.State(), cluster.NetworkDef{}, def); err != nil {
		return err
	}
	if to := def.GatewayNode; to != "" {
		chooseServices(tx.State(), &def)
		def.GatewayNode = ""
		if err := moveGateway(tx, &def, to, false); err != nil {
			return err
		}
	}
	tx.Networks().Put(def)
	return nil
}

func checkNodes(tx *store.Tx, def cluster.NetworkDef) error {
	for _, name := range append(slices.Clone(def.Nodes), def.GatewayNode) {
		if _, ok := tx.State().Nodes().Get(name); !ok && name != "" {
			return rpcerr.UnknownNode(name)
		}
	}
	return nil
}

// completeOverlay chooses the VNI, the MTU and the gateway, unless they were given.
func completeOverlay(st *store.State, def *cluster.NetworkDef, others []cluster.NetworkDef) error {
	for n := def.ID; def.VNI == 0; n++ {
		if vni := firstVNI + int(n%automaticVNIs); !slices.ContainsFunc(others, func(o cluster.NetworkDef) bool { return o.VNI == vni }) {
			def.VNI = vni
		}
	}
	var fits []int
	for n := range st.Nodes().Where(func(n *cluster.Node) bool { return def.On(n.Name) && n.Info.Net.MTU > 0 }) {
		fits = append(fits, n.Info.Net.MTU-cluster.VXLANOverhead(n.Info.Net.Underlay))
	}
	if nodes := Candidates(st, *def); def.NAT && def.GatewayNode == "" && len(nodes) > 0 {
		def.GatewayNode = nodes[0].Name
	}
	if def.MTU == 0 && len(fits) == 0 {
		return rpcerr.Refuse("network %s: no node has reported its MTU; add or upgrade one, or give --mtu", def.Name)
	}
	if def.MTU == 0 {
		def.MTU = slices.Min(fits)
	}
	if def.NAT && def.GatewayNode == "" {
		return rpcerr.Refuse("network %s: no node is online and in service to be its gateway; add or restore one", def.Name)
	}
	hosts := record.HostAddresses(st)
	for i := range def.Subnets {
		s := &def.Subnets[i]
		if def.GatewayNode != "" && !s.Gateway.IsValid() {
			s.Gateway, _ = s.Hosts()
		}
		for _, ip := range slices.SortedFunc(maps.Keys(hosts), netip.Addr.Compare) {
			if s.Prefix.Contains(ip) {
				return rpcerr.Refuse("network %s: subnet %s contains %s, the address of %s; an overlay needs a subnet of its own", def.Name, s.Prefix, ip, hosts[ip])
			}
		}
	}
	return nil
}

// conflict tells why two networks cannot both exist. Bridged and routed ones may share the subnet of a LAN.
func conflict(def, o cluster.NetworkDef) error {
	switch {
	case def.VNI != 0 && def.VNI == o.VNI:
		return rpcerr.Refuse("network %s: network %s has the VNI %d; choose another, or leave it out", def.Name, o.Name, o.VNI)
	case def.VLAN != 0 && def.VLAN == o.VLAN && def.Bridge == o.Bridge && def.Uplink == o.Uplink:
		return rpcerr.Refuse("network %s: network %s is on VLAN %d already; use that one", def.Name, o.Name, o.VLAN)
	case def.Driver != cluster.DriverVXLAN && o.Driver != cluster.DriverVXLAN:
		return nil
	}
	for _, a := range def.Subnets {
		for _, b := range o.Subnets {
			if a.Prefix.Overlaps(b.Prefix) {
				return rpcerr.Refuse("network %s: subnet %s overlaps %s of network %s; an overlay needs a subnet of its own", def.Name, a.Prefix, b.Prefix, o.Name)
			}
		}
	}
	return nil
}

// Change is what can be changed of a network. Zero values change nothing.
type Change struct {
	GatewayNode string
	Nodes       []string
	AllNodes    bool
	// NATAddresses are all that it is to have, if not nil.
	NATAddresses []netip.Addr
	// Force: the present gateway is down, although it cannot be fenced.
	Force bool

	DNS, AllowInbound *bool
}

// Apply returns def with the new values, unchecked.
func (c Change) Apply(def cluster.NetworkDef) cluster.NetworkDef {
	def.GatewayNode, def.DNS, def.AllowInbound = cmp.Or(c.GatewayNode, def.GatewayNode), cmp.Or(c.DNS, def.DNS), cmp.Or(c.AllowInbound, def.AllowInbound)
	if c.AllNodes {
		def.Nodes = nil
	} else if len(c.Nodes) > 0 {
		def.Nodes = c.Nodes
	}
	if c.NATAddresses != nil {
		def.NATAddresses = c.NATAddresses
	}
	return def
}

// SetAntiSpoofing turns the anti-spoofing filter on or off for all containers outside created networks.
func SetAntiSpoofing(tx *store.Tx, on bool, now time.Time) error {
	if err := record.RequireFormat(tx.State(), cluster.Format5, "anti-spoofing on the default network"); err != nil {
		return err
	}
	for n := range tx.State().Nodes().Where(func(n *cluster.Node) bool { return on && tooOldToFilter(n) }) {
		return rpcerr.Refuse("network %s: the agent of node %s is too old for anti-spoofing; upgrade it first", cluster.DefaultNetwork, n.Name)
	}
	leases := func(f cluster.Interface) bool { return f.Network == "" && f.DHCP() }
	for c := range tx.State().Containers().Where(func(c *cluster.Container) bool { return on && slices.ContainsFunc(c.Spec.Net.All(), leases) }) {
		return rpcerr.Refuse("network %s: anti-spoofing would cut off container %s, which uses DHCP; give it a fixed address first", cluster.DefaultNetwork, record.Label(c))
	}
	tx.Settings().Put(cluster.Setting{Name: cluster.SettingDefaultNetwork, AntiSpoofing: on, Changed: now})
	return nil
}

// tooOldToFilter is false for a node whose agent has never reported.
func tooOldToFilter(n *cluster.Node) bool {
	return n.BootID != "" && n.Info.Features.Format < cluster.Format5
}

// Set changes a network. The caller holds the allocator's lock, so no container joins it or moves meanwhile.
func Set(tx *store.Tx, name string, c Change) error {
	def, err := get(tx, name)
	if err != nil {
		return err
	}
	if c.GatewayNode != "" && def.GatewayNode == "" {
		return rpcerr.Refuse("network %s has no gateway node to replace; only a vxlan network created with --nat or --gateway-node has one", name)
	}
	was := def
	def = c.Apply(def)
	if err := cmp.Or(def.Validate(), checkNodes(tx, cluster.NetworkDef{Nodes: c.Nodes, GatewayNode: c.GatewayNode}),
		CheckNATAddresses(tx.State(), def, was.NATAddresses), checkServices(tx.State(), was, def)); err != nil {
		return err
	}
	routed := record.Forwards(tx.State(), was)
	for i, f := range record.Forwards(tx.State(), def) {
		if len(f.Routes) == 0 && (len(routed[i].Routes) > 0 || len(def.NATAddresses) == 0) {
			return rpcerr.Refuse("network %s: port %s is forwarded on its NAT address; remove that first with 'network forward remove'", name, f.Label())
		}
	}
	if c.GatewayNode != "" {
		def.GatewayNode = was.GatewayNode
		if err := moveGateway(tx, &def, c.GatewayNode, c.Force); err != nil {
			return err
		}
	}
	for ct := range tx.State().Containers().Where(uses(name)) {
		m, _ := tx.State().Migrations().Get(ct.Migration)
		for _, node := range []string{ct.Node, m.Target} {
			if node != "" && !def.On(node) {
				return rpcerr.Refuse("network %s: container %s needs it on node %s; migrate the container first", name, record.Label(ct), node)
			}
		}
	}
	tx.Networks().Put(def)
	return nil
}

// Remove deletes a network that no container is in. The caller holds the allocator's lock.
func Remove(tx *store.Tx, name string) error {
	if _, err := get(tx, name); err != nil {
		return err
	}
	for c := range tx.State().Containers().Where(uses(name)) {
		return rpcerr.Refuse("network %s: container %s is in it; %s lists all that must leave it first", name, record.Label(c), cluster.NetworkRef(name).Do("network show"))
	}
	if Default(tx.State()) == name {
		return rpcerr.Refuse("network %s: new containers join it; choose another with 'network default', or run 'network default --clear'", name)
	}
	tx.Networks().Delete(name)
	return nil
}

func get(tx *store.Tx, name string) (cluster.NetworkDef, error) {
	def, ok := tx.Networks().Get(name)
	switch {
	case name == cluster.DefaultNetwork:
		return def, rpcerr.Refuse("network %s is the bridge that each vznode is started with; change it there (--bridge). Only its --anti-spoofing is set here", name)
	case !ok:
		return def, rpcerr.UnknownNetwork(name)
	}
	return def, nil
}

func uses(name string) func(*cluster.Container) bool {
	return func(c *cluster.Container) bool { return slices.Contains(c.Spec.Net.Needs(), name) }
}
