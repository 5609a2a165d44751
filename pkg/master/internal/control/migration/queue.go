package migration

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/vzcluster/vzcluster/pkg/balance"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/twinning"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Queue is how the API and other controllers start migrations.
type Queue struct {
	Term     uint64
	Timeouts migrate.Timeouts
	Downtime time.Duration                          // the cluster's downtime goal
	Usage    func(cluster.Container) *cluster.Usage // as last reported; nil if unknown
}

// Request describes one move.
type Request struct {
	Target      string            // empty: the scheduler chooses
	Exclude     map[string]string // see [placement.Request]
	Mode        string            // empty: auto, which is cold for a stopped container
	BWLimit     uint64
	MaxDowntime time.Duration
	Throttle    bool
	KeepGoal    bool          // no freeze begins that is expected to exceed the goal
	Downtime    time.Duration // the goal; 0: the cluster's
	Plan        string        // the rebalancing plan that asks for it
	Priority    cluster.Priority
	Job         string // ID of the job that asks for it
	// CloseSessions needs store format 4.
	CloseSessions bool
	Storage       *string // see [cluster.Migration], also for the next two
	Audit         bool
	Rehearse      bool
	Twins         *bool
	Retain        bool // the source is to keep its copy, if it can
	Vacate        bool // it is to keep none
}

// Check returns the migration that r would create, with its target and estimate, or a [rpcerr.Refusal]. It writes nothing.
func (q *Queue) Check(tx *placement.Txn, c cluster.Container, r Request, now time.Time) (cluster.Migration, error) {
	mode, err := effectiveMode(tx.Tx, c, cmp.Or(r.Mode, cluster.ModeAuto))
	if err != nil {
		return cluster.Migration{}, err
	}
	if found := c.Remembered(); len(found) > 0 && cluster.Live(mode) && (r.Plan != "" || r.Job != "") {
		return cluster.Migration{}, rpcerr.Refuse("container %s: %v", record.Label(c), found)
	}
	if r.Audit = r.Audit && cluster.Live(mode); r.Audit {
		if r.Exclude, err = requireAgents(tx.State(), c, r, "--audit"); err != nil {
			return cluster.Migration{}, err
		}
	}
	if r.Twins != nil {
		if err := record.RequireFormat(tx.State(), cluster.Format6, "--standby"); err != nil {
			return cluster.Migration{}, err
		}
	}
	if r.Rehearse {
		if err := checkRehearsal(tx.State(), c, mode); err != nil {
			return cluster.Migration{}, err
		}
	}
	arrived := c
	if r.Storage != nil {
		arrived.Spec = c.Spec.OnStorage(*r.Storage)
		if r.Exclude, err = checkStorage(tx.State(), c, arrived.Spec, r); err != nil {
			return cluster.Migration{}, err
		}
	}
	target, err := tx.Choose(placement.Request{Container: arrived, NewStorage: r.Storage != nil, Arrival: placement.ArrivalOf(c, mode), Node: r.Target, Exclude: r.Exclude})
	if err != nil {
		return cluster.Migration{}, err
	}
	source, _ := tx.Nodes().Get(c.Node)
	if mode != cluster.ModeCold && source.BootID != c.BootID {
		return cluster.Migration{}, rpcerr.RefuseForNow("container %s: its node %s has just booted; wait until the container runs again", record.Label(c), c.Node)
	}
	m := cluster.Migration{
		CTID: c.CTID, Source: c.Node, Target: target.Name, Epoch: c.Epoch, SourceBoot: source.BootID, TargetBoot: target.BootID,
		Mode: mode, BWLimit: r.BWLimit, MaxDowntime: r.MaxDowntime, Downtime: cmp.Or(r.Downtime, q.Downtime), Throttle: r.Throttle && cluster.Live(mode), Plan: r.Plan,
		PostCopy: mode == cluster.ModeAuto && c.Spec.PostCopy && !c.Spec.HA && tx.State().FormatInForce() >= cluster.Format3,
		Phase:    cluster.PhasePending, Reserved: arrived.Spec.Need(), Storage: r.Storage, Predicted: q.Estimate(tx, c, target.Name, r, now),
		Deadline: now.Add(q.Timeouts.Prepare), Created: now, Changed: now, Audit: r.Audit, Rehearse: r.Rehearse, Twins: r.Twins,
	}
	if r.KeepGoal && cluster.Live(mode) && m.Downtime > 0 {
		m.KeepGoal = tx.State().FormatInForce() >= cluster.Format5 && source.Info.Features.Format >= cluster.Format5
		if !m.KeepGoal { // older daemons know only the stricter limit
			m.MaxDowntime = m.Downtime
		}
	}
	if source.Info.Replicas && target.Info.Replicas && r.Storage == nil && c.Spec.SharedStorage() == "" {
		m.Retain = r.Retain
		m.Standby = m.Retain || c.Spec.Replica != "" || len(c.Replica.Nodes()) > 0
		m.Vacate = r.Vacate && m.Standby
	}
	if tx.State().FormatInForce() >= cluster.Format4 {
		m.Priority, m.Job, m.CloseSessions = r.Priority, r.Job, r.CloseSessions
	} else if r.CloseSessions {
		return m, record.RequireFormat(tx.State(), cluster.Format4, "--close-sessions")
	}
	return m, nil
}

// Enqueue checks a move, stores it, reserves capacity on its target and locks the container. A transaction holds about 50 moves.
func (q *Queue) Enqueue(tx *placement.Txn, c cluster.Container, r Request, now time.Time) (cluster.Migration, error) {
	m, err := q.Check(tx, c, r, now)
	if err != nil {
		return m, err
	}
	if r.Priority < cluster.PriorityEvacuation && full(tx.State()) {
		return m, rpcerr.RefuseForNow("the migration queue is full (%d); retry when some have finished", MaxQueued)
	}
	m.ID = strconv.FormatUint(tx.Next(store.MigrationCounter), 10)
	c.Migration, c.Changed = m.ID, now
	tx.PutMigration(m, c)
	return m, nil
}

// MaxQueued is how many migrations may be queued before further ones are refused. Evacuations are exempt.
const MaxQueued = 2000

func full(st *store.State) bool {
	n := 0
	for range st.Migrations().Where(func(m *cluster.Migration) bool { return m.Phase == cluster.PhasePending }) {
		n++
	}
	return n >= MaxQueued
}

// effectiveMode checks that c can leave its node in the given mode.
func effectiveMode(tx *store.Tx, c cluster.Container, mode string) (string, error) {
	if err := cmp.Or(record.Unlocked(tx, c), record.Usable(c)); err != nil {
		return "", err
	}
	stopped := c.State == cluster.ContainerStopped && c.Want == cluster.WantStopped
	running := c.State == cluster.ContainerRunning && c.Want == cluster.WantRunning
	if stopped && mode == cluster.ModeAuto {
		mode = cluster.ModeCold
	}
	if c.StartFailed() && (mode == cluster.ModeAuto || !cluster.Live(mode)) { // it should run, so its target is to start it
		mode, running = cluster.ModeRestart, true
	}
	if mode == cluster.ModePostCopy || !cluster.Live(mode) {
		// An older leader would release the source too early, or not order the start.
		if err := record.RequireFormat(tx.State(), cluster.Format3, "mode "+mode); err != nil {
			return "", err
		}
	}
	switch name := record.Label(c); {
	case c.Spec.HA && mode == cluster.ModePostCopy:
		return "", rpcerr.Refuse("container %s: it has high availability, and during a post-copy it would depend on two nodes; choose another mode", name)
	case c.Suspended.NeedsInodes && !c.Spec.AllShared() && !c.Spec.AllowInodeChange:
		return "", rpcerr.Refuse("container %s: it was suspended with an SQLite database or other files open whose identity a move would change; resume it first", name)
	case c.Spec.FullSandbox && running && cluster.Live(mode):
		return "", rpcerr.Refuse("container %s: it has --sandbox full, which cannot migrate live; use --mode restart", name)
	case c.Transition() != "":
		return "", record.Steady(c)
	case mode == cluster.ModeCold && !stopped:
		return "", rpcerr.Refuse("container %s: it is %s; only a stopped one moves cold: stop it first, or choose another mode", name, c.State)
	case mode != cluster.ModeCold && !running && c.IsSuspended():
		return "", rpcerr.Refuse("container %s: it is suspended; resume it first, or move it cold: --mode cold", name)
	case mode != cluster.ModeCold && !running:
		return "", rpcerr.Refuse("container %s: it is %s; start it first, or move it cold: --mode cold", name, c.State)
	}
	return mode, nil
}

func checkRehearsal(st *store.State, c cluster.Container, mode string) error {
	if mode == cluster.ModeRestart {
		return rpcerr.Refuse("container %s: a move by restart cannot be rehearsed, since that would stop it; use --dry-run", record.Label(c))
	}
	return record.RequireFormat(st, cluster.Format5, "--rehearse")
}

// requireAgents refuses a flag that needs store format 5 of the masters and of both agents. It returns r.Exclude with the nodes that
// cannot be the target.
func requireAgents(st *store.State, c cluster.Container, r Request, flag string) (map[string]string, error) {
	if err := record.RequireFormat(st, cluster.Format5, flag); err != nil {
		return nil, err
	}
	exclude := map[string]string{}
	maps.Copy(exclude, r.Exclude)
	for n := range st.Nodes().Where(func(n *cluster.Node) bool { return n.Info.Features.Format < cluster.Format5 }) {
		if n.Name == c.Node || n.Name == r.Target {
			return nil, rpcerr.Refuse("node %s: its agent is too old for migrate %s; upgrade it", n.Name, flag)
		}
		exclude[n.Name] = "its agent is too old for " + flag
	}
	return exclude, nil
}

// assumedTasks is the number of processes and threads of a container whose node has not reported it yet.
const assumedTasks = 8

// Estimate predicts the cost of a move from past migrations. Of r only Mode and Twins count.
func (q *Queue) Estimate(tx *placement.Txn, c cluster.Container, to string, r Request, now time.Time) cluster.Prediction {
	past := slices.Collect(tx.State().Migrations().Where(func(m *cluster.Migration) bool { return m.Phase.Decided() }))
	h := balance.Remember(past, cluster.DefaultRebalance, now)
	h.Borrow(c.CTID, func(ctid string) bool {
		other, ok := tx.Containers().Get(ctid)
		return ok && other.Spec.Template == c.Spec.Template
	})
	cost := balance.Cost(h)
	if rate := h.Rate(c.Node, to); rate > 0 {
		cost.Rate = rate
	}
	moved := tx.Measured(c)
	moved.Processes = cmp.Or(h.Work[c.CTID].Tasks, assumedTasks)
	if u := q.Usage(c); u != nil {
		moved.Processes = u.Pids
		if least := float64(1 << 20); moved.Load.Memory < least && u.MemoryBytes > 0 { // less would count as not measured
			moved.Load.Memory = max(float64(u.MemoryBytes), least)
		}
	}
	p := cost.Predict(moved)
	p.Ways = cost.Ways(moved, p)
	p.Margin, p.Guess = h.Margin(c.CTID)
	source, _ := tx.Nodes().Get(c.Node)
	target, _ := tx.Nodes().Get(to)
	if mode := cmp.Or(r.Mode, cluster.ModeAuto); mode != cluster.ModeAuto && mode != cluster.ModePreCopy || source.Info.Twins == "" || target.Info.Twins == "" ||
		!twinning.Considered(r.Twins, source.Info.Twins) {
		return p
	}
	if p.Twins = rememberTwins(past, now).predict(h, c, r.Twins, source.Info.Twins); p.Twins.Likely {
		with := cost.Predict(moved)
		p.Frozen, p.Duration, p.Guess = with.Frozen, with.Duration, p.Guess && p.Twins.Factor == 0
		p.Ways[0] = cost.Ways(moved, with)[0]
	}
	return p
}
