package master

import (
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/networks"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestSilentNodeIsNotQuoted(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
		t, a := w.t, w.agents["n1"]
		a.do(func() {
			a.usage = func(string) *vzpb.Usage { return &vzpb.Usage{MemoryBytes: 1 << 20, Pids: 3} }
		})
		ctid := w.running(c, "web", "n1")
		w.settle(time.Minute)
		w.stop("n1")
		for _, state := range []cluster.NodeState{cluster.NodeUnknown, cluster.NodeOffline} {
			w.settle(10 * time.Second)
			if got := w.node("n1").State; got != state {
				t.Fatalf("n1 is %s, want %s", got, state)
			}
			list, err := c.ListContainers(w.ctx, &vzpb.ListContainersRequest{})
			if one := list.GetContainers()[0]; err != nil || one.Status != "unknown" || one.UsageJson != nil || one.LoadJson != nil {
				t.Errorf("%s: list: status %q, usage %s, load %s, %v", state, one.Status, one.UsageJson, one.LoadJson, err)
			}
			if list, _ := c.ListContainers(w.ctx, &vzpb.ListContainersRequest{Search: "running"}); len(list.GetContainers()) > 0 {
				t.Errorf("%s: a search finds it running", state)
			}
			r, _ := c.Overview(w.ctx, &vzpb.OverviewRequest{})
			o := decodeJSON[cluster.Overview](t, r.GetJson())
			if n := o.Nodes[0]; o.Status.Containers["running"] != 0 || o.Status.Containers["unknown"] != 1 || n.Running != 0 || n.Load != nil {
				t.Errorf("%s: overview: %s", state, r.Json)
			}
			nodes, _ := c.ListNodes(w.ctx, &vzpb.ListNodesRequest{})
			live := decodeJSON[cluster.NodeLive](t, nodes.GetNodes()[0].LiveJson)
			if live.Running != 0 || live.Usage.MemoryBytes != 0 || live.Load != nil || live.Copies[0].State == cluster.CopyRunning || live.LastReport.IsZero() {
				t.Errorf("%s: node: %+v", state, live)
			}
			if net := networks.Status(w.state(), "")[0]; len(net.Ready) > 0 {
				t.Errorf("%s: the default network is ready on %v", state, net.Ready)
			}
			_, err = c.StartContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: ctid})
			wantCode(t, "start on a node that is "+string(state), err, codes.FailedPrecondition)
		}
	})
}
