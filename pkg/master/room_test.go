package master

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

var spareNodes = flag.Int("nodes", 3, "of TestSpareAgreesWithTheAnswer")

func pinned(s *cluster.Spec) { s.NoRebalance = true }

// Both would fit if the important one waited for a move, which would fail.
func TestLesserContainerTakesNoRoom(t *testing.T) {
	inSite(t, 4, func(s *site) {
		s.agents["n4"].do(func() { s.agents["n4"].info.Storage = nil })
		s.labelNode("n1", "disk", "ssd")
		s.labelNode("n2", "disk", "ssd")
		s.share(100)
		high := s.run("high", "n1", withHA(100), ram(2000))
		low := s.run("low", "n1", withHA(0), ram(2000), func(s *cluster.Spec) { s.Rules.Constraints = []string{"disk=ssd"} })
		s.run("fixed", "n2", ram(2000), pinned)
		s.run("guest", "n3", ram(3000))
		s.agents["n3"].do(func() { s.agents["n3"].stuck["source/prepare"] = true })
		s.lose("n1")
		s.settle(time.Minute)
		h, l := s.container(high), s.container(low)
		if h.Node == "n1" {
			t.Errorf("priority 100 is down on %s (%s); priority 0 is %s on %s", h.Node, h.Reason, l.State, l.Node)
		}
	})
}

func TestStartCountsFormerUse(t *testing.T) {
	inSite(t, 2, func(s *site) {
		s.share(25)
		db, other := s.run("db", "n1", ram(3000)), s.run("other", "n1", ram(3000))
		s.change(func() { s.used[db] = 2900 })
		s.settle(time.Minute)
		if _, err := s.api.StopContainer(s.ctx, &vzpb.ContainerOpRequest{OpKey: s.opKey(), Name: db}); err != nil {
			t.Fatal(err)
		}
		s.change(func() { s.used[other] = 2900 })
		s.settle(10 * time.Second)
		r, err := s.api.StartContainer(s.ctx, &vzpb.ContainerOpRequest{OpKey: s.opKey(), Name: db})
		if s.settle(3 * time.Second); err == nil {
			t.Errorf("started, warnings %v; verify: %s", r.Warnings, s.found("memory-short").Text)
		}
	})
}

func TestCrashedContainerKeepsItsUse(t *testing.T) {
	for _, how := range []string{"migrate", "failover"} {
		inSite(t, 2, func(s *site) {
			s.share(25)
			db := s.run("db", "n1", withHA(0), ram(3000))
			s.change(func() { s.used[db], s.hosts["n2"].MemoryBytes = 2900, 4050<<20 })
			s.crashes(db)
			if how == "migrate" {
				_, err := s.migrate(s.api, db, "n2")
				s.refused(err, "memory")
				s.settle(10 * time.Second)
			} else {
				s.lose("n1")
			}
			if c := s.container(db); c.Node == "n2" {
				t.Errorf("%s: %s on n2; %s", how, c.State, s.found("memory-short").Text)
			}
		})
	}
}

func TestDryRunLeavesTheGuard(t *testing.T) {
	for _, dry := range []bool{false, true} {
		inSite(t, 17, func(s *site) {
			s.labelNode("n1", "rack", "r1")
			s.labelNode("n2", "rack", "r1")
			inRack := func(s *cluster.Spec) { s.Rules.Constraints = []string{"rack=r1"} }
			db := s.run("db", "n1", withHA(0), ram(3000), inRack)
			s.settings(cluster.PlacementSettings{SpareNodes: 1}, cluster.FieldSpareNodes)
			s.settle(5 * time.Second)
			if dry {
				if _, err := s.api.SetContainer(s.ctx, &vzpb.SetContainerRequest{OpKey: s.opKey(), Name: db, SpecJson: spec(ram(500)), Fields: []string{cluster.FieldMemory}, DryRun: true}); err != nil {
					t.Fatal(err)
				}
				s.settle(3 * time.Second)
			}
			_, w, err := s.create("more", "n2", ram(2000), pinned)
			if err == nil {
				t.Errorf("dry %v: accepted, warnings %v; %+v", dry, w, s.outlook("n1").Failover)
			}
		})
	}
}

// Pressure is an average over 30 s, so it lasts after its cause.
func TestBriefPressureEmptiesNoNode(t *testing.T) {
	inSite(t, 3, func(s *site) {
		s.share(10)
		var all []string
		for i := range 10 {
			all = append(all, s.run(fmt.Sprint("c", i), "n1", ram(1024)))
		}
		s.change(func() {
			for _, c := range all {
				s.used[c] = 280
			}
		})
		s.rebalance(cluster.Rebalance{Mode: cluster.RebalanceAuto, Budget: 1}, cluster.FieldMode, cluster.FieldBudget)
		s.change(func() { s.hosts["n1"].MemoryPressure = 0.12 })
		s.settle(30 * time.Second)
		left := 0
		for range s.state().ContainersOn("n1") {
			left++
		}
		if left < 5 {
			t.Errorf("%d of 10 left after 30 s: %s", left, s.causes())
		}
	})
}

// An agent of 496292b reports no anonymous memory and no total.
func TestMemoryOfOlderAgent(t *testing.T) {
	inSite(t, 2, func(s *site) {
		s.share(25)
		s.run("db", "n1", withHA(0), ram(3000))
		s.run("a", "n2", ram(4000))
		a := s.agents["n2"]
		a.do(func() {
			a.usage = func(string) *vzpb.Usage { return &vzpb.Usage{MemoryBytes: 3900 << 20, Pids: 2} }
			a.host = func() *vzpb.HostUsage { return &vzpb.HostUsage{MemoryBytes: 4050 << 20} }
		})
		s.change(func() { s.used["101"] = 2000 })
		s.settle(2 * time.Minute)
		if f := s.outlook("n1").Failover; f.Stuck == 0 {
			t.Errorf("%+v, %+v", f, s.found("memory-short").Text)
		}
	})
}

// With spare-nodes 1: no accepted creation turns a yes into a no, and no refused one would have left all as it was.
func TestSpareAgreesWithTheAnswer(t *testing.T) {
	for seed := range 1 {
		r := rand.New(rand.NewPCG(uint64(seed), 2))
		inSite(t, *spareNodes, func(s *site) {
			spare := func(n int) { s.settings(cluster.PlacementSettings{SpareNodes: n}, cluster.FieldSpareNodes) }
			no := func() (all []string) {
				p, _ := s.api.GetPlacement(s.ctx, &vzpb.GetPlacementRequest{})
				for _, n := range decodeJSON[cluster.PlacementStatus](t, p.Json).Nodes {
					if n.Evacuation.Stuck+n.Failover.Stuck > 0 {
						all = append(all, fmt.Sprintf("%+v", n))
					}
				}
				return all
			}
			spare(1)
			for i := range 5 * *spareNodes {
				edits := []func(*cluster.Spec){withHA(0), ram(uint64(400 + 200*r.IntN(9)))}
				_, _, err := s.create(fmt.Sprint("c", i), "", edits...)
				if err == nil && len(no()) > 0 {
					t.Errorf("seed %d: creation %d accepted: %v", seed, i, no())
					return
				} else if err != nil && strings.Contains(err.Error(), "spare-nodes") {
					spare(0)
					c, _, again := s.create(fmt.Sprint("c", i), "", edits...)
					if again != nil {
						return
					} else if len(no()) == 0 {
						t.Errorf("seed %d: creation %d refused, but all answers stay yes: %.120v", seed, i, err)
						return
					}
					s.succeeds(s.api.StopContainer(s.ctx, &vzpb.ContainerOpRequest{OpKey: s.opKey(), Name: c.CTID}))
					s.settle(2 * time.Second)
					s.succeeds(s.api.DestroyContainer(s.ctx, &vzpb.ContainerOpRequest{OpKey: s.opKey(), Name: c.CTID}))
					s.settle(2 * time.Second)
					if spare(1); len(no()) > 0 {
						return
					}
				}
			}
		})
	}
}

func (s *site) labelNode(node, k, v string) {
	if _, err := s.api.LabelNode(s.ctx, &vzpb.LabelNodeRequest{OpKey: s.opKey(), Name: node, Set: map[string]string{k: v}}); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) crashes(ctid string) {
	a := s.agents[s.container(ctid).Node]
	a.do(func() {
		a.stuck["start"] = true
		cp := a.copy(ctid, cluster.CopyRunning)
		cp.State, cp.Warning, cp.WarningCode, cp.WarningGen = string(cluster.CopyStopped), "init was killed by signal 9", cluster.CodeCrashed, cp.RunGen
	})
	s.settle(8 * time.Second)
}

func TestMoveForAStartNeedsItsMemory(t *testing.T) {
	inSite(t, 2, func(s *site) {
		s.share(25)
		db := s.run("db", "n1", ram(3000))
		s.succeeds(s.api.StopContainer(s.ctx, &vzpb.ContainerOpRequest{OpKey: s.opKey(), Name: db}))
		s.change(func() { s.hosts["n2"].MemoryBytes = 4050 << 20 })
		for _, dry := range []bool{true, false} {
			_, err := s.api.Migrate(s.ctx, &vzpb.MigrateRequest{OpKey: s.opKey(), Name: db, To: "n2", ToStart: true, DryRun: dry})
			s.refused(err, "memory")
		}
		s.succeeds(s.api.Migrate(s.ctx, &vzpb.MigrateRequest{OpKey: s.opKey(), Name: db, To: "n2", DryRun: true}))
	})
}

func TestSummaryCountsWhatItDoesNotKnow(t *testing.T) {
	inSite(t, 2, func(s *site) {
		s.run("plain", "n1")
		s.run("box", "n1", func(s *cluster.Spec) { s.FullSandbox, s.Fallback = true, cluster.FallbackLeave })
		r, err := s.api.Status(s.ctx, &vzpb.StatusRequest{})
		s.succeeds(r, err)
		if o := decodeJSON[cluster.Status](t, r.Json).Outlook; o.Unchecked != 1 || o.Fallbacks != 1 {
			t.Errorf("%+v", o)
		}
	})
}

func TestVerifySaysThatItsAnswerIsBehind(t *testing.T) {
	inSite(t, 2, func(s *site) {
		busy, end := context.WithCancel(s.ctx)
		go func() {
			_ = s.leader().api.Term().Allocator.Preview(s.ctx, func(*placement.Txn) error { <-busy.Done(); return nil })
		}()
		s.run("db", "n1", withHA(0))
		behind := s.found("outlook-behind")
		if end(); behind.Code == "" || s.found("outlook-behind").Code != "" {
			t.Errorf("%+v", behind)
		}
	})
}

// The only container that could make room has just failed to.
func TestAnswerKnowsAFailedMove(t *testing.T) {
	inSite(t, 3, func(s *site) {
		s.onlyTo()
		s.run("guest", "n2", ram(2000))
		s.agents["n2"].do(func() { s.agents["n2"].stuck["source/prepare"] = true })
		if f := s.outlook("n1").Failover; f.MakeRoom != 1 || f.Unchecked != 1 {
			t.Errorf("%+v", f)
		}
		s.lose("n1")
		s.settle(8 * time.Minute)
		r, err := s.api.GetHA(s.ctx, &vzpb.GetHARequest{})
		s.succeeds(r, err)
		if c := decodeJSON[cluster.HAStatus](t, r.Json).Containers[0]; c.Problem == "" || len(c.Others) > 0 {
			t.Errorf("%+v", c)
		}
	})
}

// A guest frees its memory while it shuts down.
func TestShutdownHidesNoUse(t *testing.T) {
	inSite(t, 2, func(s *site) {
		s.share(25)
		db, other := s.run("db", "n1", ram(3000)), s.run("other", "n1", ram(4000))
		s.change(func() { s.used[db] = 2900 })
		s.settle(time.Minute)
		a := s.agents["n1"]
		a.do(func() { a.stuck["stop"] = true })
		s.succeeds(s.api.StopContainer(s.ctx, &vzpb.ContainerOpRequest{OpKey: s.opKey(), Name: db}))
		s.change(func() { s.used[db] = 10 })
		s.settle(20 * time.Second)
		a.do(func() { a.stuck["stop"] = false })
		s.change(func() { s.used[other] = 3600 })
		s.settle(10 * time.Second)
		r, err := s.api.StartContainer(s.ctx, &vzpb.ContainerOpRequest{OpKey: s.opKey(), Name: db})
		if s.change(func() { s.used[db] = 2900 }); err == nil {
			t.Errorf("started, warnings %v; verify: %s", r.Warnings, s.found("memory-short").Text)
		}
	})
}

// high needs no move in any plan. Packing places mid; low needs a move.
func TestFailoverPacksAndMakesRoom(t *testing.T) {
	for _, third := range []bool{false, true} {
		inSite(t, 5, func(s *site) {
			s.agents["n5"].do(func() { s.agents["n5"].info.Storage = nil })
			for _, n := range []string{"n1", "n2", "n3"} {
				s.labelNode(n, "a", "y")
			}
			s.labelNode("n1", "b", "y")
			s.labelNode("n4", "b", "y")
			s.share(100)
			on := func(l string) func(*cluster.Spec) {
				return func(s *cluster.Spec) { s.Rules.Constraints = []string{l + "=y"} }
			}
			s.run("high", "n1", withHA(9), ram(1000), on("a"))
			mid := s.run("mid", "n1", withHA(5), ram(2000), on("a"))
			if third {
				s.run("low", "n1", withHA(0), ram(1000), on("b"))
			}
			s.run("a", "n2", ram(2000), pinned)
			s.run("b", "n3", ram(3000), pinned)
			s.run("guest", "n4", ram(3500))
			f := s.outlook("n1").Failover
			s.lose("n1")
			s.settle(2 * time.Minute)
			if c := s.container(mid); c.Node == "n1" || f.Stuck > 0 {
				t.Errorf("third %v: mid is on %s; the answer was %+v", third, c.Node, f)
				for c := range s.state().Containers().All() {
					t.Log(c.Name, c.Node, c.State)
				}
			}
		})
	}
}

func TestFailoverCountsAsItsAnswer(t *testing.T) {
	inSite(t, 2, func(s *site) {
		s.share(25)
		a, b := s.run("a", "n1", withHA(9), ram(3000)), s.run("b", "n1", withHA(0), ram(3000))
		other := s.run("other", "n2", ram(3000), pinned)
		s.change(func() { s.used[a], s.used[b], s.used[other] = 2900, 500, 1500 })
		s.settle(20 * time.Second)
		s.change(func() { s.used[a] = 200 })
		if f := s.outlook("n1").Failover; f.Stuck > 0 {
			t.Fatalf("%+v", f)
		}
		s.lose("n1")
		s.runsOn(a, "n2")
		s.runsOn(b, "n2")
	})
}

// A lesser container takes no room during a move either, with or without one that fits nowhere.
func TestHopelessContainerChangesNoOrder(t *testing.T) {
	for _, top := range []bool{false, true} {
		inSite(t, 5, func(s *site) {
			s.agents["n4"].do(func() { s.agents["n4"].info.Storage = nil })
			s.labelNode("n1", "disk", "ssd")
			s.labelNode("n2", "disk", "ssd")
			s.labelNode("n1", "gpu", "y")
			s.labelNode("n5", "gpu", "y")
			s.share(100)
			s.run("full", "n5", ram(4096), pinned)
			if top {
				s.run("top", "n1", withHA(100), ram(90), func(s *cluster.Spec) { s.Rules.Constraints = []string{"gpu=y"} })
			}
			high := s.run("high", "n1", withHA(100), ram(2000))
			low := s.run("low", "n1", withHA(0), ram(2000), func(s *cluster.Spec) { s.Rules.Constraints = []string{"disk=ssd"} })
			s.run("fixed", "n2", ram(2000), pinned)
			guest := s.run("guest", "n3", ram(3000))
			s.agents["n3"].do(func() { s.agents["n3"].stuck["source/prepare"], s.agents["n3"].stuck["source/copy"] = true, true })
			s.stop("n1")
			s.settle(DefaultLeases.Takeover() - 5*time.Second)
			m, err := s.migrate(s.api, guest, "n4")
			if err != nil {
				t.Fatal(err)
			}
			for _, d := range []time.Duration{20 * time.Second, 5 * time.Minute} {
				s.settle(d)
				if h, l := s.container(high), s.container(low); h.Node == "n1" {
					t.Errorf("top %v +%v, move %s: priority 100 is down (%s); priority 0 is %s on %s", top, d, s.migration(m.ID).Phase, h.Reason, l.State, l.Node)
				}
			}
		})
	}
}

func TestUseIsKeptAcrossPeriods(t *testing.T) {
	inSite(t, 2, func(s *site) {
		s.share(25)
		db, other := s.run("db", "n1", ram(3000)), s.run("other", "n1", ram(4000))
		s.change(func() { s.used[db] = 2900 })
		s.settle(20 * time.Second)
		s.change(func() { s.used[db] = 2400 })
		s.settle(20 * time.Second)
		s.change(func() { s.used[db] = 2800 })
		s.settle(250 * time.Second)
		a := s.agents["n1"]
		a.do(func() { a.stuck["stop"] = true })
		s.succeeds(s.api.StopContainer(s.ctx, &vzpb.ContainerOpRequest{OpKey: s.opKey(), Name: db}))
		s.change(func() { s.used[db] = 100 })
		s.settle(40 * time.Second)
		s.change(func() { s.used[db] = 10 })
		s.settle(5 * time.Second)
		a.do(func() { a.stuck["stop"] = false })
		s.change(func() { s.used[other] = 3600 })
		s.settle(10 * time.Second)
		r, err := s.api.StartContainer(s.ctx, &vzpb.ContainerOpRequest{OpKey: s.opKey(), Name: db})
		if s.change(func() { s.used[db] = 2800 }); err == nil {
			t.Errorf("started, warnings %v; verify: %s", r.Warnings, s.found("memory-short").Text)
		}
	})
}
