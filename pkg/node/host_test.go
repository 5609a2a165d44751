package node_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/guard"
	"github.com/vzcluster/vzcluster/pkg/node/nodetest"
)

// slowBoot is a runtime whose first two CRIU probes time out.
type slowBoot struct {
	node.Runtime
	probes atomic.Int32
}

func (r *slowBoot) Degraded(info cluster.NodeInfo) bool { return info.Features.NotLive != "" }

func (r *slowBoot) Info(ctx context.Context) (cluster.NodeInfo, error) {
	info, err := r.Runtime.Info(ctx)
	if r.probes.Add(1) <= 2 {
		info.Features.NotLive = "timeout"
	}
	return info, err
}

func TestFailedProbeIsRetried(t *testing.T) {
	inWorld(t, func(w *world) {
		l, rt := newLeader(w, "m1:7700"), &slowBoot{Runtime: nodetest.New("n1", t.TempDir())}
		w.agent("n1", t.TempDir(), rt, "m1:7700")
		settle()
		if info := string(l.last().InfoJson); !strings.Contains(info, "timeout") {
			t.Errorf("the failure is not reported: %s", info)
		}
		time.Sleep(2 * time.Minute)
		if info := string(l.last().InfoJson); strings.Contains(info, "timeout") || rt.probes.Load() != 3 {
			t.Errorf("after %d probes: %s", rt.probes.Load(), info)
		}
	})
}

// slowStop is a runtime with one container, whose cleanup takes several report periods.
type slowStop struct {
	node.Runtime
	stopped atomic.Bool
}

func (r *slowStop) Copies(context.Context) ([]node.Copy, error) {
	c := node.Copy{CTID: "101", Epoch: 1, State: cluster.CopyRunning, Guarded: true}
	if r.stopped.Load() {
		c.State = cluster.CopyStopped
	}
	return []node.Copy{c}, nil
}

func (r *slowStop) Shutdown(context.Context, string) error {
	r.stopped.Store(true)
	time.Sleep(10 * time.Second)
	return nil
}

type idleGuard struct{}

func (idleGuard) Renew(_, _ time.Duration) bool                    { return true }
func (idleGuard) Park()                                            {}
func (idleGuard) Parked() bool                                     { return false }
func (idleGuard) Lapsed() bool                                     { return false }
func (idleGuard) Order(context.Context, string, guard.Order) error { return nil }

func TestOnlyHostShutdownStopsContainers(t *testing.T) {
	for _, shutdown := range []bool{false, true} {
		inWorld(t, func(w *world) {
			l, rt := newLeader(w, "m1:7700"), &slowStop{Runtime: nodetest.New("n1", t.TempDir())}
			a, err := node.New(node.Config{Name: "n1", Masters: []string{"m1:7700"}, Listener: w.listen("n1:7710"), DataDir: t.TempDir(), RunDir: t.TempDir(),
				Identity: identitytest.Node("n1"), Runtime: rt, Guard: idleGuard{}, Dial: w.dial, HostShutdown: func() bool { return shutdown }})
			if err != nil {
				w.t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(w.ctx, 5*time.Second)
			defer cancel()
			if err := a.Run(ctx); err != nil || rt.stopped.Load() != shutdown {
				t.Errorf("host shutdown %v: stopped = %v, err = %v", shutdown, rt.stopped.Load(), err)
			}
			if !l.last().Parked {
				t.Errorf("host shutdown %v: the node did not ask to be parked, so its containers would fail over", shutdown)
			}
			if state := copyOf(l.last(), "101").State; state != "running" {
				t.Errorf("reported as %q: the masters would not start it after the boot", state)
			}
		})
	}
}
