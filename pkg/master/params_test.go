package master

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestConcurrentListEdits(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
		ctid := w.running(c, "web", "n1")
		var wg sync.WaitGroup
		for i := range 10 {
			// As vzctl-cluster sends it: each has read the empty list.
			add := []string{fmt.Sprintf("10.0.0.%d/24", i+1)}
			r := &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: ctid, Fields: []string{cluster.FieldAddresses}, SpecJson: spec(func(s *cluster.Spec) { s.Net.Addresses = add })}
			r.Edits = []*vzpb.ListEdit{{Field: cluster.FieldAddresses, Add: add}}
			wg.Go(func() {
				_, err := c.SetContainer(w.ctx, r)
				wantCode(w.t, add[0], err, codes.OK)
			})
		}
		wg.Wait()
		if got := w.container(ctid).Spec.Net.Addresses; len(got) != 10 {
			w.t.Errorf("addresses: %v", got)
		}
	})
}

func TestParametersWaitForTheirFormat(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
		w.running(c, "web", "n1")
		w.settle(time.Millisecond) // the leader raises the format again at a full second
		for field, format := range map[string]int{"postcopy": 2, "full_sandbox": 3, "of_a_later_release": store.Format} {
			w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
				meta := tx.Meta()
				meta.Format = format
				tx.SetMeta(meta)
				return nil
			}))
			body, want := fmt.Appendf(nil, `{"template": "t", %q: true}`, field), codes.FailedPrecondition
			if format == store.Format {
				want = codes.InvalidArgument
			}
			_, err := c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "new", SpecJson: body})
			wantCode(w.t, "create with "+field, err, want)
			_, err = c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: "web", SpecJson: body, Fields: []string{field}})
			wantCode(w.t, "set "+field, err, want)
		}
	})
}
