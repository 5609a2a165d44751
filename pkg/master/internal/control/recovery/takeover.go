package recovery

import (
	"cmp"
	"maps"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/lifecycle"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Takeover is one container's way from a lost node, or from lost files, to one of its copies.
type Takeover struct {
	cluster.RecoveryStep
	// OwnerReports: the container's node works, and has confirmed that it does not run it. So no lease has to expire.
	OwnerReports bool
	// Silent are the nodes on which it may run.
	Silent []string

	next      cluster.Container
	migration *cluster.Migration // as its adoption has ended it
	restored  bool               // the records were, and it was not adopted before
	found     bool               // its adoption is all that it needs
	copies    []takeover.Copy
	way       placement.Way
}

// Planned is the container as its new node would get it.
func (t Takeover) Planned() cluster.Container {
	t.next.Node = t.To
	return t.next
}

// Failover plans that c goes on from the copy that from names. Without a name that is the newest of its present files on other nodes or on
// shared storage. It writes nothing.
func (p Planner) Failover(tx *placement.Txn, c cluster.Container, from string) (Takeover, error) {
	defer tx.Rescue(p.Leeway)()
	t, err := p.begin(tx, c, from != "")
	if err == nil && from != "" {
		t, err = p.named(tx, t, from)
	} else if err == nil {
		if t, err = p.present(tx, t); rpcerr.Refused(err) && t.Copy == "" {
			err = withChoice(err, c)
		}
	}
	t.notePaths(tx.State())
	t.noteWay(tx)
	return t, cannot(c, err)
}

func withChoice(refusal error, c cluster.Container) error {
	return rpcerr.Because(refusal, "%s; 'copies %s' lists what --from can name", rpcerr.Message(refusal), c.CTID)
}

// notePaths warns of a bind mount or device without which the new node refuses the start.
func (t *Takeover) notePaths(st *store.State) {
	to, _ := st.Nodes().Get(t.To)
	if why := cluster.UnmetPaths(t.next.HostPaths(), to.Info.Paths); why != "" {
		t.Warn(cluster.CodeHostPathMissing, "it will not start on "+t.To+" as it is: "+why)
	}
}

// Restore is Failover for a backup that need not be c's own, and with the choice of a node.
func (p Planner) Restore(tx *placement.Txn, c cluster.Container, b cluster.StoredBackup, on string) (Takeover, error) {
	defer tx.Rescue(p.Leeway)()
	t, err := p.begin(tx, c, false)
	if err == nil {
		err = cmp.Or(t.refuseOthers(), p.restore(tx, &t, b, on))
	}
	t.noteWay(tx)
	return t, cannot(c, err)
}

func cannot(c cluster.Container, err error) error {
	if rpcerr.Refused(err) {
		return rpcerr.Because(err, "container %s cannot fail over: %v", record.Label(c), err)
	}
	return err
}

// begin refuses a container that cannot leave its node now, whatever it would go on from. named: the operator has chosen that.
func (p Planner) begin(tx *placement.Txn, c cluster.Container, named bool) (t Takeover, err error) {
	st := tx.State()
	owner, known := tx.Nodes().Get(c.Node)
	t = Takeover{next: c, restored: c.Adopt, copies: p.Copies(st, c), OwnerReports: known && owner.State != cluster.NodeOffline}
	if t.CTID, t.Name, t.From = c.CTID, c.Name, c.Node; !t.OwnerReports {
		t.Silent, t.Unfenced = []string{c.Node}, failover.Unfenced(c, owner)
	}
	if c.Untraced {
		t.Unfenced = "the masters do not know where it ran last"
	}
	if c.Adopt {
		if err := p.find(tx, &t, named); err != nil || t.found {
			return t, err
		}
	} else if t.OwnerReports {
		if err := p.heldDown(st, c, owner, named); err != nil {
			return t, err
		}
	}
	for node, r := range p.Seen.Nodes {
		if n, _ := st.Nodes().Get(node); node != c.Node && n.State != cluster.NodeOffline {
			if cp, _ := r.Find(c.CTID); cp.State == cluster.CopyRunning {
				return t, rpcerr.RefuseForNow("a copy of it runs on %s; try again in a moment", node)
			}
		}
	}
	switch c, m := t.next, record.OpenMigration(st.Migrations(), t.next); {
	case c.Recovering():
		return t, rpcerr.RefuseForNow("it is being restored on %s; wait for that, or abort it with %s", c.Node, cluster.ContainerRef(c.CTID).Do("cancel"))
	case c.State == cluster.ContainerCreating:
		return t, rpcerr.Refuse("it was never complete; destroy it")
	case m != nil && !m.Phase.Decided():
		return t, rpcerr.RefuseForNow("its migration %s is still open; wait for its end", m.ID)
	case c.Spec.SharedStorage() != "" && c.Task.Open && c.Task.Kind == cluster.TaskRestoreSnapshot:
		return t, rpcerr.Refuse("its node may be replacing its files with a snapshot's; %s aborts that", cluster.ContainerRef(c.CTID).Do("cancel"))
	}
	return t, record.Usable(t.next)
}

// heldDown refuses to take c from a node with a lease, unless that has confirmed that it does not run it.
func (p Planner) heldDown(st *store.State, c cluster.Container, owner cluster.Node, named bool) error {
	r := p.Seen.Nodes[c.Node]
	used := cmp.Or(p.Seen.UsageOf(c), &cluster.Usage{})
	broken := p.lacks(st, c) || used.Counters != nil && used.Counters.RootReadOnly
	switch _, runs := r.Lacks(c); {
	case named && !broken && c.Spec.Protect:
		return record.Unprotected(c, "replace its files")
	case (named || broken) && r.HoldsDown(c):
		return nil
	case !owner.State.Reporting():
		return rpcerr.RefuseForNow("its node %s is %s, not offline; try again when its lease has expired", c.Node, owner.State)
	case c.Migration != "" && !c.Missing:
		return rpcerr.RefuseForNow("its node %s is online, not offline, and its migration is open; if that cannot end, reboot the host or power it off", c.Node)
	case !named && !broken:
		return rpcerr.RefuseForNow("its node %s is online, not offline; 'migrate' moves it from a node that works", c.Node)
	case c.Want == cluster.WantRunning && (runs || !c.Missing):
		return rpcerr.Refuse("its node %s is online, and may run it; %s first", c.Node, cluster.ContainerRef(c.CTID).Do("stop --force"))
	}
	return rpcerr.RefuseForNow("its node %s has not confirmed that it does not run; try again, or power that host off", c.Node)
}

// find ends the search for a container of restored records, without the nodes that have not reported.
func (p Planner) find(tx *placement.Txn, t *Takeover, named bool) error {
	c := t.next
	var heard []cluster.Node
	p.Seen.Nodes = maps.Clone(p.Seen.Nodes)
	for n := range tx.Nodes().All() {
		if n.State == cluster.NodeOffline { // what it has said no longer holds the search up
			delete(p.Seen.Nodes, n.Name)
		}
		switch {
		case p.Seen.Nodes[n.Name] != nil:
			heard = append(heard, n)
		case n.State != cluster.NodeOffline:
			return rpcerr.RefuseForNow("the records were restored, and node %s may yet report it; try again when that is offline", n.Name)
		case n.Name != c.Node && !named:
			return rpcerr.RefuseForNow("the records were restored, and it may be on node %s by now. If that host is off too, choose from %s with --from",
				n.Name, cluster.ContainerRef(c.CTID).Do("copies"))
		case n.Name != c.Node:
			t.Silent = append(t.Silent, n.Name)
		}
	}
	if t.next, t.migration, t.found = p.Lifecycle.Find(tx.State(), c, heard, p.Seen, p.Now); t.next.Adopt || len(t.Silent) == 0 {
		return rpcerr.RefuseForNow("the records were restored (%s)", cmp.Or(t.next.Reason, "it is about to be adopted"))
	}
	if rec, _ := p.Seen.Nodes[t.next.Node].RecordOf(c.CTID, cluster.HeldWithoutRoot); rec.Runs {
		return rpcerr.Refuse("it runs on %s without its files; reboot that host", t.next.Node)
	}
	if t.Unfenced = "the records were restored since " + strings.Join(t.Silent, " and ") + " reported"; !t.found {
		t.next.Want, t.next.Missing, t.next.Untraced = c.Want, false, false
		for i, cp := range t.copies {
			if !newerThanRecord(t.next, cp) {
				t.copies[i].Missing = cluster.HeldReplica{Volumes: cp.Volumes}.Lacks(t.next.Spec)
			}
		}
	}
	return nil
}

// refuseOthers refuses to pass over the container itself.
func (t Takeover) refuseOthers() error {
	if t.found {
		return rpcerr.Refuse("node %s has it; take that with --from %s first", t.next.Node, t.foundID())
	}
	return nil
}

func (t Takeover) foundID() string {
	if t.next.Spec.AllShared() && t.copies[0].Kind == cluster.FromStorage {
		return t.copies[0].ID
	}
	return cluster.FromFound + ":" + t.next.Node
}

// Store carries out what was planned in the same transaction. The caller holds the [session.Registry.Fence] of t.Silent.
func (p Planner) Store(tx *placement.Txn, t Takeover, hostOff bool) error {
	c, now := t.next, p.Now.UTC()
	if t.Unfenced != "" && !hostOff {
		return rpcerr.Refuse("container %s may still run on %s, and nothing stops it there: %s; make sure that the host is off, then give --host-is-off",
			record.Label(c), cmp.Or(strings.Join(t.Silent, " or "), "another host"), t.Unfenced)
	}
	for _, node := range t.Silent {
		if left := p.HA.Leases.Takeover() - p.Now.Sub(p.Seen.LastHeard(node)); left > 0 && !c.Recovering() {
			return rpcerr.RefuseForNow("container %s: the lease of its node %s may not have expired; retry in %v", record.Label(c), node, left.Round(time.Second))
		}
	}
	if err := t.lacksRoom(); err != nil {
		return err
	}
	if was, _ := tx.Containers().Get(c.CTID); t.restored {
		lifecycle.StoreRuling(tx.Tx, was, c.Node, t.migration, now)
	}
	if c.Changed = now; t.found {
		tx.PutContainer(c)
		return nil
	}
	c.HAPending = c.HAPending && c.Recovering() // it may return to its node
	return p.HA.Store(tx, c, now)
}
