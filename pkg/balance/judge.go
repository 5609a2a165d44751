package balance

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/load"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

const (
	// patience is how many looks in a row must find the same heat or unevenness.
	patience = 3
	// worth is the part of the unevenness that moves must take away, and least the least of it: weighted standard deviations of the
	// nodes' shares. A new empty node among ten is worth 0.3.
	worth, least = 0.2, 0.05
	// relief is the part of the heat that is left which a step must take away.
	relief = 0.1
	// calm is the part of the threshold above which a node gets no containers for evenness' sake.
	calm = 0.8
)

// View is the cluster at one look.
type View struct {
	Settings cluster.Rebalance
	Snapshot scheduler.Snapshot // with the mean load: what lasts, and can be added up
	Figures  load.Snapshot
	History  History
	Seed     uint64
	Stop     func() bool // ends a long search; nil: none
	// Maintenance names a job that is moving containers by its own plan, so that evenness has to wait; empty: none.
	Maintenance string
}

// Decision is what came of a look.
type Decision struct {
	Verdict string          // in words, for people
	Cause   string          // what a plan is against; empty: there is no plan
	Plan    *scheduler.Plan // nil: nothing is to be moved
	// Until and Waiting: see [cluster.RebalanceStatus].
	Until   time.Time
	Waiting []cluster.RebalanceWait
}

// Judge looks at the cluster again and again. The zero value has seen nothing.
type Judge struct {
	hot    map[string]int // node -> looks in a row
	uneven int
}

// Look decides whether something is to be moved now.
func (j *Judge) Look(v View) Decision {
	hot, busiest := j.heat(v)
	budget := v.Settings.Budget - v.History.Moved
	if budget <= 0 {
		d := Decision{Verdict: fmt.Sprintf("%d containers were moved within an hour: the budget is used up", v.History.Moved)}
		if -budget < len(v.History.counted) {
			d.Until = v.History.counted[-budget]
		}
		return d
	}
	s := v.movable()
	// A descent without a search after it: most looks find nothing, and the few moves against heat are its first steps.
	o := scheduler.Options{Seed: v.Seed, MaxMoves: budget, Stop: v.Stop, Cost: Cost(v.History), Effort: -1}
	m := scheduler.NewModelFor(s, Profile(v.Settings))
	if m.Objective().Debt > 0 || len(hot) > 0 {
		p := urgent(scheduler.Balance(m, o))
		cause := causeOf(m, hot)
		if len(p.Moves) > 0 {
			return Decision{Verdict: cause, Cause: cause, Plan: p}
		}
		d, _ := v.waiting(cause+"; no move that is allowed now would help", func(s scheduler.Snapshot) *scheduler.Plan {
			return urgent(scheduler.Balance(scheduler.NewModelFor(s, Profile(v.Settings)), o))
		})
		return d
	}
	if p := evenness(s, v, o); p != nil {
		if v.Maintenance != "" {
			return Decision{Verdict: "reserved resources are unbalanced; waiting for the end of job " + v.Maintenance}
		}
		if j.uneven++; j.uneven >= patience {
			cause := fmt.Sprintf("reserved resources are unbalanced, and moves would even them out by %.0f %%", 100-100*p.After.Spread/p.Before.Spread)
			return Decision{Verdict: cause, Cause: cause, Plan: p}
		}
		return Decision{Verdict: fmt.Sprintf("reserved resources are unbalanced; waiting to see if that persists (check %d of %d)", j.uneven, patience)}
	}
	j.uneven = 0
	if d, waits := v.waiting("reserved resources are unbalanced", func(s scheduler.Snapshot) *scheduler.Plan { return evenness(s, v, o) }); waits {
		return d
	}
	if len(j.hot) > 0 {
		return Decision{Verdict: busiest + "; waiting to see if that persists"}
	}
	if v.Stop != nil && v.Stop() {
		return Decision{Verdict: "the search found no move within its time limit; " + busiest}
	}
	return Decision{Verdict: "in balance; " + busiest}
}

// heat finds the nodes that have been hot for long enough, the hottest first, and names the busiest one.
func (j *Judge) heat(v View) (lasting []string, busiest string) {
	limit := float64(v.Settings.Threshold) / 100
	share, of := map[string]float64{}, map[string]string{}
	top := ""
	next := map[string]int{}
	for _, n := range v.Snapshot.Nodes {
		used, known := v.Figures.Lasting[n.Name]
		if !known || n.State != cluster.NodeOnline || n.Capacity.CPUMilli == 0 {
			continue
		}
		share[n.Name], of[n.Name] = float64(used)/float64(n.Capacity.CPUMilli), "CPU"
		rate := func(what string, used uint64, full float64) {
			if full > 0 && float64(used) > max(limit, share[n.Name])*full {
				share[n.Name], of[n.Name] = float64(used)/full, what
			}
		}
		rate("disk", v.Figures.Whole[n.Name].Mean.DiskBps, n.Full.Disk)
		rate("network", v.Figures.Whole[n.Name].Mean.NetBps, n.Full.Net)
		if top == "" || share[n.Name] > share[top] {
			top = n.Name
		}
		if share[n.Name] <= limit {
			continue
		}
		if next[n.Name] = j.hot[n.Name] + 1; next[n.Name] >= patience {
			lasting = append(lasting, n.Name)
		}
	}
	j.hot = next
	slices.SortStableFunc(lasting, func(a, b string) int { return cmp.Compare(share[b], share[a]) })
	for i, node := range lasting {
		lasting[i] = fmt.Sprintf("node %s is hot: its sustained %s load is %.0f %%", node, of[node], 100*share[node])
	}
	if top == "" {
		return nil, "no load is known yet"
	}
	return lasting, fmt.Sprintf("the busiest node, %s, has a sustained %s load of %.0f %%", top, of[top], 100*share[top])
}

// Share is the mean CPU load of each node as a part of its capacity, with the containers where they are in the snapshot.
func Share(s scheduler.Snapshot, f load.Snapshot) map[string]float64 {
	milli := map[string]uint64{}
	for _, c := range s.Containers {
		milli[c.Node] += f.Containers[c.ID].Mean.CPUMilli
	}
	out := map[string]float64{}
	for _, n := range s.Nodes {
		if n.Capacity.CPUMilli > 0 {
			out[n.Name] = float64(milli[n.Name]+f.Hosts[n.Name].Mean.CPUMilli) / float64(n.Capacity.CPUMilli)
		}
	}
	return out
}

// movable is the snapshot with what the history forbids.
func (v View) movable() scheduler.Snapshot {
	s := v.Snapshot
	s.Containers = slices.Clone(s.Containers)
	for i := range s.Containers {
		c := &s.Containers[i]
		if why := v.History.Fixed[c.ID]; why != "" && c.Fixed == "" {
			c.Fixed = why
		}
		c.Avoid = slices.Concat(c.Avoid, v.History.Avoid[c.ID])
	}
	return s
}

// Profile is the scheduler's own, with the operator's threshold as the high water of the CPU, disk and network load.
func Profile(r cluster.Rebalance) scheduler.Profile {
	p := scheduler.DefaultProfile
	p.Dims = slices.Clone(p.Dims)
	for i := range p.Dims {
		if strings.HasSuffix(p.Dims[i].Name, " load") {
			p.Dims[i].High = float64(r.Threshold) / 100
		}
	}
	return p
}

// Cost is the cost model with what past migrations have shown.
func Cost(h History) scheduler.CostModel {
	c := scheduler.DefaultCost
	c.Correct = h.Factor
	c.Work = func(ctid string) cluster.FreezeWork { return h.Work[ctid] }
	c.Dirty = func(ctid string) float64 { return h.Dirty[ctid] }
	if r := h.Rates[""]; r > 0 {
		c.Rate = r
	}
	c.Horizon = time.Hour
	return c
}

// urgent cuts a plan off where it no longer takes away debt, or a good part of the heat: the steps are in the order of what they gain.
func urgent(p *scheduler.Plan) *scheduler.Plan {
	was := p.Before
	n := 0
	for i, m := range p.Moves {
		if m.After.Debt < was.Debt-1e-9 || m.After.Heat < (1-relief)*was.Heat {
			n = i + 1
		}
		was = m.After
	}
	return Cut(p, n)
}

// Cut returns the first n steps of a plan: each plan may be stopped anywhere.
func Cut(p *scheduler.Plan, n int) *scheduler.Plan {
	if n >= len(p.Moves) {
		return p
	}
	c := *p
	c.Moves, c.After = p.Moves[:n], p.Before
	if n > 0 {
		c.After = p.Moves[n-1].After
	}
	return &c
}

func causeOf(m *scheduler.Model, hot []string) string {
	if d := m.Objective().Debt; d > 0 {
		hot = append([]string{fmt.Sprintf("containers are on nodes where they may not stay (debt %.4g)", d)}, hot...)
	}
	return strings.Join(hot, "; ")
}

// evenness plans as if nobody used anything: by what is promised. Nodes that are rather busy get nothing, and the real load must not
// become less even by it: else it would undo what was done against heat. nil: it is not worth it.
func evenness(s scheduler.Snapshot, v View, o scheduler.Options) *scheduler.Plan {
	share, real := Share(v.Snapshot, v.Figures), s
	s.Nodes, s.Containers = slices.Clone(s.Nodes), slices.Clone(s.Containers)
	for i := range s.Nodes {
		n := &s.Nodes[i]
		n.Load = scheduler.Load{Memory: n.Load.Memory}
		n.Cordoned = n.Cordoned || share[n.Name] > calm*float64(v.Settings.Threshold)/100
	}
	for i := range s.Containers {
		s.Containers[i].Load = scheduler.Load{Memory: s.Containers[i].Load.Memory}
	}
	byPromise := Profile(v.Settings)
	for i := range byPromise.Dims {
		if byPromise.Dims[i].Name == "memory use" { // it still keeps containers off full nodes
			byPromise.Dims[i].Weight = 0
		}
	}
	p := scheduler.Balance(scheduler.NewModelFor(s, byPromise), o)
	if gain := p.Before.Spread - p.After.Spread; len(p.Moves) == 0 || gain < worth*p.Before.Spread || gain < least {
		return nil
	}
	m := scheduler.NewModelFor(real, Profile(v.Settings))
	before := m.Objective()
	at := make(map[string]string, len(p.Moves))
	for _, move := range p.Moves {
		at[move.Container] = move.To
	}
	for _, c := range real.Containers {
		if to, moves := at[c.ID]; moves {
			c.Node = to
			m.SetContainer(c)
		}
	}
	if !m.Objective().Less(before) {
		return nil
	}
	return p
}
