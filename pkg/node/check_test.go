package node_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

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
