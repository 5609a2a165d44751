package master

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/outlook"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestOverviewIsCutShort(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2", "n3"}, func(w *world, c vzpb.ClusterClient) {
		small := spec(func(s *cluster.Spec) {
			s.Resources = cluster.Resources{CPUMilli: 10, MemoryBytes: 64 << 20, DiskBytes: 1 << 30}
		})
		w.succeeds(c.CreateContainers(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "web", On: "n1", SpecJson: small, Count: 30}))
		w.succeeds(c.CordonNode(w.ctx, &vzpb.CordonNodeRequest{OpKey: w.opKey(), Name: "n3", Cordon: true}))
		r, err := c.Overview(w.ctx, &vzpb.OverviewRequest{Limit: 2})
		w.succeeds(r, err)
		o := decodeJSON[cluster.Overview](w.t, r.Json)
		if len(o.Nodes) != 2 || o.Matching != 3 || o.Nodes[0].Name != "n3" || o.Nodes[1].Total != 30 || len(o.Nodes[1].Containers) != 24 || o.Reserved.CPUMilli != 300 {
			w.t.Errorf("%+v", o)
		}
	})
}

func TestOverviewOfALargeClusterFollowsItWithinSeconds(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
		add := func(i int) {
			w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
				tx.Containers().Put(cluster.Container{CTID: fmt.Sprint(1000 + i), Node: "n1", State: cluster.ContainerStopped, Want: cluster.WantStopped})
				return nil
			}))
		}
		shows := func(containers int) {
			r, err := c.Overview(w.ctx, &vzpb.OverviewRequest{})
			w.succeeds(r, err)
			if o := decodeJSON[cluster.Overview](w.t, r.Json); len(o.Nodes) != 1 || o.Nodes[0].Total != containers {
				w.t.Errorf("of %d containers: %+v", containers, o)
			}
		}
		for i := range outlook.Small + 1 {
			add(i)
		}
		shows(outlook.Small + 1)
		add(outlook.Small + 1)
		time.Sleep(4 * time.Second)
		shows(outlook.Small + 2)
	})
}

func TestMigrationsNewestFirst(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
		w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
			for _, id := range []int{2, 9, 10, 11, 100} {
				tx.Migrations().Put(cluster.Migration{ID: fmt.Sprint(id), Phase: cluster.PhaseDone, Closed: true})
			}
			return nil
		}))
		var ids []string
		for page := (&vzpb.Page{Size: 2}); len(ids) == 0 || page.Token != ""; {
			r, err := c.ListMigrations(w.ctx, &vzpb.ListMigrationsRequest{All: true, NewestFirst: true, Page: page})
			if err != nil || len(r.Migrations) == 0 {
				w.t.Fatal(r, err)
			}
			for _, m := range r.Migrations {
				ids = append(ids, decodeJSON[cluster.Migration](w.t, m.Json).ID)
			}
			page.Token = r.NextPageToken
		}
		if !slices.Equal(ids, []string{"100", "11", "10", "9", "2"}) {
			w.t.Error(ids)
		}
	})
}

// An older master would drop the tokens from a user's record.
func TestAPITokensWaitForTheirFormat(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
		w.settle(time.Millisecond) // the leader raises the format again at a full second
		w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
			meta := tx.Meta()
			meta.Format = cluster.Format3
			tx.SetMeta(meta)
			return nil
		}))
		_, err := c.CreateAPIToken(w.ctx, &vzpb.CreateAPITokenRequest{OpKey: w.opKey(), Hash: identity.NewBearer("admin").Hash()})
		wantCode(w.t, "a token in format 3", err, codes.FailedPrecondition)
	})
}
