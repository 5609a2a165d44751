package master

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func (s *site) outlook(node string) cluster.NodeOutlook {
	s.t.Helper()
	r, err := s.api.GetPlacement(s.ctx, &vzpb.GetPlacementRequest{})
	if err != nil {
		s.t.Fatal(err)
	}
	all := decodeJSON[cluster.PlacementStatus](s.t, r.Json).Nodes
	return all[slices.IndexFunc(all, func(n cluster.NodeOutlook) bool { return n.Node == node })]
}

func (s *site) lose(node string) {
	s.stop(node)
	s.settle(DefaultLeases.Takeover() + 15*time.Second)
}

func (s *site) runsOn(ctid string, nodes ...string) {
	s.t.Helper()
	if c := s.container(ctid); !slices.Contains(nodes, c.Node) || c.State != cluster.ContainerRunning {
		s.t.Fatalf("%s is %s on %s, not on %v: %s", c.Name, c.State, c.Node, nodes, c.Reason)
	}
}

func apart(s *cluster.Spec) { s.Rules.AntiAffinity = []string{"db"} }

func TestOutlookNamesTheCause(t *testing.T) {
	for cause, edit := range map[cluster.StuckCause]func(s *site){
		"":                    func(*site) {},
		cluster.StuckByRoom:   func(s *site) { s.run("large", "n2", ram(4000)) },
		cluster.StuckByRules:  func(s *site) { s.run("other", "n2", apart) },
		cluster.StuckByCPU:    func(s *site) { s.agents["n2"].do(func() { s.agents["n2"].info.Features.CPUFlags = []string{"sse"} }) },
		cluster.StuckByKernel: func(s *site) { s.agents["n2"].do(func() { s.agents["n2"].info.Features.Kernel = "6.1.0" }) },
		cluster.StuckByNodes:  func(s *site) { s.stop("n2") },
		cluster.StuckByBlockers: func(s *site) {
			s.leader().api.Term().Allocator.NoteCheck(s.container("101"), cluster.Blockers{{Code: "io-uring", Reason: "it uses io_uring"}})
		},
	} {
		inSite(t, 2, func(s *site) {
			s.run("db", "n1", apart)
			edit(s)
			s.settle(10 * time.Second)
			e, f := s.outlook("n1").Evacuation, s.found("not-evacuable")
			if e.Cause != cause || e.Containers != 1 || (e.Stuck > 0) != (cause != "") || (f.Severity == cluster.Note) != (cause != "") {
				t.Errorf("want %q: %+v, %+v", cause, e, f)
			}
			r, err := s.api.Status(s.ctx, &vzpb.StatusRequest{})
			if err != nil {
				t.Fatal(err)
			}
			if sum := decodeJSON[cluster.Status](t, r.Json).Outlook; sum == nil || (sum.NotEmptied > 0) != (cause != "") {
				t.Errorf("want %q, and status has %+v", cause, sum)
			}
		})
	}
}

func TestSurveyFindsBlockers(t *testing.T) {
	inSite(t, 2, func(s *site) {
		s.leader().api.Term().Outlook.Ask = func(_ context.Context, _ cluster.Node, c cluster.Container) (cluster.Blockers, string, error) {
			if c.Name == "ring" {
				return cluster.Blockers{{Code: "io-uring", Reason: "it uses io_uring"}}, "", nil
			}
			return nil, "", nil
		}
		s.run("plain", "n1")
		s.run("ring", "n1")
		if e := s.outlook("n1").Evacuation; e.Unchecked != 2 || e.Stuck != 0 {
			t.Errorf("at first: %+v", e)
		}
		s.settle(7 * time.Minute)
		if e := s.outlook("n1").Evacuation; e.Unchecked != 0 || e.Stuck != 1 || !strings.Contains(e.Reason, "io_uring") {
			t.Errorf("later: %+v", e)
		}
	})
}

// The larger cluster is not asked about as a whole: a command has to find the answers that count on its node.
func TestCommandsSayWhatTheyTakeAway(t *testing.T) {
	for _, nodes := range []int{2, 18} {
		inSite(t, nodes, func(s *site) {
			label := func(node string, set map[string]string, remove ...string) (*vzpb.NodeResponse, error) {
				return s.api.LabelNode(s.ctx, &vzpb.LabelNodeRequest{OpKey: s.opKey(), Name: node, Set: set, Remove: remove})
			}
			for _, node := range []string{"n1", "n2"} {
				if _, err := label(node, map[string]string{"rack": "r1"}); err != nil {
					t.Fatal(err)
				}
			}
			inRack := func(s *cluster.Spec) { s.Rules.Constraints = []string{"rack=r1"} }
			const lost = "if node n1 dies, 1 of its containers with high availability cannot fail over"
			if _, warnings, err := s.create("db", "n1", withHA(0), ram(3000), inRack); err != nil || len(warnings) > 0 {
				t.Fatal(warnings, err)
			}
			small := s.run("small", "n2", ram(500), inRack)
			s.settings(cluster.PlacementSettings{SpareNodes: 1}, cluster.FieldSpareNodes)

			_, _, err := s.create("more", "n2", ram(2000), inRack)
			s.refused(err, lost)
			_, err = s.api.CreateBatch(s.ctx, &vzpb.CreateBatchRequest{OpKey: s.opKey(), Name: "many", On: "n2", Count: 4, SpecJson: spec(ram(500), inRack)})
			s.refused(err, lost)
			grow := &vzpb.SetContainerRequest{OpKey: s.opKey(), Name: small, SpecJson: spec(ram(2000)), Fields: []string{cluster.FieldMemory}}
			_, err = s.api.SetContainer(s.ctx, grow)
			s.refused(err, lost)
			_, err = label("n2", nil, "rack")
			s.refused(err, lost)
			for _, cordon := range []bool{true, false} { // maintenance is what the spare is for
				if r, err := s.api.CordonNode(s.ctx, &vzpb.CordonNodeRequest{OpKey: s.opKey(), Name: "n2", Cordon: cordon}); err != nil || cordon != strings.Contains(fmt.Sprint(r.Warnings), lost) {
					t.Fatal(r.GetWarnings(), err)
				}
			}

			s.settle(5 * time.Second)
			s.settings(cluster.PlacementSettings{}, cluster.FieldSpareNodes)
			if r, err := s.api.SetContainer(s.ctx, grow); err != nil || !strings.Contains(fmt.Sprint(r.Warnings), lost) {
				t.Fatal(r.GetWarnings(), err)
			}
			if _, warnings, err := s.create("tiny", "n2", ram(16), inRack); err != nil || len(warnings) > 0 {
				t.Errorf("a command that takes nothing more: %v, %v", warnings, err)
			}
			if f := s.outlook("n1").Failover; f.Stuck != 1 || f.Cause != cluster.StuckByRoom {
				t.Errorf("%+v", f)
			}
		})
	}
}

// onlyTo lets db fail over to n2 alone, as a replica would.
func (s *site) onlyTo() (db string) {
	s.agents["n3"].do(func() { s.agents["n3"].info.Storage = nil })
	s.settle(2 * time.Second)
	return s.run("db", "n1", withHA(0), ram(2500))
}

func TestPlacementKeepsFailoverRoom(t *testing.T) {
	inSite(t, 3, func(s *site) {
		s.onlyTo()
		s.run("small", "n3", ram(400))
		s.settle(5 * time.Second)
		s.runsOn(s.run("new", "", ram(2000)), "n3")
		s.runsOn(s.run("last", "", ram(2000)), "n2") // where it cannot
	})
}

func TestRebalancingRestoresFailoverRoom(t *testing.T) {
	inSite(t, 3, func(s *site) {
		s.onlyTo()
		s.run("fixed", "n3", ram(1900), func(s *cluster.Spec) { s.NoRebalance = true })
		guest := s.run("guest", "n2", ram(2000))
		if f := s.outlook("n1").Failover; f.Stuck != 0 || f.MakeRoom != 1 {
			t.Fatalf("%+v", f)
		}
		r, err := s.api.Rebalance(s.ctx, &vzpb.RebalanceRequest{DryRun: true})
		if err != nil || !strings.Contains(string(r.Json), "makes room for the failover of 101") {
			t.Errorf("an operator's plan: %s, %v", r.GetJson(), err)
		}
		s.rebalance(cluster.Rebalance{Mode: cluster.RebalanceAuto}, cluster.FieldMode)
		s.settle(5 * time.Minute)
		s.runsOn(guest, "n3")
		r, err = s.api.Rebalance(s.ctx, &vzpb.RebalanceRequest{DryRun: true}) // it knows no cooldown, and the way back would be more even
		if err != nil || len(decodeJSON[cluster.Plan](t, r.Json).Steps) > 0 || s.outlook("n1").Failover.MakeRoom != 0 {
			t.Errorf("%+v: %s, %v", s.outlook("n1"), r.GetJson(), err)
		}
	})
}

func TestFailoverMakesRoom(t *testing.T) {
	inSite(t, 3, func(s *site) {
		db, lesser := s.run("db", "n1", withHA(9), ram(3000)), s.run("lesser", "n1", withHA(0), ram(1000))
		guests := []string{s.run("a", "n2", ram(1500)), s.run("b", "n3", ram(1500))}
		if f := s.outlook("n1").Failover; f.Stuck != 0 || f.MakeRoom != 1 {
			t.Errorf("%+v", f)
		}
		s.lose("n1")
		for _, ctid := range append(guests, db, lesser) {
			s.runsOn(ctid, "n2", "n3")
		}
		if n := s.state().Migrations().Len(); n != 1 {
			t.Errorf("%d migrations", n)
		}
	})
}

// Both fit only if the first does not take the emptier node.
func TestFailoverPacks(t *testing.T) {
	inSite(t, 3, func(s *site) {
		stays := func(s *cluster.Spec) { s.NoRebalance = true }
		first, second := s.run("first", "n1", withHA(9), ram(1000)), s.run("second", "n1", withHA(0), ram(2000))
		s.run("a", "n2", ram(2000), stays)
		s.run("b", "n3", ram(3000), stays)
		s.lose("n1")
		s.runsOn(first, "n3")
		s.runsOn(second, "n2")
	})
}

func TestFailoverBreaksAndMendsRules(t *testing.T) {
	inSite(t, 3, func(s *site) {
		var db3 string
		for i := range 3 {
			db3 = s.run(fmt.Sprint("db", i+1), fmt.Sprint("n", i+1), withHA(0), apart)
		}
		if f := s.found("ha-alone"); !strings.Contains(f.Do, "relax=") {
			t.Errorf("%+v", f)
		}
		s.lose("n3")
		if c := s.container(db3); c.Node != "n3" || !strings.Contains(c.Reason, "anti-affinity") {
			t.Fatalf("with the rule kept: %+v", c)
		}
		s.settings(cluster.PlacementSettings{Relax: []cluster.RuleKind{cluster.RuleAntiAffinity}}, cluster.FieldRelax)
		s.settle(15 * time.Second)
		s.runsOn(db3, "n1", "n2")
		s.start(s.agents["n3"])
		s.settle(time.Minute)
		if s.runsOn(db3, "n3"); len(s.container(db3).Failover.Relaxed) > 0 || s.found("anti-affinity-broken").Code != "" {
			t.Errorf("%+v", s.container(db3).Failover)
		}
		r, err := s.api.Evacuate(s.ctx, &vzpb.EvacuateRequest{OpKey: s.opKey(), Nodes: []string{"n1"}, Plan: true})
		if err != nil || !strings.Contains(string(r.Json), "breaks its anti-affinity") {
			t.Errorf("an evacuation: %s, %v", r.GetJson(), err)
		}
	})
}

func TestRecoveryByHandMakesRoomAndRelaxes(t *testing.T) {
	inSite(t, 3, func(s *site) {
		shared := func(s *cluster.Spec) { s.Storage = "nfs" }
		db := s.run("db", "n1", shared, ram(3000), apart)
		for _, node := range []string{"n2", "n3"} {
			s.run("db-"+node, node, ram(100), apart, func(s *cluster.Spec) { s.NoRebalance = true })
			s.run("guest-"+node, node, ram(1500))
		}
		s.lose("n1")
		_, err := s.api.Failover(s.ctx, &vzpb.FailoverRequest{OpKey: s.opKey(), Name: db, HostIsOff: true})
		s.refused(err, "anti-affinity")
		relax := []string{"anti-affinity"}
		_, err = s.api.Failover(s.ctx, &vzpb.FailoverRequest{OpKey: s.opKey(), Name: db, Relax: relax})
		s.refused(err, "--host-is-off")
		r, err := s.api.PlanRecovery(s.ctx, &vzpb.PlanRecoveryRequest{Node: "n1", Relax: relax})
		var plan cluster.RecoveryPlan
		if err != nil || json.Unmarshal(r.Json, &plan) != nil || len(plan.Steps[0].Warnings) != 2 || s.state().Migrations().Len() != 0 {
			t.Fatalf("%+v, %v", plan, err)
		}
		if _, err := s.api.RecoverNode(s.ctx, &vzpb.RecoverNodeRequest{OpKey: s.opKey(), Node: "n1", Relax: relax, HostIsOff: true}); err != nil {
			t.Fatal(err)
		}
		s.settle(20 * time.Second)
		if s.runsOn(db, plan.Steps[0].To); s.state().Migrations().Len() != 1 || len(s.container(db).Failover.Relaxed) != 1 {
			t.Errorf("%d migrations, %+v", s.state().Migrations().Len(), s.container(db).Failover)
		}
	})
}

func TestReadsHoldUpNoFailover(t *testing.T) {
	inSite(t, 2, func(s *site) {
		db, allocator := s.run("db", "n1", withHA(0)), s.leader().api.Term().Allocator
		end := make(chan struct{})
		endless := func(*placement.Txn) error { <-end; return nil }
		go func() { _, _ = allocator.Reserve(s.ctx, endless) }()
		s.settle(time.Second)
		ctx, cancel := context.WithTimeout(s.ctx, time.Second)
		defer cancel()
		if r, err := s.api.GetHA(ctx, &vzpb.GetHARequest{}); err != nil || !strings.Contains(string(r.Json), `"others":["n2"]`) {
			t.Errorf("beside a decision: %s, %v", r.GetJson(), err)
		}
		end <- struct{}{}
		go func() { _ = allocator.Preview(s.ctx, endless) }()
		s.lose("n1")
		close(end)
		s.runsOn(db, "n2")
	})
}
