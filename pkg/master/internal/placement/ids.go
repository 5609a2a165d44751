package placement

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/netip"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store/snapfile"
)

// Id ranges of containers on the hosts: each has a slot of its own in the whole cluster, so that it keeps its ids wherever it goes.
const (
	firstID  = takeover.FirstID
	maxSlots = (1<<32 - 1 - firstID) / cluster.IDRange // also fits the two bytes of a MAC address
)

// slotOf is the inverse of idBase and of macAddr: every container has a slot, the privileged ones for their MAC address only,
// and so none if they brought their own.
func slotOf(c cluster.Container) (int, bool) {
	if c.IDBase >= firstID {
		return int(c.IDBase-firstID) / cluster.IDRange, true
	}
	var hash, hi, lo int
	if n, err := fmt.Sscanf(c.Spec.Net.MAC, "02:76:7a:%02x:%02x:%02x", &hash, &hi, &lo); n == 3 && err == nil {
		return hi<<8 | lo, true
	}
	return 0, false
}

func idBase(slot int) uint32 { return uint32(firstID + slot*cluster.IDRange) }

// RangeOf returns the first ID of c's slot, also if it is privileged; 0 if it has none.
func RangeOf(c cluster.Container) uint32 {
	if slot, ok := slotOf(c); ok {
		return idBase(slot)
	}
	return 0
}

// macAddr is locally administered, and differs between clusters on one network with good probability.
func macAddr(clusterID string, slot int) string {
	h := sha256.Sum256([]byte(clusterID))
	return fmt.Sprintf("02:76:7a:%02x:%02x:%02x", h[0], slot>>8&0xff, slot&0xff)
}

// addressesOf reads the addresses without their prefix lengths.
func addressesOf(n cluster.Network) []netip.Addr {
	var out []netip.Addr
	for _, addr := range n.AllAddresses() {
		if ip := cluster.AddrOf(addr); ip.IsValid() {
			out = append(out, ip)
		}
	}
	return out
}

func macsOf(n cluster.Network) (out []string) {
	for _, f := range n.All() {
		if f.MAC != "" {
			out = append(out, f.MAC)
		}
	}
	return out
}

// CheckAddresses refuses an address or MAC that another container has.
func (tx *Txn) CheckAddresses(ctid string, n cluster.Network) error {
	a := tx.a
	for _, mac := range macsOf(n) {
		if other := a.taken.macs[mac]; other != "" && other != ctid {
			return rpcerr.InUse("mac", mac, "container %s has it; leave it out and the cluster chooses one", a.label(other))
		}
	}
	for _, addr := range n.AllAddresses() {
		p, err := netip.ParsePrefix(addr)
		if err != nil {
			continue // the spec was checked
		}
		if other := a.taken.addrs[p.Addr()]; other != "" && other != ctid {
			return rpcerr.InUse("ipadd", addr, "container %s has this address; choose another", a.label(other))
		}
	}
	return nil
}

func (a *Allocator) label(ctid string) string {
	return record.Label(cluster.Container{CTID: ctid, Name: a.taken.by[ctid].name})
}

// owner finds a container by its CTID or name.
func (a *Allocator) owner(name string) (ctid string, ok bool) {
	if _, ok := a.taken.by[name]; ok {
		return name, true
	}
	ctid, ok = a.taken.names[name]
	return ctid, ok
}

// Identify gives a new container its CTID, epoch, ID range and addresses. name is a name or a CTID. held are the copies that nodes
// report: their CTIDs are not reused.
func (tx *Txn) Identify(c *cluster.Container, name string, held map[string]session.HeldCopy) (err error) {
	a, st := tx.a, tx.State()
	if ctid, ok := a.owner(name); ok {
		other, _ := st.Containers().Get(ctid)
		return diag.Mark(cluster.CodeExists, cluster.ContainerRef(ctid),
			status.Errorf(codes.AlreadyExists, "container %s exists already (on %s); choose another name or CTID", a.label(ctid), cmp.Or(other.Node, "no node yet")))
	}
	if err := tx.CheckName("", c.Name); err != nil {
		return err
	}
	c.CTID = name
	if !cluster.AllDigits(name) {
		c.Name = name
		if c.CTID, err = a.freeCTID(held); err != nil {
			return err
		}
	}
	gone, wasKnown := st.Gone().Get(c.CTID)
	if wasKnown {
		c.Epoch, c.FirstEpoch = gone.Epoch+1, gone.FirstEpoch // an old copy that turns up must not be taken for this container
	}
	if at, ok := held[c.CTID]; ok && at.Epoch >= c.Epoch {
		return rpcerr.Refuse("container %s: node %s holds a copy of it that the records don't know; choose another CTID", c.CTID, at.Node)
	}
	meta, _ := st.Meta()
	if meta.TermBase >= snapfile.Jump && meta.Format >= cluster.Format6 {
		c.Epoch = takeover.AboveAll(max(c.Epoch, cluster.Epoch(meta.TermBase)), time.Now()) // the records were restored, so a silent node may have another container with this CTID
		c.FirstEpoch = c.Epoch
	}
	slots, addresses := tx.orphanClaims(held)
	slot, err := a.freeSlot(gone.IDBase, func(slot int) bool { return !slots[slot] && a.taken.macs[macAddr(meta.ClusterID, slot)] == "" })
	if err != nil {
		return err
	}
	if !c.Spec.Privileged {
		c.IDBase = idBase(slot)
	}
	if c.Spec.Net.MAC == "" {
		c.Spec.Net.MAC = macAddr(meta.ClusterID, slot)
	}
	c.Spec.Net, err = tx.AssignAddresses(c.CTID, cluster.Network{}, c.Spec.Net, addresses...)
	return err
}

// CheckName refuses a name that another container has.
func (tx *Txn) CheckName(ctid, name string) error {
	if other, ok := tx.a.taken.names[name]; ok && other != ctid {
		return diag.With(cluster.Diagnostic{Code: cluster.CodeInUse}.At("name", name),
			status.Errorf(codes.AlreadyExists, "name %s: container %s has it; choose another", name, other))
	}
	return nil
}

// freeCTID returns the lowest number that no container has or had.
func (a *Allocator) freeCTID(held map[string]session.HeldCopy) (string, error) {
	n, ok := a.taken.ctids.lowest(cluster.MaxCTID+1, func(n int) bool {
		_, there := held[strconv.Itoa(n)]
		return !there
	})
	if !ok {
		return "", diag.Mark(cluster.CodeNoRoom, cluster.Ref{}, rpcerr.Refuse("no CTID is free"))
	}
	return strconv.Itoa(n), nil
}

// freeSlot returns the lowest slot that no container uses. Those of forgotten containers, which may yet be adopted, come last. own is the
// range of one that had the new container's CTID: the new one takes it, and so keeps it free for that one's files.
func (a *Allocator) freeSlot(own uint32, usable func(slot int) bool) (int, error) {
	if slot, ok := slotOf(cluster.Container{IDBase: own}); ok && a.taken.slots.used[slot] == 0 && usable(slot) {
		return slot, nil
	}
	forgotten := map[uint32]bool{}
	for _, base := range a.taken.forgotten {
		forgotten[base] = true
	}
	n, ok := a.taken.slots.lowest(maxSlots, func(slot int) bool { return usable(slot) && !forgotten[idBase(slot)] })
	if !ok {
		n, ok = a.taken.slots.lowest(maxSlots, usable)
	}
	if !ok {
		return 0, rpcerr.Refuse("all %d id ranges are in use; destroy a container", maxSlots)
	}
	return n, nil
}
