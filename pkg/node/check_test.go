package node_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/nodetest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// tellingRuntime has one blocker for each container, which names the parameters that are in force.
type tellingRuntime struct{ *nodetest.Runtime }

func (r tellingRuntime) Blockers(_ context.Context, ctid string) (cluster.Blockers, error) {
	c, _ := r.Live(ctid)
	return cluster.Blockers{{Reason: fmt.Sprint("parameters ", c.SpecGen)}}, nil
}

func TestCheckWaitsForTheLastChange(t *testing.T) {
	for name, c := range map[string]struct {
		arrives time.Duration
		apply   error
		want    string
	}{
		"applied": {arrives: time.Second, want: "parameters 2"},
		"failed":  {arrives: time.Second, apply: errors.New("no"), want: "parameters 1"},
		"late":    {arrives: time.Minute, want: "not applied yet"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				rt := nodetest.New("n1", t.TempDir())
				rt.Put(node.Copy{CTID: "101", Epoch: 1, SpecGen: 1, RunGen: 1, State: cluster.CopyRunning}, "")
				rt.Hook = func(_ context.Context, call, _ string) error { return map[string]error{"Apply": c.apply}[call] }
				l := newLeader(w, "m1:7700")
				w.agent("n1", t.TempDir(), tellingRuntime{rt}, "m1:7700")
				settle()
				changed := cluster.Container{CTID: "101", Node: "n1", Epoch: 1, SpecGen: 2, RunGen: 1, State: cluster.ContainerRunning, Want: cluster.WantRunning}
				defer time.AfterFunc(c.arrives, func() {
					l.set(func(d *vzpb.Directive) { d.Containers = []*vzpb.Assignment{assignment(changed, false)} })
				}).Stop()

				r, err := clientAs(t, w, identitytest.Master("m1")).Check(w.ctx, &vzpb.NodeCheckRequest{Ctid: "101", SpecGen: 2})
				if got := fmt.Sprint(string(r.GetJson()), err); !strings.Contains(got, c.want) {
					t.Errorf("%s; want %q", got, c.want)
				}
			})
		})
	}
}

// A change that comes in one directive with a migration is tried first: the source refuses limits that are not in force.
func TestMigrationWaitsForTheLastChange(t *testing.T) {
	for name, apply := range map[string]error{"applied": nil, "failed": errors.New("no")} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				rt := nodetest.New("n1", t.TempDir())
				rt.Put(node.Copy{CTID: "101", Epoch: 1, SpecGen: 1, RunGen: 1, State: cluster.CopyRunning}, "x")
				var tried, early atomic.Bool
				rt.Hook = func(_ context.Context, call, _ string) error {
					switch call {
					case "Apply":
						tried.Store(true)
						return apply
					case "Preflight":
						early.Store(!tried.Load())
					}
					return nil
				}
				l := newLeader(w, "m1:7700")
				w.agent("n1", t.TempDir(), rt, "m1:7700")
				settle()
				c := cluster.Container{CTID: "101", Node: "n1", Epoch: 1, SpecGen: 2, RunGen: 1, State: cluster.ContainerRunning, Want: cluster.WantRunning, Migration: "5"}
				m, _ := json.Marshal(cluster.Migration{ID: "5", CTID: "101", Source: "n1", Target: "n2", Epoch: 1, Phase: cluster.PhasePrepare})
				raw, _ := json.Marshal(c)
				l.set(func(d *vzpb.Directive) {
					d.Containers = []*vzpb.Assignment{assignment(c, false)}
					d.Migrations = []*vzpb.MigrationAssignment{{Id: "5", Role: "source", Json: m, ContainerJson: raw, PeerAddr: "n2:7710"}}
				})
				settle()
				if calls := rt.Calls(); early.Load() || !slices.Contains(calls, "Preflight 101") {
					t.Errorf("checked before the change: %t; calls: %v", early.Load(), calls)
				}
			})
		})
	}
}

// slowRuntime ends a check only with its context, or at a word of the test.
type slowRuntime struct {
	*nodetest.Runtime
	begun, running *atomic.Int32
	answer         chan struct{}
}

func (r slowRuntime) Blockers(ctx context.Context, _ string) (cluster.Blockers, error) {
	r.begun.Add(1)
	r.running.Add(1)
	defer r.running.Add(-1)
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-r.answer:
		return cluster.Blockers{{Code: "answered"}}, nil
	}
}

func TestChecksAreSharedAndEnd(t *testing.T) {
	limit := time.Duration(limittest.Value(t, "time of a check"))
	inWorld(t, func(w *world) {
		rt := slowRuntime{nodetest.New("n1", t.TempDir()), new(atomic.Int32), new(atomic.Int32), make(chan struct{})}
		rt.Put(node.Copy{CTID: "101", Epoch: 1, SpecGen: 1, RunGen: 1, State: cluster.CopyRunning}, "")
		newLeader(w, "m1:7700")
		w.agent("n1", t.TempDir(), rt, "m1:7700")
		settle()
		client := clientAs(t, w, identitytest.Master("m1"))
		ask := func(patience time.Duration) <-chan string {
			answer := make(chan string, 1)
			go func() {
				ctx, cancel := context.WithTimeout(w.ctx, patience)
				defer cancel()
				r, err := client.Check(ctx, &vzpb.NodeCheckRequest{Ctid: "101"})
				answer <- fmt.Sprint(string(r.GetJson()), err)
			}()
			return answer
		}
		want := func(when, answer, part string, begun, running int32) {
			t.Helper()
			if time.Sleep(time.Millisecond); !strings.Contains(answer, part) || rt.begun.Load() != begun || rt.running.Load() != running {
				t.Errorf("%s: %s; %d checks have begun, and %d run", when, answer, rt.begun.Load(), rt.running.Load())
			}
		}

		first, second := ask(time.Second), ask(time.Hour)
		want("the first has left", <-first, "DeadlineExceeded", 1, 1)
		time.Sleep(limit - time.Second - 100*time.Millisecond)
		rt.answer <- struct{}{}
		want("just in time", <-second, "answered", 1, 0)
		want("the only one has left", <-ask(time.Second), "DeadlineExceeded", 2, 0)
		want("too late", <-ask(limit+100*time.Millisecond), "slow-check", 3, 0)
	})
}
