package networks

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// CheckNATAddresses refuses those of def that are somebody else's. had are its own so far.
func CheckNATAddresses(st *store.State, def cluster.NetworkDef, had []netip.Addr) error {
	for _, ip := range def.NATAddresses {
		if slices.Contains(had, ip) {
			continue
		}
		if err := record.RequireFormat(st, cluster.Format5, "--nat-address"); err != nil {
			return err
		}
		who := record.HostAddresses(st)[ip]
		for c := range st.Containers().Where(func(c *cluster.Container) bool {
			return slices.ContainsFunc(c.Spec.Net.AllAddresses(), func(a string) bool { return cluster.AddrOf(a) == ip })
		}) {
			who = "container " + record.Label(c)
		}
		for o := range st.Networks().All() {
			if s, inside := o.SubnetOf(ip); s.Gateway == ip {
				who = "the gateway of network " + o.Name
			} else if inside && o.Driver == cluster.DriverVXLAN {
				return rpcerr.Refuse("nat-address %s: it is in the overlay %s; give a spare address of the nodes' LAN", ip, o.Name)
			}
		}
		if who != "" {
			return rpcerr.Refuse("nat-address %s: %s has this address; choose another", ip, who)
		}
	}
	return nil
}

// AddForward publishes a port of the container that ref names.
func AddForward(tx *store.Tx, network, ref string, f cluster.Forward) error {
	def, err := get(tx, network)
	if err := cmp.Or(f.Validate(), err); err != nil {
		return err
	}
	c, ok := tx.FindContainer(ref)
	if !ok {
		return rpcerr.UnknownContainer(ref)
	}
	f.CTID, f.Created = c.CTID, c.Created
	def.Forwards = liveForwards(tx, def)
	if err := checkRange(tx.State(), def, f); err != nil {
		return err
	}
	taken := slices.IndexFunc(def.Forwards, overlaps(f))
	switch {
	case len(def.NATAddresses) == 0:
		return rpcerr.Refuse("network %s has no NAT address to publish a port on; a vxlan network with --nat gets one with %s",
			network, cluster.NetworkRef(network).Do("network set --nat-address IP"))
	case c.State == cluster.ContainerDestroying:
		return rpcerr.Refuse("container %s is being destroyed", record.Label(c))
	case len(def.RoutesOf(f, c)) == 0:
		return rpcerr.Refuse("container %s has no address in network %s of the NAT address's IP version; give it one with 'set --network %[2]s --ipadd auto'", record.Label(c), network)
	case taken >= 0:
		return rpcerr.Refuse("network %s: port %s is forwarded to container %s already; remove that first, or choose another port", network,
			def.Forwards[taken].Label(), def.Forwards[taken].CTID)
	case len(def.Forwards) >= cluster.MaxForwards:
		return rpcerr.Refuse("network %s forwards %d ports, which is the limit; remove one", network, len(def.Forwards))
	case forwards(tx.State()) >= maxForwards:
		return rpcerr.Refuse("the cluster forwards %d ports, which is the limit; remove one", maxForwards)
	}
	i, _ := slices.BinarySearchFunc(def.Forwards, f, func(a, b cluster.Forward) int { return cmp.Or(a.Port-b.Port, cmp.Compare(a.Protocol, b.Protocol)) })
	def.Forwards = slices.Insert(def.Forwards, i, f)
	tx.Networks().Put(def)
	return nil
}

// checkRange refuses a range of ports that the masters or the gateway could not keep.
func checkRange(st *store.State, def cluster.NetworkDef, f cluster.Forward) error {
	if f.LastPort == 0 {
		return nil
	}
	shifted := 0
	for _, f := range append(slices.Clip(def.Forwards), f) {
		if f.LastPort != 0 && f.TargetPort != f.Port {
			shifted += f.LastPort - f.Port + 1
		}
	}
	if shifted > cluster.MaxShiftedPorts {
		return rpcerr.Refuse("network %s: its ranges would lead %d ports to other numbers, and the limit is %d; use the same ports in the container",
			def.Name, shifted, cluster.MaxShiftedPorts)
	}
	return requireCurrent(st, def, "a range of ports")
}

// maxForwards keeps the list of all networks' forwards within a message.
const maxForwards = 16384

func forwards(st *store.State) (n int) {
	for range st.Networks().Where(func(def *cluster.NetworkDef) bool {
		n += len(def.Forwards)
		return false // keeps none, so none is copied
	}) {
	}
	return n
}

// RemoveForward withdraws the forward with the protocol and port of f.
func RemoveForward(tx *store.Tx, network string, f cluster.Forward) error {
	def, err := get(tx, network)
	if err := cmp.Or(f.Validate(), err); err != nil {
		return err
	}
	def.Forwards = record.LiveForwards(tx.State(), def)
	i := slices.IndexFunc(def.Forwards, overlaps(f))
	if i < 0 {
		return rpcerr.NotFound("network %s does not forward port %s; see %s", network, cluster.Ref{Kind: "forward", Name: f.Label()},
			cluster.NetworkRef(network).Do("network forward list"))
	}
	if has := def.Forwards[i]; has.Port != f.Port || has.LastPort != f.LastPort {
		return rpcerr.Refuse("network %s: port %s overlaps the forward of %s, which can only be removed whole; name that", network, f.Label(), has.Label())
	}
	def.Forwards = slices.Delete(def.Forwards, i, i+1)
	tx.Networks().Put(def)
	return nil
}

func overlaps(f cluster.Forward) func(cluster.Forward) bool {
	return func(o cluster.Forward) bool {
		return o.Protocol == f.Protocol && o.Port <= f.Last() && f.Port <= o.Last()
	}
}
