package master

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestEventsResumeOnANewLeader(t *testing.T) {
	withClient(t, 3, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
		var after uint64
		// watch calls act once it has caught up, and reads on until an event says what.
		watch := func(what string, act func()) (got []cluster.Event) {
			ctx, cancel := context.WithTimeout(w.ctx, time.Minute)
			defer cancel()
			stream, err := c.WatchEvents(ctx, &vzpb.WatchEventsRequest{After: after})
			w.succeeds(stream, err)
			for act = sync.OnceFunc(act); len(got) == 0 || got[len(got)-1].What != what; act() {
				r, err := stream.Recv()
				w.succeeds(r, err)
				got = append(got, decodeJSON[[]cluster.Event](w.t, r.Json)...)
			}
			after = got[len(got)-1].Index
			return got
		}
		watch("running on n1", func() { w.running(c, "web", "n1") })
		w.succeeds(c.CordonNode(w.ctx, &vzpb.CordonNodeRequest{OpKey: w.opKey(), Name: "n1", Cordon: true, Reason: "new disk"}))
		w.log.Elect((w.log.Leader() + 1) % 3)
		w.settle(5 * time.Second)
		got := watch("online, cordoned", func() {})
		if e := got[len(got)-1]; len(got) != 2 || e.Object != "node/n1" || e.Why != "new disk" || !strings.HasPrefix(e.Who, "user ") || e.Time.IsZero() {
			w.t.Errorf("%+v", got)
		}
	})
}
