package rebalance

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/load"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/ha"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/migration"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/outlook"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/pkg/store/memlog"
)

var (
	weekNodes = flag.Int("nodes", 10, "of TestWeek")
	weekDays  = flag.Int("days", 1, "of TestWeek")
)

const (
	nodeMemory = 64 << 30
	hostMemory = 2 << 30
	// tick is the time between two reports, and how long a migration takes. The whole balance is looked at every lookTicks.
	tick, lookTicks = 2 * time.Minute, 15
	rackSize        = 5 // nodes that share a storage
)

// curve is the share of its limit that a container uses.
type curve struct {
	limit           float64
	base, amplitude float64
	peak            float64   // the hour
	surge           time.Time // it rises to 90 % within an hour, and falls back four hours later
}

func (c curve) at(now time.Time) uint64 {
	hour := float64(now.Unix()%86400) / 3600
	share := c.base + c.amplitude*(1+math.Cos(2*math.Pi*(hour-c.peak)/24))/2
	if h := now.Sub(c.surge).Hours(); h > 0 && h < 5 {
		share += (0.9 - share) * min(h, 1, 5-h)
	}
	return uint64(share * c.limit)
}

// fleet is the leader's store, allocator and controllers, with hosts that only have memory.
type fleet struct {
	*testing.T
	ctx    context.Context
	store  *store.Store
	alloc  *placement.Allocator
	queue  *migration.Queue
	seen   session.Snapshot
	curves map[string]curve
	on     map[string]string // the node by CTID
}

func (f *fleet) Snapshot() (session.Snapshot, <-chan struct{}) { return f.seen, nil }
func (f *fleet) Of(string) session.Snapshot                    { return f.seen }

func (f *fleet) commit(ctx context.Context, steps ...reconcile.Step) error {
	for _, s := range steps {
		if _, err := f.alloc.Reserve(ctx, func(tx *placement.Txn) (err error) {
			if s.Reserve != nil {
				_, err = s.Reserve(tx)
			} else {
				_, err = s.Do(tx.Tx)
			}
			return err
		}); err != nil {
			f.Fatal(s.What, err)
		}
	}
	return nil
}

func (f *fleet) update(fn func(*store.Tx)) {
	_ = f.commit(f.ctx, reconcile.Step{Do: func(tx *store.Tx) (func(), error) { fn(tx); return nil, nil }})
}

func inFleet(t *testing.T, share int, run func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{T: t, ctx: t.Context(), store: store.New(memlog.New(1).Member(0)), curves: map[string]curve{}, on: map[string]string{}}
		led := make(chan struct{})
		go func() { _ = f.store.Run(f.ctx) }()
		go func() {
			_ = f.store.Lead(f.ctx, func(ctx context.Context, _ uint64) error { close(led); <-ctx.Done(); return nil })
		}()
		<-led
		f.alloc, f.queue = placement.New(f.store, f, 0), &migration.Queue{Usage: func(cluster.Container) *cluster.Usage { return nil }}
		for i := range *weekNodes {
			f.update(func(tx *store.Tx) {
				tx.Nodes().Put(cluster.Node{Name: fmt.Sprint("n", i), State: cluster.NodeOnline, BootID: "boot", Info: cluster.NodeInfo{
					Capacity: cluster.Resources{CPUMilli: 32000, MemoryBytes: nodeMemory, DiskBytes: 4 << 40}, Storage: []cluster.Storage{{Name: fmt.Sprint("rack", i/rackSize), ID: "1"}},
					Features: cluster.Features{Format: cluster.Format6, Kernel: "6.12", CRIU: "4.2", CRIUVersion: 40200, Transfer: []int32{1}}}})
			})
		}
		auto := cluster.DefaultRebalance
		auto.Mode = cluster.RebalanceAuto
		f.update(func(tx *store.Tx) {
			tx.Settings().Put(cluster.Setting{Name: cluster.SettingRebalance, Rebalance: auto})
			tx.Settings().Put(cluster.Setting{Name: cluster.SettingPlacement, Placement: &cluster.PlacementSettings{RAMGuarantee: share}})
		})
		run(f)
	})
}

func nextLimit(rng *rand.Rand) uint64 {
	if rng.IntN(50) == 0 {
		return 16 << 30
	}
	return []uint64{512, 1024, 1024, 2048, 2048, 2048, 2048, 4096, 4096, 8192}[rng.IntN(10)] << 20
}

// fill creates containers until so many run or the first is refused. A third have high availability in one rack.
func (f *fleet) fill(most int) (made int) {
	rng, limits := rand.New(rand.NewPCG(1, 1)), rand.New(rand.NewPCG(2, 2))
	for ; made < most; made++ {
		limit := nextLimit(limits)
		c := cluster.Container{CTID: fmt.Sprint(101 + made), Epoch: 1, RunGen: 1, BootID: "boot", Want: cluster.WantRunning, State: cluster.ContainerRunning,
			Spec: cluster.Spec{Resources: cluster.Resources{CPUMilli: 500, MemoryBytes: limit, DiskBytes: 8 << 30}}}
		if rack := rng.IntN(*weekNodes / rackSize); made%3 == 0 {
			c.Spec.HA, c.Spec.HAPriority, c.Spec.Storage = true, rng.IntN(3), fmt.Sprint("rack", rack)
		}
		use := curve{limit: float64(limit), base: 0.05 + 0.2*rng.Float64(), amplitude: 0.38 * rng.Float64(), peak: 14 + 2*rng.NormFloat64(),
			surge: time.Now().Add(time.Duration(rng.Int64N(int64(20 * 24 * time.Hour))))} // one in twenty each day
		if rng.IntN(4) == 0 {
			use.peak += 12
		}
		if _, err := f.alloc.Reserve(f.ctx, func(tx *placement.Txn) error {
			n, err := tx.Choose(placement.Request{Container: c})
			if c.Node = n.Name; err == nil {
				tx.PutContainer(c)
			}
			return err
		}); err != nil {
			break
		}
		if f.curves[c.CTID], f.on[c.CTID] = use, c.Node; made%100 == 99 {
			f.report()
			time.Sleep(time.Second)
		}
	}
	return made
}

// fullest is the highest share of memory that a node would need with the containers on these nodes.
func (f *fleet) fullest(on map[string]string) float64 {
	used := map[string]uint64{}
	for ctid, node := range on {
		used[node] += f.curves[ctid].at(time.Now())
	}
	return float64(slices.Max(slices.Collect(maps.Values(used)))+hostMemory) / nodeMemory
}

func (f *fleet) report() {
	now := time.Now()
	f.seen = session.Snapshot{Nodes: map[string]*session.Report{}}
	for i := range *weekNodes {
		f.seen.Nodes[fmt.Sprint("n", i)] = &session.Report{At: now, Used: &cluster.HostUsage{MemoryBytes: hostMemory, MemoryTotal: nodeMemory}, Copies: make([]session.CopyReport, 0, 96)}
	}
	for ctid, node := range f.on {
		r, used := f.seen.Nodes[node], f.curves[ctid].at(now)
		r.Copies = append(r.Copies, session.CopyReport{CopyInfo: cluster.CopyInfo{CTID: ctid, State: cluster.CopyRunning}, Usage: cluster.Usage{AnonBytes: used}})
		r.Used.MemoryBytes += used
	}
	for _, r := range f.seen.Nodes {
		r.Index()
	}
}

// arrive ends the open migrations, and returns their containers.
func (f *fleet) arrive() (moved []string) {
	for m := range f.store.View().Migrations().Where(func(m *cluster.Migration) bool { return !m.Closed }) {
		f.update(func(tx *store.Tx) {
			c, _ := tx.Containers().Get(m.CTID)
			c.Node, c.Migration, m.Phase, m.Closed = m.Target, "", cluster.PhaseDone, true
			tx.Containers().Put(c)
			tx.Migrations().Put(m)
		})
		f.on[m.CTID], moved = m.Target, append(moved, m.CTID)
	}
	return moved
}

// TestWeek compares a quarter of each limit as the guarantee with the whole, under daily load curves. The settings are the defaults.
func TestWeek(t *testing.T) {
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(io.Discard, nil)))
	byReservation := 0 // if no byte were left over on any node
	for rng, left := rand.New(rand.NewPCG(2, 2)), int64(*weekNodes)*nodeMemory; left > 0; byReservation++ {
		left -= int64(nextLimit(rng))
	}
	inFleet(t, 25, func(f *fleet) {
		if want := byReservation * 12 / 5; f.fill(want) < want {
			f.Fatalf("%d containers fit, and %d by reservation", len(f.on), byReservation)
		}
		leases := session.Leases{Lease: 15 * time.Second}
		voters := func(context.Context) (int, error) { return 3, nil }
		standing := &outlook.Controller{Store: f.store, Allocator: f.alloc, Reports: f, Leases: leases, Voters: voters, Spared: new(ha.Controller).Spared}
		ctl := &Controller{State: f.store.View, Commit: f.commit, Mover: f.queue, Meter: &load.Meter{}, Since: time.Now(), LoadWindow: load.DefaultRecent,
			Snapshot: f.alloc.Snapshot, Reports: f, Preview: f.alloc.Preview,
			Blockers: func(context.Context, cluster.Node, cluster.Container) (cluster.Blockers, string, error) {
				return nil, "", nil
			},
			Room: func(context.Context) map[string][]scheduler.Step { return nil }}
		atFirst, moves, total := maps.Clone(f.on), map[string][]time.Time{}, 0
		var fullest, unmoved float64
		for n := range (*weekDays*24 - 10) * int(time.Hour/tick) { // it ends at the last day's peak
			time.Sleep(tick)
			fullest, unmoved = max(fullest, f.fullest(f.on)), max(unmoved, f.fullest(atFirst))
			for _, ctid := range f.arrive() {
				at := append(moves[ctid], time.Now())
				if moves[ctid], total = at, total+1; len(at) > 2 && time.Since(at[len(at)-3]) < 24*time.Hour-tick {
					f.Errorf("container %s was moved at %v", ctid, at)
				}
			}
			f.report()
			f.execute(ctl)
			if n%lookTicks == 0 {
				ctl.look(f.ctx, time.Now())
			} else {
				ctl.glance(f.ctx, time.Now())
			}
			f.execute(ctl)
		}
		f.Logf("%d containers, %d by reservation; %d moves; the fullest node had %.0f %%, and would have had %.0f %% without moves",
			len(f.on), byReservation, total, 100*fullest, 100*unmoved)
		if fullest >= 1 || total == 0 {
			f.Error("a node was out of memory, or nothing was moved")
		}
		f.arrive()
		f.report()
		f.loseEach(standing, &ha.Controller{Context: f.ctx, Leases: leases, Voters: voters,
			Move: func(tx *placement.Txn, c cluster.Container, to string, p cluster.Priority, now time.Time) error {
				_, err := f.queue.Enqueue(tx, c, migration.Request{Target: to, Priority: p, Job: cluster.JobFailover}, now)
				return err
			}})
	})
}

// execute begins the moves that are due.
func (f *fleet) execute(ctl *Controller) {
	for p := range f.store.View().Plans().Where(func(p *cluster.Plan) bool { return p.State == cluster.PlanRunning || inFlight(*p) }) {
		for again := time.Now(); again.Equal(time.Now()); {
			again, _ = ctl.execute(f.ctx, p.ID, time.Now())
		}
	}
}

// loseEach lets each node die in turn, and compares what the failover leaves on it with the standing answer. In some racks the hosts
// have come to need memory themselves: in a third so much that others must make room, and in a few that are full nothing may move.
func (f *fleet) loseEach(standing *outlook.Controller, failover *ha.Controller) {
	for c := range f.curves { // time stands still
		f.curves[c] = curve{limit: float64(f.curves[c].at(time.Now())), base: 1}
	}
	pinned := func(node int) bool { return node/rackSize%9 == 4 }
	for i := range *weekNodes {
		for c := range f.store.View().ContainersOn(fmt.Sprint("n", i)) {
			if c.Spec.NoRebalance = pinned(i); c.Spec.NoRebalance {
				f.update(func(tx *store.Tx) { tx.Containers().Put(c) })
			}
		}
	}
	f.report()
	taken, impossible := make([]uint64, *weekNodes), map[int]bool{} // by node, and by rack
	for i := range taken {
		used := f.seen.Nodes[fmt.Sprint("n", i)].Used.MemoryBytes
		if pinned(i) {
			taken[i] = nodeMemory*93/100 - used
		} else if i/rackSize%3 == 0 {
			taken[i] = uint64(11+i/rackSize/3%7*6) << 30
		}
		impossible[i/rackSize] = impossible[i/rackSize] || used+taken[i] > nodeMemory
	}
	report := func(dead string) {
		f.report()
		for i, bytes := range taken {
			f.seen.Nodes[fmt.Sprint("n", i)].Used.MemoryBytes += bytes
		}
		if r := f.seen.Nodes[dead]; r != nil {
			r.At = time.Now().Add(-time.Hour)
		}
		time.Sleep(15 * time.Second)
	}
	var yes, withRoom, no, cautious int
	report("")
	all := standing.For(f.ctx, f.store.View()).Nodes
	for i := range *weekNodes {
		report("")
		before, was := f.store.View(), maps.Clone(f.on)
		node, _ := before.Nodes().Get(fmt.Sprint("n", i))
		said := all[slices.IndexFunc(all, func(n cluster.NodeOutlook) bool { return n.Node == node.Name })].Failover

		dead := node
		dead.State = cluster.NodeOffline
		f.update(func(tx *store.Tx) { tx.Nodes().Put(dead) })
		for rev := store.Rev(0); rev != f.store.View().Rev(); {
			rev = f.store.View().Rev()
			report(node.Name)
			steps, _ := failover.Failovers(f.store.View(), f.seen, time.Now())
			_ = f.commit(f.ctx, steps...)
			f.arrive()
			for c := range f.store.View().Containers().Where(func(c *cluster.Container) bool { return c.State == cluster.ContainerStopped }) {
				c.State, f.on[c.CTID] = cluster.ContainerRunning, c.Node
				f.update(func(tx *store.Tx) { tx.Containers().Put(c) })
			}
		}
		left := len(slices.DeleteFunc(slices.Collect(f.store.View().ContainersOn(node.Name)), func(c cluster.Container) bool { return !c.Spec.HA }))
		switch {
		case left == 0 && said.Stuck > 0 && impossible[i/rackSize]:
			cautious++ // dozens of moves: a failover searches after each round of them, and the answer once
		case (left == 0) != (said.Stuck == 0):
			f.Errorf("%d containers stay down with %s, and the answer was %+v", left, node.Name, said)
		case left > 0:
			no++
		case said.MakeRoom > 0:
			withRoom++
		default:
			yes++
		}

		changed, _ := f.store.View().Containers().Since(before.Containers())
		for _, c := range changed {
			c, _ = before.Containers().Get(c.CTID)
			f.update(func(tx *store.Tx) { tx.Containers().Put(c) })
		}
		f.on = was
		f.update(func(tx *store.Tx) { tx.Nodes().Put(node) })
	}
	f.Logf("as foretold, %d nodes failed over, %d after others had made room, and %d did not; in racks that use more memory than they have, %d did against the answer",
		yes, withRoom, no, cautious)
	if *weekNodes >= 100 && min(yes, withRoom, no) == 0 {
		f.Error("one kind of answer was not tried")
	}
}
