package rebalance

import (
	"fmt"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// astray has a container on n0 that needs six moves. The answer finds them. The failover's search does not, since a small node with an
// older kernel has come into service. The storage "t" is on n0, n7, n8 and n10.
func astray(t *testing.T, beforeTheAnswer func(*scene), run func(r *scene, db string)) {
	inScene(t, 11, []int{0, 1, 2, 3, 4, 9}, func(r *scene) {
		r.node("n9", func(n *cluster.Node) {
			n.Cordoned, n.Info.Capacity.MemoryBytes, n.Info.Features.Kernel = true, 5<<30, "5.10"
		})
		for _, name := range []string{"n0", "n7", "n8", "n10"} {
			r.node(name, func(n *cluster.Node) { n.Info.Storage = append(n.Info.Storage, cluster.Storage{Name: "t", ID: "2"}) })
		}
		db := r.add("n0", 6, "s", true)
		for i := range 4 * 16 {
			r.add(fmt.Sprint("n", 1+i/16), 3, "s", false)
			r.add(fmt.Sprint("n", 1+i/16), 1, "", false)
		}
		if beforeTheAnswer != nil {
			beforeTheAnswer(r)
		}
		if said := r.answer("n0"); said.Stuck != 0 || said.MakeRoom < 6 {
			r.Fatalf("fixture: %+v", said)
		}
		r.cordon(false, "n9")
		run(r, db)
	})
}

func (r *scene) cordon(on bool, nodes ...string) {
	for _, name := range nodes {
		r.node(name, func(n *cluster.Node) { n.Cordoned = on })
	}
}

func (r *scene) failsOverBySixMoves(db string, passes int) {
	r.Helper()
	if moves := r.failOver(passes); r.get(db).Node == "n0" || moves != 6 {
		r.Errorf("after %d moves: %s", moves, r.get(db).Reason)
	}
}

func TestFailoverFollowsThePlanThatItsSearchMisses(t *testing.T) {
	astray(t, nil, func(r *scene, db string) {
		r.kill("n0")
		r.tell()
		if o := r.standing.For(r.ctx, r.store.View()).Containers[db]; o.NoTarget != "" {
			r.Errorf("while its node is down, the outlook is %+v", o)
		}
		r.failsOverBySixMoves(db, 3)
	})
}

func TestKeptPlanMovesStoppedContainers(t *testing.T) {
	astray(t, func(r *scene) {
		for c := range r.store.View().Containers().Where(func(c *cluster.Container) bool { return c.Spec.Storage == "" }) {
			c.Want, c.State = cluster.WantStopped, cluster.ContainerStopped
			r.update(func(tx *store.Tx) { tx.Containers().Put(c) })
		}
	}, func(r *scene, db string) {
		r.kill("n0")
		r.failsOverBySixMoves(db, 3)
	})
}

func TestKeptPlansOfTwoDeadNodes(t *testing.T) {
	var other string
	astray(t, func(r *scene) { other = r.add("n10", 2, "t", true) }, func(r *scene, db string) {
		r.kill("n0")
		r.kill("n10")
		if r.failsOverBySixMoves(db, 3); r.get(other).Node == "n10" {
			r.Error(r.get(other).Reason)
		}
	})
}

func TestKeptPlanOutlastsAPassInWhichItFails(t *testing.T) {
	astray(t, nil, func(r *scene, db string) {
		r.kill("n0")
		r.cordon(true, "n1", "n2", "n3", "n4")
		r.pass()
		r.cordon(false, "n1", "n2", "n3", "n4")
		r.failsOverBySixMoves(db, 4)
	})
}

// The plan has n8 for web, where its peer has come since. Only a cordoned n10 is a reason to break the rule.
func TestKeptPlanGivesUpAnOutdatedTarget(t *testing.T) {
	for _, c := range []struct {
		relax bool
		want  string
	}{{false, "n10"}, {true, "n10"}, {true, "n8"}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			var web string
			astray(t, func(r *scene) {
				if c.relax {
					r.relax()
				}
				r.cordon(true, "n7", "n10")
				web = r.add("n0", 2, "t", true, "web")
			}, func(r *scene, db string) {
				r.cordon(c.want != "n10", "n10")
				r.add("n8", 2, "t", false, "web")
				r.kill("n0")
				if r.failsOverBySixMoves(db, 4); r.get(web).Node != c.want {
					r.Errorf("web is on %s", r.get(web).Node)
				}
			})
		})
	}
}

func TestKeptPlanOutlastsMovesThatFail(t *testing.T) {
	astray(t, nil, func(r *scene, db string) {
		r.kill("n0")
		r.pass()
		r.pass() // it takes the open moves for done
		r.failMoves()
		r.pass()
		time.Sleep(11 * time.Minute) // so long a container is spared whose move has failed
		r.failsOverBySixMoves(db, 4)
	})
}

func TestKeptPlanWaitsForALateContainer(t *testing.T) {
	astray(t, func(r *scene) { r.add("n0", 2, "t", true) }, func(r *scene, db string) {
		r.kill("n0")
		r.edit(db, func(c *cluster.Container) { c.Want = cluster.WantStopped })
		r.failOver(1)
		r.edit(db, func(c *cluster.Container) { c.Want = cluster.WantRunning })
		r.failsOverBySixMoves(db, 4)
	})
}

// The plan also makes room for web on n7.
func TestKeptPlanMakesNoNeedlessRoom(t *testing.T) {
	for _, how := range []string{"stopped", "no node", "free node", "free node, same priority"} {
		t.Run(how, func(t *testing.T) {
			var web string
			astray(t, func(r *scene) {
				r.cordon(true, "n8", "n10")
				web = r.add("n0", 8, "t", true)
				if how != "free node, same priority" {
					r.edit(web, func(c *cluster.Container) { c.Spec.HAPriority = 100 })
				}
				for range 16 {
					r.add("n7", 4, "", false)
				}
			}, func(r *scene, db string) {
				r.kill("n0")
				switch how {
				case "stopped":
					r.edit(web, func(c *cluster.Container) { c.Want = cluster.WantStopped })
				case "no node":
					r.cordon(true, "n7")
				default:
					r.cordon(false, "n8")
					if r.pass(); r.get(web).Node != "n8" {
						r.Errorf("web waits: %s", r.get(web).Reason)
					}
				}
				r.failsOverBySixMoves(db, 4)
			})
		})
	}
}

// The failover's own plan differs from the answer's. Its moves fail once.
func TestOnlyOneKeptPlanIsCarriedOut(t *testing.T) {
	for _, rounds := range []int{1, 3} {
		t.Run(fmt.Sprint(rounds), func(t *testing.T) {
			astray(t, nil, func(r *scene, db string) {
				r.cordon(true, "n9")
				r.kill("n0")
				for i := range rounds {
					r.cordon(true, fmt.Sprint("n", i+1))
					r.pass()
					r.failMoves()
				}
				time.Sleep(11 * time.Minute)
				r.cordon(false, "n1", "n2", "n3", "n9")
				r.pass()
				r.failsOverBySixMoves(db, 4)
			})
		})
	}
}

func TestFailedMovesDoNotPileUp(t *testing.T) {
	astray(t, nil, func(r *scene, db string) {
		r.cordon(true, "n9")
		r.kill("n0")
		for range 4 {
			r.pass()
			r.failMoves()
		}
		time.Sleep(11 * time.Minute)
		r.cordon(false, "n9")
		r.pass()
		r.failsOverBySixMoves(db, 4)
	})
}

// db must break its anti-affinity, and needs six moves. A step of a plan that has been given up would break a rule by now.
func TestPlanThatWasGivenUpBlocksNoOther(t *testing.T) {
	var groups []string
	astray(t, func(r *scene) {
		r.relax()
		peer := map[string]bool{}
		for c := range r.store.View().Containers().Values() {
			switch {
			case c.Spec.Storage == "s" && !peer[c.Node]:
				peer[c.Node] = true
				r.edit(c.CTID, func(c *cluster.Container) { c.Spec.Rules.AntiAffinity = []string{"db"} })
			case c.Spec.Storage == "" && c.Node == "n1":
				groups = append(groups, "web"+c.CTID)
				r.edit(c.CTID, func(c *cluster.Container) { c.Spec.Rules.AntiAffinity = []string{"web" + c.CTID} })
			}
		}
	}, func(r *scene, db string) {
		r.cordon(true, "n9", "n1")
		r.kill("n0")
		r.pass()
		r.failMoves()
		for _, n := range []string{"n5", "n6", "n7", "n8", "n10"} {
			r.add(n, 1, "", false, groups...)
		}
		time.Sleep(11 * time.Minute)
		r.cordon(false, "n9")
		r.failsOverBySixMoves(db, 4)
	})
}

func (r *scene) want(want cluster.RunState, ctids ...string) {
	for _, ctid := range ctids {
		r.edit(ctid, func(c *cluster.Container) { c.Want = want })
	}
}

// The plan also moves 8G to n5 for each of two others, which have been stopped since. n5 no longer takes all of it.
func TestNeedlessRoomBlocksNoNeededRoom(t *testing.T) {
	for _, left := range []uint64{9, 15} {
		t.Run(fmt.Sprint(left, "G"), func(t *testing.T) {
			var others []string
			astray(t, func(r *scene) {
				r.cordon(true, "n6", "n8", "n10")
				others = []string{r.add("n0", 8, "t", true), r.add("n0", 8, "t", true)}
				for range 8 {
					r.add("n7", 8, "", false)
				}
			}, func(r *scene, db string) {
				r.add("n5", 64-left, "", false)
				r.kill("n0")
				r.want(cluster.WantStopped, others...)
				r.failsOverBySixMoves(db, 6)
			})
		})
	}
}

// Only the failover's own plan fits. Its moves fail once, and meanwhile other containers start, one in each pass.
func TestPlainPlansPushOutNoKeptPlan(t *testing.T) {
	var late []string
	astray(t, func(r *scene) {
		for range 4 {
			late = append(late, r.add("n0", 1, "t", true))
		}
		r.want(cluster.WantStopped, late...)
	}, func(r *scene, db string) {
		r.cordon(true, "n9", "n1")
		r.kill("n0")
		r.pass()
		r.failMoves()
		r.cordon(false, "n9")
		for _, ctid := range late {
			r.want(cluster.WantRunning, ctid)
			r.failOver(1)
		}
		time.Sleep(11 * time.Minute)
		r.failsOverBySixMoves(db, 4)
	})
}

// The plan has room on n1 for three others, and none for db. It needs that of two of them.
func TestRoomOfSeveralServesAnother(t *testing.T) {
	var others []string
	astray(t, func(r *scene) {
		for c := range r.store.View().Containers().Where(func(c *cluster.Container) bool { return c.Node == "n0" }) {
			r.want(cluster.WantStopped, c.CTID)
		}
		r.cordon(true, "n2", "n3", "n4")
		others = []string{r.add("n0", 3, "s", true), r.add("n0", 3, "s", true), r.add("n0", 3, "s", true)}
	}, func(r *scene, db string) {
		r.cordon(false, "n2", "n3", "n4")
		r.kill("n0")
		r.want(cluster.WantStopped, others...)
		r.want(cluster.WantRunning, db)
		r.failsOverBySixMoves(db, 4)
	})
}

// The move that makes room for web, which has lost its node, would break a rule by now. Only db may break one.
func TestKeptPlanBreaksNoRuleToMakeRoom(t *testing.T) {
	var web string
	astray(t, func(r *scene) {
		r.relax()
		for c := range r.store.View().Containers().Where(func(c *cluster.Container) bool { return c.Spec.Storage == "s" }) {
			r.edit(c.CTID, func(c *cluster.Container) { c.Spec.Rules.AntiAffinity = []string{"db"} })
		}
		r.cordon(true, "n6", "n8", "n10")
		web = r.add("n0", 8, "t", true)
		for range 8 {
			r.add("n7", 8, "", false, "web")
		}
	}, func(r *scene, db string) {
		r.add("n5", 1, "", false, "web")
		r.node("n7", func(n *cluster.Node) { n.Info.Storage = nil })
		r.kill("n0")
		r.failsOverBySixMoves(db, 4)
		if c := r.get(web); c.Node != "n0" {
			r.Errorf("web is on %s", c.Node)
		}
	})
}

func TestPlanOfAnEarlierFailoverIsLeftAlone(t *testing.T) {
	astray(t, nil, func(r *scene, db string) {
		r.kill("n0")
		r.failsOverBySixMoves(db, 3)
		r.cordon(true, "n7", "n8")
		other := r.add("n10", 2, "t", true)
		r.kill("n10")
		if moves := r.failOver(2); moves > 0 || r.get(other).Node != "n10" {
			r.Errorf("%d moves for a container that no node takes; it is on %s", moves, r.get(other).Node)
		}
	})
}

// The plan has n8 for one of two containers and n10 for the other. One has been stopped since, and only n8 is left.
func TestKeptPlanGivesAStoppedContainerNoRoom(t *testing.T) {
	for stopped := range 2 {
		t.Run(fmt.Sprint(stopped), func(t *testing.T) {
			var pair []string
			astray(t, func(r *scene) {
				r.cordon(true, "n7")
				r.add("n8", 40, "t", false)
				r.add("n10", 40, "t", false)
				pair = []string{r.add("n0", 20, "t", true), r.add("n0", 20, "t", true)}
			}, func(r *scene, db string) {
				r.cordon(true, "n10")
				r.want(cluster.WantStopped, pair[stopped])
				r.kill("n0")
				r.tell()
				for _, ctid := range []string{db, pair[1-stopped]} {
					if o := r.standing.For(r.ctx, r.store.View()).Containers[ctid]; o.NoTarget != "" {
						r.Errorf("the outlook of %s is %+v", ctid, o)
					}
				}
				if r.failsOverBySixMoves(db, 4); r.get(pair[1-stopped]).Node != "n8" {
					r.Error(r.get(pair[1-stopped]).Reason)
				}
			})
		})
	}
}

// The plan has one move for each of twenty others, which have been stopped since. Only sixteen are weighed, so four may be made needlessly.
func TestKeptPlanWithRoomForManyStillServes(t *testing.T) {
	var others []string
	astray(t, func(r *scene) {
		r.cordon(true, "n8", "n10")
		for range 20 {
			others = append(others, r.add("n0", 2, "t", true))
		}
		for range 32 {
			r.add("n7", 2, "", false)
		}
	}, func(r *scene, db string) {
		r.kill("n0")
		r.want(cluster.WantStopped, others...)
		if moves := r.failOver(12); r.get(db).Node == "n0" || moves > 6+4 {
			r.Errorf("after %d moves: %s", moves, r.get(db).Reason)
		}
	})
}
