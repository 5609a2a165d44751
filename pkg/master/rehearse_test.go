package master

import (
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestAuditAndRehearsalNeedTheirFormat(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2"}, func(w *world, c vzpb.ClusterClient) {
		w.running(c, "web", "n1")
		move := func(mode string, audit bool) *vzpb.MigrateRequest {
			return &vzpb.MigrateRequest{OpKey: w.opKey(), Name: "web", To: "n2", Mode: mode, Audit: audit}
		}
		evacuation := func(audit bool) *vzpb.EvacuateRequest {
			return &vzpb.EvacuateRequest{OpKey: w.opKey(), Nodes: []string{"n1"}, Options: &vzpb.MaintenanceOptions{Audit: audit}}
		}
		wantCode(w.t, "an audited restart", errOf(c.Migrate(w.ctx, move(cluster.ModeRestart, true))), codes.InvalidArgument)
		wantCode(w.t, "an audit by old agents", errOf(c.Migrate(w.ctx, move("", true))), codes.FailedPrecondition)
		wantCode(w.t, "an audited evacuation by old agents", errOf(c.Evacuate(w.ctx, evacuation(true))), codes.FailedPrecondition)
		w.settle(time.Millisecond) // the leader raises the format again at a full second
		w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
			meta := tx.Meta()
			meta.Format = cluster.Format4
			tx.SetMeta(meta)
			return nil
		}))
		wantCode(w.t, "a rehearsal", errOf(c.RehearseMigration(w.ctx, move("", false))), codes.FailedPrecondition)
		wantCode(w.t, "a rehearsed evacuation", errOf(c.RehearseEvacuation(w.ctx, evacuation(false))), codes.FailedPrecondition)
	})
}
