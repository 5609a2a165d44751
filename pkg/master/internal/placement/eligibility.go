package placement

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// Arrival is how a container gets to a node.
type Arrival int

const (
	// Fresh: it is created there, or started there from shared storage. Its present node, if any, is a candidate too.
	Fresh Arrival = iota
	// Live: its processes migrate, so CPU, kernel and CRIU must match.
	Live
	// Cold: only its files migrate.
	Cold
)

// ArrivalOf says how c gets to another node in a migration's mode. Saved processes need what running ones do.
func ArrivalOf(c cluster.Container, mode string) Arrival {
	if c.IsSuspended() || cluster.Live(mode) && (mode != cluster.ModeAuto || c.Want == cluster.WantRunning && !c.StartFailed()) {
		return Live
	}
	return Cold
}

// Request asks for a node.
type Request struct {
	Container cluster.Container // Node is empty for a new one
	Arrival   Arrival
	Node      string            // the node to check; empty: the scheduler chooses
	Exclude   map[string]string // nodes that the caller rules out, each with a reason of a few words
	// NewStorage: Container has the spec that a migration is to give it, with a storage that its present node need not reach.
	NewStorage bool
	// FileBytes is what the files of a new container take that come from an archive; 0: not known.
	FileBytes uint64

	anyPaths bool // the node need not have its directories and devices
	starts   bool // it needs the memory for a start, even if it is stopped
}

// Choose returns the best eligible node, or checks r.Node. It reserves nothing: see [Txn.PutContainer] and [Txn.PutMigration].
// The error is a [rpcerr.Refusal], or NOT_FOUND for an unknown node.
func (tx *Txn) Choose(r Request) (cluster.Node, error) {
	n, err := tx.choose(r)
	if c := r.Container; err != nil && r.Arrival == Fresh && c.Node != "" && len(c.HostPaths()) > 0 {
		r.anyPaths = true // they may have died with its host, and only a container on a live node can give them up
		n, err = tx.choose(r)
	}
	if tx.rescue != nil && r.Arrival == Fresh && r.Container.Node != "" && rpcerr.Refused(err) {
		return tx.rescued(r, err)
	}
	return n, err
}

func (tx *Txn) choose(r Request) (cluster.Node, error) {
	tx.Nodes().Watch() // a node that is cordoned or lost meanwhile makes the transaction run again
	if err := tx.precheck(r); err != nil {
		return cluster.Node{}, err
	}
	q, restore := tx.query(r)
	defer restore()
	for _, node := range r.Container.Replica.Nodes() { // a move there sends only the difference
		if r.Node == "" && r.Arrival != Fresh && !r.NewStorage && tx.a.model.Check(q, node) == nil {
			r.Node = node
		}
	}
	var err error
	if r.Node == "" && (r.Container.Node == "" || r.Arrival != Fresh) {
		r.Node, err = tx.placeSparing(tx.a.container(r.Container), q)
	} else {
		r.Node, err = tx.a.find(q, r.Node)
	}
	if err != nil {
		return cluster.Node{}, tx.refusalOf(r, q, err)
	}
	n, _ := tx.State().Nodes().Get(r.Node) // covered by Watch; a plan may have more targets than a transaction has preconditions
	return n, nil
}

// precheck covers a migration's source, and explains a named target in more detail than the scheduler's filters do.
func (tx *Txn) precheck(r Request) error {
	target, known := tx.State().Nodes().Get(r.Node)
	if n, ok := tx.a.planned.nodes[r.Node]; ok {
		target = n
	}
	if r.Node != "" && !known {
		return rpcerr.UnknownNode(r.Node)
	}
	if r.Node != "" {
		if err := CheckSupport(r.Container.Spec, target); err != nil {
			return err
		}
	}
	if r.Arrival == Fresh {
		return tx.checkUnpacking(r)
	}
	if err := record.DiskSettled(r.Container); err != nil {
		return err
	}
	c, name := r.Container, record.Label(r.Container)
	if found := tx.a.Immovable(c); len(found) > 0 {
		return rpcerr.Refuse("container %s: %v", name, found)
	}
	source, _ := tx.State().Nodes().Get(c.Node)
	shared := c.Spec.SharedStorage()
	storage := source.Info.StorageID(shared)
	const unreachable = "container %s: its disk is on the storage %s, which node %s does not reach; 'node show' lists what each reaches"
	switch {
	case r.Node == c.Node:
		return rpcerr.Refuse("container %s: it is on node %s already", name, c.Node)
	case source.State != cluster.NodeOnline:
		return rpcerr.RefuseForNow("container %s: its node %s is %s", name, c.Node, source.State)
	case shared != "" && storage == "" && !r.NewStorage:
		return rpcerr.Refuse(unreachable, name, shared, c.Node)
	case r.Node == "":
		return nil
	case target.Cordoned:
		return rpcerr.RefuseForNow("node %s is cordoned (%s); choose another or uncordon it", r.Node, cmp.Or(target.CordonReason, "no reason given"))
	case target.State != cluster.NodeOnline:
		return rpcerr.RefuseForNow("node %s is %s; choose another", r.Node, target.State)
	case r.NewStorage && shared != "" && target.Info.StorageID(shared) == "":
		return rpcerr.Refuse("node %s does not reach the storage %s; 'node show' lists what each reaches", r.Node, shared)
	case storage != "" && target.Info.StorageID(shared) != storage:
		return rpcerr.Refuse(unreachable, name, shared, r.Node)
	}
	if why := r.Arrival.incompatible(source, target); why != "" {
		err := rpcerr.Refuse("container %s cannot migrate live from %s to %s: %s", name, c.Node, r.Node, why)
		if r.Arrival != Cold && cluster.CPUsDiffer(source, target) {
			return diag.Mark(cluster.CodeCPUMismatch, cluster.ContainerRef(c.CTID), err)
		}
		return err
	}
	return nil
}

func (a Arrival) incompatible(source, target cluster.Node) string {
	if a == Cold {
		return cluster.IncompatibleFiles(source, target)
	}
	return cluster.Incompatible(source, target)
}

// query translates r for the scheduler. The model is changed for it until restore is called.
func (tx *Txn) query(r Request) (q scheduler.Request, restore func()) {
	c, measured := r.Container, tx.a.container(r.Container)
	source, _ := tx.State().Nodes().Get(c.Node)
	q = scheduler.Request{Need: measured.Need, Rules: c.Spec.Rules, Load: measured.Load, Refuse: r.Exclude, Networks: measured.Networks,
		Requires: measured.Requires, Storage: cluster.Storage{Name: measured.Storage, ID: source.Info.StorageID(measured.Storage)}}
	if q.Load.Memory == 0 && (r.starts || c.Node == "") {
		q.Load.Memory = float64(tx.a.expectedUse(c, tx.a.settings))
	}
	if r.anyPaths {
		q.Requires.Paths = nil
	}
	if tx.relax != nil {
		q.Rules = tx.relax(q.Rules)
	}
	if r.Arrival == Fresh {
		if _, placed := tx.a.taken.by[c.CTID]; !placed {
			q.Refuse = map[string]string{}
			tx.refuseFullOrders(c, q.Refuse)
			maps.Copy(q.Refuse, tx.withoutRoomToUnpack(r))
			return q, func() {}
		}
		q.Requires.Tasks = false // a start from shared storage takes no snapshots along
		tx.a.model.RemoveContainer(c.CTID)
		return q, func() { tx.a.model.SetContainer(measured) }
	}
	q.ID, q.Cold, q.Refuse = c.CTID, r.Arrival == Cold, map[string]string{c.Node: "its present node"}
	refuseKept(c, q.Refuse)
	tx.refuseFullOrders(c, q.Refuse)
	tx.refuseOptions(c, source, q.Refuse)
	tx.a.measureFree()
	maps.Copy(q.Refuse, r.Exclude)
	return q, func() {}
}

// CheckSupport refuses a node that would not apply all of spec.
func CheckSupport(spec cluster.Spec, n cluster.Node) error {
	if why := spec.UnsupportedBy(n.Info.Features); why != "" {
		return rpcerr.Refuse("node %s cannot run the container: %s; change that parameter, or use another node", n.Name, why)
	}
	return nil
}

// refusalOf is the scheduler's refusal of r. A new container that lacks only room is told which moves would make it.
func (tx *Txn) refusalOf(r Request, q scheduler.Request, err error) error {
	var refused *scheduler.RefusedError
	if r.Container.Node != "" || len(r.Exclude) > 0 || tx.hinted || !errors.As(err, &refused) || refused.Explanation.Best == "" {
		return refusal(err)
	}
	tx.hinted = true
	return rpcerr.Because(refusal(err), "%v%s", refused, tx.roomHint(q, r.Node))
}

func refusal(err error) error {
	var refused *scheduler.RefusedError
	if errors.As(err, &refused) {
		err = &rpcerr.Refusal{Text: refused.Error(), Retryable: refused.Retryable()}
		if refused.Node == "" || refused.Explanation.Best != "" {
			d := cluster.Diagnostic{Code: cluster.CodeNoRoom}
			if !refused.Retryable() {
				d.Value = cluster.ValuePermanent
			}
			return diag.With(d, err)
		}
	}
	return err
}

// Eligible returns the nodes that Choose would accept for r.
func (tx *Txn) Eligible(r Request) []string {
	q, restore := tx.query(r)
	defer restore()
	return tx.a.model.Eligible(q)
}

// Explain scores every node as Choose does.
func (tx *Txn) Explain(r Request) cluster.Placement {
	r.starts = true
	q, restore := tx.query(r)
	defer restore()
	c, ex := r.Container, tx.a.model.Explain(q)
	out := cluster.Placement{CTID: c.CTID, Name: c.Name, Node: c.Node, Text: ex.String(), Scores: []cluster.NodeScore{}, Refused: []cluster.Refusal{}}
	for _, n := range ex.Top {
		out.Scores = append(out.Scores, cluster.NodeScore{Node: n.Node, Score: n.Score, Heat: n.Heat, Uneven: n.Uneven})
	}
	for why, n := range ex.Refused {
		out.Refused = append(out.Refused, cluster.Refusal{Why: why, Count: n})
	}
	slices.SortFunc(out.Refused, func(a, b cluster.Refusal) int { return cmp.Or(b.Count-a.Count, strings.Compare(a.Why, b.Why)) })
	return out
}

// CheckResize reports whether c's node has room for what spec needs more than c has. Cordons and rules apply to new placements only.
func (tx *Txn) CheckResize(c cluster.Container, spec cluster.Spec) error {
	need := tx.a.settings.Need(spec)
	if need.Sub(tx.a.settings.Need(c.Spec)) == (cluster.Resources{}) {
		return nil
	}
	return refusal(tx.checkOwnNode(c, scheduler.Request{Need: need}))
}

// checkOwnNode asks for room on c's node, as if c were not there.
func (tx *Txn) checkOwnNode(c cluster.Container, q scheduler.Request) error {
	a := tx.a
	n, ok := a.at.Nodes().Get(c.Node)
	if ok && n.Cordoned {
		open := a.node(n)
		open.Cordoned, open.Draining = false, false
		a.setHost(open)
		defer a.setHost(a.node(n))
	}
	if was, ok := a.model.Container(c.CTID); ok {
		a.model.RemoveContainer(c.CTID)
		defer a.model.SetContainer(was)
	}
	q.Rules.Pool = n.Labels[cluster.PoolLabel]
	return a.model.Check(q, c.Node)
}

// Worsens reports whether moving c would break a rule or overcommit a node. Load is ignored: the planner has weighed it.
func (tx *Txn) Worsens(c cluster.Container, to string) bool { return tx.debtOf(c, to) > 1e-9 }

// Mends reports whether the move would leave fewer rules broken.
func (tx *Txn) Mends(c cluster.Container, to string) bool { return tx.debtOf(c, to) < -1e-9 }

// debtOf is what a move adds to the debt.
func (tx *Txn) debtOf(c cluster.Container, to string) float64 {
	model, moved := tx.a.model, tx.a.container(c)
	defer model.SetContainer(moved)
	before := model.Objective().Debt
	moved.Node = to
	model.SetContainer(moved)
	return model.Objective().Debt - before
}
