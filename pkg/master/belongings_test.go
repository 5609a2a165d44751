package master

import (
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestArchiveGivesNoRights(t *testing.T) {
	inBackupWorld(t, func(w backupWorld) {
		back, operator := w.overlay(w.c), w.join(w.c, 0, "otto", cluster.RoleOperator)
		w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
			def, _ := tx.Networks().Get("back")
			def.NATAddresses = append(def.NATAddresses, cluster.AddrOf("192.0.2.50"))
			tx.Networks().Put(def)
			return nil
		}))
		const port = `{"ports": [{"network": "back", "protocol": "tcp", "port": 80, "target_port": 80}]}`
		for _, tc := range []struct {
			name       string
			by         vzpb.ClusterClient
			had, warns string
			forwards   int
		}{
			{"operators", operator, port, "needs an admin", 0},
			{"old", w.c, `{}`, "does not record", 0},
			{"unreadable", w.c, `[`, "cannot be read", 0},
			{"foreign", w.c, `{"schedule": {"repository": "far", "schedule": "@daily"}}`, "no node knows", 0},
			{"skipped", w.c, `{"schedule": {"skipped": true}}`, "policies skip it", 0},
			{"admins", w.c, port, "forwarded again", 1},
			{"second", w.c, port, "already", 1},
		} {
			stream, err := tc.by.RestoreBackup(w.ctx)
			w.succeeds(stream, err)
			w.succeeds(nil, stream.Send(&vzpb.RestoreBackupRequest{Part: &vzpb.RestoreBackupRequest_Header_{Header: &vzpb.RestoreBackupRequest_Header{
				OpKey: w.opKey(), Name: tc.name, BelongingsJson: []byte(tc.had),
				SpecJson: spec(func(s *cluster.Spec) { s.Net = cluster.Network{Name: "back", Addresses: []string{"auto"}} })}}}))
			w.settle(2 * time.Second)
			if c, _ := w.state().FindContainer(tc.name); !strings.Contains(c.Task.Warning, tc.warns) || len(back().Forwards) != tc.forwards {
				w.t.Errorf("%s: %q, %+v", tc.name, c.Task.Warning, back().Forwards)
			}
		}
	})
}
