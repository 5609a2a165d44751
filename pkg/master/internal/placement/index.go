package placement

import (
	"net/netip"
	"strconv"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// taken is what no two containers may have.
type taken struct {
	ctids   numbers
	slots   numbers
	names   map[string]string // -> CTID
	addrs   map[netip.Addr]string
	macs    map[string]string
	disk    map[string]uint64 // by node: what its own containers have reserved
	records map[string]int    // by node: see recordBytes
	by      map[string]claim  // CTID -> what it has

	on        map[string]map[string]bool // by node: the CTIDs
	starts    map[string]time.Time       // by CTID: when it has failed over, if it does not run yet
	failsOver int                        // see claim

	forgotten map[string]uint32 // by CTID: see [cluster.Gone.IDBase]

	poolNext map[netip.Addr]netip.Addr // by the first address of a pool: no free one is below
	foreign  map[netip.Addr]time.Time  // in use outside the cluster, until then
}

// claim is what one container has of all that.
type claim struct {
	name   string
	node   string
	disk   uint64
	record int
	slot   int // -1: none
	macs   []string
	addrs  []netip.Addr

	// What the loss of its node would mean for it.
	runGen    uint64
	runs      bool // it is to
	leaving   bool // it is being destroyed
	failsOver bool // it has high availability, and is to run
	priority  int
	shared    bool   // all its files are on shared storage
	replica   string // the node
	fallback  cluster.Fallback
	stays     string // why it would not leave live
}

// numbers hands out the lowest free one.
type numbers struct {
	used map[int]int // how often: restored records may share a slot until they are adopted
	next int         // no free one is below
}

func (n *numbers) take(i int) { n.used[i] = 1 }

func (n *numbers) free(i int) {
	if n.used[i]--; n.used[i] <= 0 {
		delete(n.used, i)
	}
	n.next = min(n.next, i)
}

// lowest returns the lowest free number that is also free by the caller's word, and takes nothing. ok: there is one below limit.
func (n *numbers) lowest(limit int, also func(int) bool) (int, bool) {
	for n.used[n.next] > 0 {
		n.next++
	}
	for i := n.next; i < limit; i++ {
		if n.used[i] == 0 && also(i) {
			return i, true
		}
	}
	return 0, false
}

// drop removes an entry if it is still this container's: old records may share what new ones may not.
func drop[K comparable](m map[K]string, key K, ctid string) {
	if m[key] == ctid {
		delete(m, key)
	}
}

func ctidNumber(ctid string) int {
	n, _ := strconv.Atoi(ctid) // a CTID in the records is a number
	return n
}

// node is a record as the model takes it, with what was measured last.
func (a *Allocator) node(n cluster.Node) scheduler.Node {
	out := scheduler.NodeOf(n)
	out.Draining = n.Maintenance.State == cluster.NodeDraining
	if f, ok := a.figures.Hosts[n.Name]; ok {
		out.Load = scheduler.LoadOf(f.P95, f.P95.Pressure)
	}
	return reported(out, a.reports.Of(n.Name).Nodes[n.Name])
}

func (a *Allocator) setHost(n scheduler.Node) {
	a.hosts[n.Name] = n
	a.model.SetNode(n)
}

// container is a record as the model takes it, with what was measured last.
func (a *Allocator) container(c cluster.Container) scheduler.Container {
	seen := a.reports.Of(c.Node)
	out := scheduler.ContainerOf(c).Using(c, diskUsed(seen, c))
	if f, ok := a.figures.Containers[c.CTID]; ok {
		out.Load = scheduler.LoadOf(f.P95, 0)
	}
	out.Need.MemoryBytes, out.Load.Memory = a.settings.Guarantee(c.Spec), float64(a.memoryOf(c, seen.Nodes[c.Node], a.settings))
	return out
}

// enter adds a container, or replaces what is known of it.
func (a *Allocator) enter(c cluster.Container) {
	a.release(c.CTID)
	a.model.SetContainer(a.container(c))

	cl := claim{name: c.Name, node: c.Node, disk: c.Spec.LocalBytes(c.Spec.Resources.DiskBytes), slot: -1, macs: macsOf(c.Spec.Net), addrs: addressesOf(c.Spec.Net)}
	if s, ok := slotOf(c); ok {
		cl.slot = s
		a.taken.slots.used[s]++
	}
	if cl.name != "" {
		a.taken.names[cl.name] = c.CTID
	}
	for _, mac := range cl.macs {
		a.taken.macs[mac] = c.CTID
	}
	for _, addr := range cl.addrs {
		a.taken.addrs[addr] = c.CTID
	}
	a.taken.ctids.take(ctidNumber(c.CTID))
	a.taken.disk[cl.node] += cl.disk
	cl.record = recordBytes(c)
	a.taken.records[cl.node] += cl.record

	cl.runGen, cl.runs, cl.leaving = c.RunGen, c.Want == cluster.WantRunning || c.Reboot, c.State == cluster.ContainerDestroying
	cl.priority, cl.shared, cl.replica, cl.fallback = c.Spec.HAPriority, c.Spec.AllShared(), c.Replica.Node, c.Spec.Fallback
	_, cl.stays = scheduler.DepartureOf(c, c.Spec.Fallback)
	if cl.failsOver = c.Spec.HA && cl.runs; cl.failsOver {
		a.taken.failsOver++
	}
	if c.Spec.HA && c.State != cluster.ContainerRunning && c.Failed != c.RunGen && !c.Failover.At.IsZero() {
		a.taken.starts[c.CTID] = c.Failover.At
	}
	if a.taken.on[cl.node] == nil {
		a.taken.on[cl.node] = map[string]bool{}
	}
	a.taken.by[c.CTID], a.taken.on[cl.node][c.CTID] = cl, true
}

// Starts counts, for each node, the containers that failovers have given it within some time, and that it has not started yet.
func (tx *Txn) Starts(now time.Time, within time.Duration) map[string]int {
	n := map[string]int{}
	for ctid, at := range tx.a.taken.starts {
		if !cluster.Come(at.Add(within), now, within) {
			n[tx.a.taken.by[ctid].node]++
		}
	}
	return n
}

// remove removes a container.
func (a *Allocator) remove(ctid string) {
	a.release(ctid)
	a.model.RemoveContainer(ctid)
	a.taken.ctids.free(ctidNumber(ctid))
}

// release gives back what a container has, but for its number.
func (a *Allocator) release(ctid string) {
	cl, ok := a.taken.by[ctid]
	if !ok {
		return
	}
	delete(a.taken.by, ctid)
	delete(a.taken.on[cl.node], ctid)
	if delete(a.taken.starts, ctid); cl.failsOver {
		a.taken.failsOver--
	}
	a.taken.disk[cl.node] -= cl.disk
	a.taken.records[cl.node] -= cl.record
	if cl.slot >= 0 {
		a.taken.slots.free(cl.slot)
	}
	drop(a.taken.names, cl.name, ctid)
	for _, mac := range cl.macs {
		drop(a.taken.macs, mac, ctid)
	}
	if len(cl.addrs) > 0 {
		clear(a.taken.poolNext)
	}
	for _, addr := range cl.addrs {
		drop(a.taken.addrs, addr, ctid)
	}
}
