package node_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/nodetest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestBootOrder(t *testing.T) {
	inWorld(t, func(w *world) {
		dir := t.TempDir()
		l := newLeader(w, "m1:7700")
		w.serve("n9:7710", func(s *grpc.Server) { vzpb.RegisterNodeServer(s, &peer{content: "abc"}) })
		rt := nodetest.New("n1", filepath.Join(dir, "host"))
		w.agent("n1", dir, rt, "m1:7700")
		assign := func(change func(*cluster.Container)) {
			l.set(func(d *vzpb.Directive) {
				d.Templates = []*vzpb.TemplateWant{{Name: "t", Digest: digest, Size: 3, Peers: []string{"n9:7710"}}}
				d.Containers = nil
				for ctid, order := range map[string]uint64{"101": 0, "102": 30, "103": 10, "104": 20} {
					c := cluster.Container{CTID: ctid, Node: "n1", Epoch: 1, SpecGen: 1, Digest: digest, Spec: cluster.Spec{BootOrder: order, OnBoot: true}}
					change(&c)
					d.Containers = append(d.Containers, assignment(c, false))
				}
			})
			settle()
		}
		starts := func() []string {
			return slices.DeleteFunc(rt.Calls(), func(c string) bool { return !strings.HasPrefix(c, "Start ") })
		}
		assign(func(c *cluster.Container) { c.State, c.Want = cluster.ContainerCreating, cluster.WantStopped })
		assign(func(c *cluster.Container) {
			c.State, c.Want, c.Epoch, c.RunGen = cluster.ContainerStopped, cluster.WantRunning, 2, 1
			if c.CTID == "102" {
				c.Epoch, c.RunGen, c.BootID = 1, 0, "an earlier boot"
			}
		})
		if got := starts(); len(got) > 0 {
			t.Errorf("before the order for the first: %v", got)
		}
		assign(func(c *cluster.Container) {
			c.State, c.Want, c.Epoch, c.RunGen = cluster.ContainerStopped, cluster.WantRunning, 2, 1
		})
		if got, want := starts(), []string{"Start 102", "Start 104", "Start 103", "Start 101"}; !slices.Equal(got, want) {
			t.Errorf("%v, want %v", got, want)
		}
	})
}
