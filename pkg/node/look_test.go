package node_test

import (
	"context"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/nodetest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"google.golang.org/grpc"
)

// slowToList takes a while to list its copies, and counts how often it does.
type slowToList struct {
	*nodetest.Runtime
	lists atomic.Int64
}

func (r *slowToList) Copies(ctx context.Context) ([]node.Copy, error) {
	r.lists.Add(1)
	defer time.Sleep(10 * time.Millisecond)
	return r.Runtime.Copies(ctx)
}

// Listing all copies after every order would make a batch quadratic.
func TestOrdersShareListings(t *testing.T) {
	const count = 50
	inWorld(t, func(w *world) {
		dir := t.TempDir()
		l := newLeader(w, "m1:7700")
		w.serve("n9:7710", func(s *grpc.Server) { vzpb.RegisterNodeServer(s, &peer{content: "abc"}) })
		rt := &slowToList{Runtime: nodetest.New("n1", filepath.Join(dir, "host"))}
		w.agent("n1", dir, rt, "m1:7700")
		l.set(func(d *vzpb.Directive) {
			for i := range count {
				c := cluster.Container{CTID: fmt.Sprint(101 + i), Node: "n1", Epoch: 1, SpecGen: 1, State: cluster.ContainerCreating, Want: cluster.WantRunning, RunGen: 1, Digest: digest}
				d.Containers = append(d.Containers, assignment(c, false))
			}
			d.Templates = []*vzpb.TemplateWant{{Name: "t", Digest: digest, Size: 3, Peers: []string{"n9:7710"}}}
		})
		settle()
		for i := range count {
			if got := copyOf(l.last(), fmt.Sprint(101+i)); got.State != "running" {
				t.Errorf("%d: %v", 101+i, got)
			}
		}
		if orders, lists := len(rt.Calls())-1, rt.lists.Load(); orders != 2*count || lists > count/2 {
			t.Errorf("%d orders for %d containers, and %d listings", orders, count, lists)
		}
	})
}
