package api

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/migration"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// GetMigrationLimits implements the Cluster service.
func (s *Server) GetMigrationLimits(ctx context.Context, _ *vzpb.GetMigrationLimitsRequest) (*vzpb.MigrationLimits, error) {
	return read(ctx, s, limitsResponse)
}

// SetMigrationLimits implements the Cluster service. Migrations in progress are not affected.
func (s *Server) SetMigrationLimits(ctx context.Context, r *vzpb.SetMigrationLimitsRequest) (*vzpb.MigrationLimits, error) {
	if n := max(r.Inbound, r.Outbound); n < 1 || n > cluster.MaxMigrationLimit {
		return nil, rpcerr.Invalid("limit", fmt.Sprint(n), fmt.Sprintf("out of range: 1 to %d migrations per node", cluster.MaxMigrationLimit), "for example --out 2")
	}
	return write(ctx, s, "SetMigrationLimits", r, limitsResponse, func(tx *store.Tx, now time.Time) (string, error) {
		if err := record.RequireFormat(tx.State(), cluster.Format4, "migration limits"); err != nil {
			return "", err
		}
		l := migration.Limits(tx.Settings())
		l.Inbound, l.Outbound = cmp.Or(int(r.Inbound), l.Inbound), cmp.Or(int(r.Outbound), l.Outbound)
		tx.Settings().Put(cluster.Setting{Name: cluster.SettingMigration, Migration: l, Changed: now})
		return cluster.SettingMigration, nil
	})
}

func limitsResponse(_ context.Context, st *store.State) (*vzpb.MigrationLimits, error) {
	l := migration.Limits(st.Settings())
	return &vzpb.MigrationLimits{Inbound: uint32(l.Inbound), Outbound: uint32(l.Outbound)}, nil
}
