package master

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/release"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestOlderClientDropsNoParameter(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
		ctid := w.running(c, "web", "n1")
		known := spec(func(s *cluster.Spec) { s.Binds = []cluster.Bind{{Source: "/nas", MountPoint: "/mnt"}} })
		refused := func(err error) bool { return strings.Contains(fmt.Sprint(err), "this client does not know") }
		for _, initSystem := range []string{"", cluster.InitSystemd} {
			w.store(1, func(tx *store.Tx, _ int64) {
				web, _ := tx.Containers().Get(ctid)
				web.Spec.InitSystem, web.Spec.Binds = initSystem, []cluster.Bind{{Source: "/nas", MountPoint: "/mnt", IDRanges: "100000"}}
				tx.Containers().Put(web)
			})
			clone := &vzpb.CloneRequest{OpKey: w.opKey(), Name: "web", Clones: []string{"copy"}, SpecJson: known}
			if initSystem != "" {
				clone.SpecJson = spec()
			}
			if old, now := firstOf(c.Clone(w.ctx, clone)), firstOf(c.Clone(release.Announce(w.ctx), clone)); !refused(old) || refused(now) {
				t.Errorf("an older client's clone: %v; today's: %v", old, now)
			}
		}
		if _, err := c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: "web", SpecJson: known, Fields: []string{cluster.FieldBinds}}); !refused(err) {
			t.Errorf("an older client's set: %v", err)
		}
	})
}

func TestIDMapIsNotLostByOmission(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
		ctid, ctx := w.running(c, "web", "n1"), release.Announce(w.ctx)
		w.store(1, func(tx *store.Tx, _ int64) {
			web, _ := tx.Containers().Get(ctid)
			web.Spec.Binds = []cluster.Bind{{Source: "/nas", MountPoint: "/mnt", IDRanges: "100000"}}
			web.Spec.Net.Routes = []string{"10.7.0.0/16,via=10.0.0.7"} // the clone drops them
			tx.Containers().Put(web)
		})
		for bind, lost := range map[cluster.Bind]bool{
			{Source: "/nas", MountPoint: "/mnt", Shared: true}:  true,
			{Source: "/nas", MountPoint: "/data"}:               true,
			{Source: "/moved", MountPoint: "/mnt"}:              true,
			{Source: "/nas", MountPoint: "/mnt", IDRanges: "0"}: false,
			{Source: "/other", MountPoint: "/other"}:            false,
		} {
			body := spec(func(s *cluster.Spec) { s.Binds = []cluster.Bind{bind} })
			for _, err := range []error{
				firstOf(c.Clone(ctx, &vzpb.CloneRequest{OpKey: w.opKey(), Name: "web", Clones: []string{"copy"}, SpecJson: body})),
				errOf(c.SetContainer(ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: "web", SpecJson: body, Fields: []string{cluster.FieldBinds}})),
			} {
				if strings.Contains(fmt.Sprint(err), "idmap=100000") != lost {
					t.Errorf("%v: %v", bind, err)
				}
			}
		}
	})
}
