package sim

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/scheduler/textfmt"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

var fleets = flag.Int("fleets", 30, "how many random clusters are evacuated")

// TestPlannerIsComplete compares the planner alone with exhaustive search.
func TestPlannerIsComplete(t *testing.T) {
	t.Parallel()
	needs := map[int]int{}
	for seed := range uint64(max(1000, 10**fleets)) {
		f := randomFleet(seed)
		fewest := f.exhaustive()
		needs[fewest]++
		plan := scheduler.Evacuate(f.model(), f.leaving(), scheduler.Options{MoveGroups: true})
		if len(plan.Stuck) > 0 && fewest < 0 {
			continue
		}
		if extra, err := f.replay(plan.Moves); err != nil || extra != fewest && fewest >= 0 {
			t.Errorf("seed %d: %d extra moves where %d do: %v\n%+v\n%+v", seed, extra, fewest, err, f, plan)
		}
		if strict := scheduler.Evacuate(f.model(), f.leaving(), scheduler.Options{NoMakeRoom: true}); (len(strict.Stuck) == 0) != (fewest == 0) {
			t.Errorf("seed %d needs %d extra moves; without any: %+v", seed, fewest, strict)
		}
	}
	t.Logf("clusters by the extra moves that they need; -1: more than two, or no plan: %v", needs)
	if len(needs) < 4 {
		t.Errorf("the clusters are too alike: %v", needs)
	}
}

// TestRandomEvacuations asks every command where the containers of a random cluster can go, and then evacuates and restores it while
// the leaders change.
func TestRandomEvacuations(t *testing.T) {
	for seed := range uint64(*fleets) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			f := randomFleet(seed)
			for n := range f.hosts {
				f.hosts[n].old = false // the agents are this release's
			}
			operate(t, len(f.hosts), func(o operator) {
				o.build(f)
				o.agreeOnMoves(f)
				if o.agreeOnEvacuation(f) {
					o.evacuateFleet(f, seed)
				}
			})
		})
	}
}

// alter changes what a node's agent reports of its host.
func (o operator) alter(node string, change func(*cluster.NodeInfo)) {
	m := o.machine(node)
	m.mu.Lock()
	m.alter = change
	m.mu.Unlock()
	o.do("crash " + node + " 1s")
}

func (o operator) createSpec(name, node string, spec cluster.Spec, dryRun bool) error {
	raw, err := json.Marshal(spec)
	o.ok(err)
	_, err = invoke[cluster.Container](o, vzpb.ClusterClient.CreateContainer, &vzpb.CreateContainerRequest{Name: name, On: node, SpecJson: raw, DryRun: dryRun})
	return err
}

func (o operator) label(node string, labels map[string]string) {
	o.accepted(invoke[cluster.Node](o, vzpb.ClusterClient.LabelNode, &vzpb.LabelNodeRequest{Name: node, Set: labels}))
}

func (o operator) build(f fleet) {
	for n, h := range f.hosts {
		o.alter(hostName(n), h.describe)
		o.label(hostName(n), h.labels())
	}
	o.do("wait 4s; settle")
	for i, g := range f.guests {
		if o.ok(o.createSpec(guestName(i), hostName(g.on), g.spec(), false)); !g.stopped {
			o.do("start " + guestName(i))
		}
	}
	o.do("settle")
}

// dump is the model on which 'capacity' and 'simulate' work.
func (o operator) dump() *scheduler.Model {
	var text bytes.Buffer
	o.ok(o.client.ask(o.client.key(), func(ctx context.Context, api vzpb.ClusterClient) error {
		text.Reset()
		stream, err := api.Dump(ctx, &vzpb.DumpRequest{Revision: textfmt.Revision})
		for err == nil {
			var r *vzpb.DumpResponse
			r, err = stream.Recv()
			text.Write(r.GetData())
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	}))
	s, err := textfmt.Read(&text)
	o.ok(err)
	return scheduler.NewModel(s)
}

func (o operator) check(name, to string) cluster.Blockers {
	found, err := invoke[cluster.Blockers](o, vzpb.ClusterClient.CheckContainer, &vzpb.CheckContainerRequest{Name: name, To: to})
	o.ok(err)
	return found
}

func (o operator) dryRun(name, to string) (cluster.Migration, error) {
	return invoke[cluster.Migration](o, vzpb.ClusterClient.Migrate, &vzpb.MigrateRequest{Name: name, To: to, DryRun: true})
}

// agreeOnMoves compares check, --dry-run, capacity, create and rebalancing with the fleet's own judgement.
func (o operator) agreeOnMoves(f fleet) {
	model := o.dump()
	for i, g := range f.guests[:min(len(f.guests), 6)] {
		twin, fitsSomewhere := f, false // with one more guest like g
		twin.guests = append(slices.Clone(f.guests), g)
		for n := range f.hosts {
			what, at := fmt.Sprintf("%s to %s", guestName(i), hostName(n)), f.places()
			want := f.admits(at, i, n)
			at[i] = n
			want = want && f.whole(at)
			_, err := o.dryRun(guestName(i), hostName(n))
			o.equal(fmt.Sprint("--dry-run of ", what, " ", err), err == nil, want)
			o.equal("check of "+what, len(o.check(guestName(i), hostName(n))) == 0, want)
			fitsSomewhere = fitsSomewhere || twin.admits(append(f.places(), -1), len(f.guests), n) && twin.whole(append(f.places(), n))
		}
		spec := g.spec()
		room := scheduler.Capacity(model, scheduler.Request{Need: spec.Resources, Rules: spec.Rules, Requires: spec.Requirements()}, 1)
		o.equal("capacity for another "+guestName(i), room.Count == 1, fitsSomewhere)
		o.equal("create of another "+guestName(i), o.createSpec("twin", "", spec, true) == nil, fitsSomewhere)
	}
	for _, mv := range scheduler.Balance(model, scheduler.Options{Effort: 2000}).Moves {
		var i, n int
		_, err := fmt.Sscanf(mv.Name+" "+mv.To, "c%d n%d", &i, &n)
		o.ok(err)
		o.equal("rebalancing of "+mv.Name+" to "+mv.To, f.suits(i, n-1) && !f.guests[i].pinned, true)
	}
}

// agreeOnEvacuation compares evacuate --dry-run, simulate and capacity --lose with exhaustive search, and tells whether there is a plan.
func (o operator) agreeOnEvacuation(f fleet) bool {
	job, err := o.request(&vzpb.EvacuateRequest{Nodes: f.leaving(), DryRun: true})
	o.ok(err)
	simulated, lost := scheduler.Evacuate(o.dump(), f.leaving(), scheduler.Options{MoveGroups: true}), scheduler.Lose(o.dump(), f.leaving())
	found := job.Reason == ""
	o.equal("simulate, capacity --lose; "+job.Reason, []bool{len(simulated.Stuck) == 0, len(lost.Stuck) == 0}, []bool{found, found})
	if f.exhaustive() >= 0 {
		o.equal("refusal of a cluster that has a plan", job.Reason, "")
	}
	planned, predicted := map[string]string{}, map[string]string{}
	for _, mv := range job.Moves {
		if mv.To != "" {
			planned[mv.Name] = mv.To
		}
	}
	for _, mv := range simulated.Moves {
		predicted[mv.Name] = mv.To
	}
	o.equal("targets of simulate", predicted, planned)
	return found
}

// evacuateFleet runs the plan, stored first for every other seed, and the restores. No state of the records may break a rule.
func (o operator) evacuateFleet(f fleet, seed uint64) {
	places := func() (at []int) {
		st := o.records.View()
		for i := range f.guests {
			c, _ := st.FindContainer(guestName(i))
			at = append(at, int(c.Node[1]-'1'))
		}
		return at
	}
	follow := func(job cluster.Maintenance, err error) {
		o.ok(err)
		moved := -1
		o.until("the end of "+job.Summary(), func() bool {
			at := places()
			for i, n := range at {
				at[i] = -1
				o.equal(fmt.Sprint(guestName(i), " may be on ", hostName(n), " with ", at), f.admits(at, i, n), true)
				at[i] = n
			}
			job, _ = o.records.View().Maintenance().Get(job.ID)
			if done := job.Count(cluster.MoveDone); done > moved && job.State.Open() {
				moved = done
				o.do([]string{"depose", "wait 300ms; crash leader 3s", "wait 100ms"}[(seed+uint64(done))%3])
			}
			return !job.State.Open()
		})
		o.equal(job.Summary()+": "+job.Reason, job.State, cluster.JobDone)
		o.equal("affinity groups are whole", f.whole(places()), true)
	}
	req := &vzpb.EvacuateRequest{Nodes: f.leaving()}
	if seed%2 == 0 {
		plan, err := o.request(&vzpb.EvacuateRequest{Nodes: f.leaving(), Plan: true})
		o.ok(err)
		req.Apply = plan.ID
	}
	follow(o.request(req))
	for _, node := range f.leaving() {
		o.equal("state of "+node, o.node(node).Maintenance.State, cluster.NodeDrained)
	}
	if f.out == 1 {
		follow(o.restore(hostName(0), ""))
		o.equal("places after the restore", places(), f.places())
	}
}

// TestRoomHints makes the moves that a refused 'create' suggests, for a second of each guest. The new one must then fit.
func TestRoomHints(t *testing.T) {
	t.Parallel()
	hints := 0
	for seed := range uint64(max(1000, 10**fleets)) {
		f := randomFleet(seed)
		model := f.model()
		for _, g := range f.guests {
			spec, twin := g.spec(), f
			twin.guests = append(slices.Clone(f.guests), g)
			steps := model.RoomFor(scheduler.Request{Need: spec.Resources, Rules: spec.Rules, Requires: spec.Requirements()}, "", nil)
			if len(steps) == 0 {
				continue
			}
			hints++
			at := append(f.places(), -1)
			for _, s := range steps {
				var ctid, n int
				if _, err := fmt.Sscanf(s.Container+" "+s.To, "%d n%d", &ctid, &n); err != nil || !twin.admits(at, ctid-101, n-1) {
					t.Fatalf("seed %d: %+v is not allowed: %v", seed, s, err)
				}
				at[ctid-101] = n - 1
			}
			fits := false
			for n := range f.hosts {
				fits = fits || twin.admits(at, len(f.guests), n) && twin.whole(append(slices.Clone(at[:len(f.guests)]), n))
			}
			if !fits {
				t.Errorf("seed %d: %+v does not fit after %+v", seed, g, steps)
			}
		}
	}
	if hints < 100 {
		t.Errorf("only %d hints", hints)
	}
}

// TestPlansFromDisorder begins with broken rules and overfull hosts, and allows each mix of concessions.
func TestPlansFromDisorder(t *testing.T) {
	t.Parallel()
	for seed := range uint64(max(1000, 10**fleets)) {
		f, r := randomFleet(seed), rand.New(rand.NewPCG(seed, 1))
		for range 3 {
			f.guests[r.IntN(len(f.guests))].on = r.IntN(len(f.hosts))
		}
		o := scheduler.Options{MoveGroups: r.IntN(2) == 0, NoMakeRoom: r.IntN(4) == 0}
		o.Relax = slices.DeleteFunc([]cluster.RuleKind{cluster.RuleAffinity, cluster.RuleAntiAffinity, cluster.RuleConstraint}, func(cluster.RuleKind) bool { return r.IntN(2) == 0 })
		spec := f.guests[0].spec()
		f.model().RoomFor(scheduler.Request{Need: spec.Resources, Rules: spec.Rules}, hostName(1), nil)
		for _, plan := range []*scheduler.Plan{scheduler.Evacuate(f.model(), f.leaving(), o), scheduler.Balance(f.model(), scheduler.Options{Effort: -1})} {
			relaxed, at := fleet{hosts: f.hosts, guests: slices.Clone(f.guests)}, f.places()
			for i := range relaxed.guests {
				relaxed.guests[i].apart, relaxed.guests[i].ssd = "", false
			}
			for _, mv := range plan.Moves {
				var i, n int
				if _, err := fmt.Sscanf(mv.Name+" "+mv.To, "c%d n%d", &i, &n); err != nil || at[i] != f.guests[i].on || !relaxed.admits(at, i, n-1) {
					t.Fatalf("seed %d, %+v: %s may not move to %s: %v\n%+v", seed, o, mv.Name, mv.To, err, f)
				}
				at[i] = n - 1
			}
		}
	}
}
