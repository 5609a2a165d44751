package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/migration"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Migrate implements the Cluster service: it checks everything that can be checked beforehand and makes the record. The rest is the
// migrations loop's.
func (s *Server) Migrate(ctx context.Context, r *vzpb.MigrateRequest) (*vzpb.MigrationResponse, error) {
	return s.migrate(ctx, "Migrate", r, false)
}

// RehearseMigration implements the Cluster service. It is a method of its own so that an older master cannot take it for a move.
func (s *Server) RehearseMigration(ctx context.Context, r *vzpb.MigrateRequest) (*vzpb.MigrationResponse, error) {
	return s.migrate(ctx, "RehearseMigration", r, true)
}

func (s *Server) migrate(ctx context.Context, method string, r *vzpb.MigrateRequest, rehearse bool) (*vzpb.MigrationResponse, error) {
	mode := cmp.Or(r.Mode, cluster.ModeAuto)
	if !slices.Contains(cluster.Modes, mode) {
		return nil, rpcerr.Invalid("mode", r.Mode, "not a mode of migration", "use one of "+strings.Join(cluster.Modes, ", "))
	}
	if !cluster.Live(mode) && r.MaxDowntimeNs > 0 {
		return nil, rpcerr.Invalid("max_downtime", time.Duration(r.MaxDowntimeNs).String(), "the downtime of a restart cannot be estimated", "leave it out, or move the container live")
	}
	if !cluster.Live(mode) && r.Audit {
		return nil, rpcerr.Invalid("audit", "yes", "no processes move in the mode "+mode, "leave it out, or move the container live")
	}
	if r.GetStandby() && mode != cluster.ModeAuto && mode != cluster.ModePreCopy {
		return nil, rpcerr.Invalid("standby", "yes", "only a pre-copy has twins, and the mode is "+mode, "leave one of them out")
	}
	if r.MaxDowntimeNs < 0 {
		return nil, rpcerr.Invalid("max_downtime", time.Duration(r.MaxDowntimeNs).String(), "negative", "give a time such as 200ms, or none")
	}
	if len(r.With) > migration.MaxQueued {
		return nil, rpcerr.Invalid("with", strconv.Itoa(len(r.With)), fmt.Sprintf("more than %d containers", migration.MaxQueued), "name fewer")
	}
	if len(r.Assume) > migration.MaxQueued || len(r.Assume) > 0 && !r.DryRun {
		return nil, rpcerr.Invalid("assume", strconv.Itoa(len(r.Assume)), fmt.Sprintf("only a dry run takes that, for at most %d containers", migration.MaxQueued), "leave it out")
	}
	var planned cluster.Migration
	var lost []string
	st, id, _, err := s.reserve(ctx, method, r, func(t *Term, tx *placement.Txn, now time.Time) (string, error) {
		c, ok := tx.FindContainer(r.Name)
		if !ok {
			return "", rpcerr.UnknownContainer(r.Name)
		}
		if err := hostRoot(ctx, record.Label(c), c.Spec.Privileged && r.Storage != ""); err != nil { // that changes its layout and quota too
			return "", err
		}
		c, err := migration.Assume(tx, c, r.Assume, r.AssumeQueued)
		if err != nil {
			return "", err
		}
		m, err := t.Queue.EnqueueWith(tx, c, r.With, r.Assume, migration.Request{Target: r.To, Mode: mode, BWLimit: r.Bwlimit, MaxDowntime: time.Duration(r.MaxDowntimeNs), Throttle: throttles(ctx, tx.State(), r),
			CloseSessions: r.CloseSessions, Storage: storageOf(r), Audit: r.Audit, Rehearse: rehearse, Twins: r.Standby}, now)
		if err == nil && !rehearse {
			lost, err = tx.GuardMove(m, r.ToStart)
		}
		if err != nil {
			return "", err
		}
		if r.DryRun {
			planned = m
			planned.ID, planned.NoWayBack = "", record.NoWayBack(tx.State(), m.Mode, m.Source, m.Target)
			return "", record.ErrDryRun
		}
		if !rehearse {
			supersede(ctx, tx.Tx, cluster.BatchMigrate, c.CTID, now)
		}
		return m.ID, nil
	})
	if r.DryRun && errors.Is(err, record.ErrDryRun) {
		p := preflight{Server: s, relieved: map[string]bool{}}
		for ctid := range r.Assume {
			c, _ := s.store.View().Containers().Get(ctid)
			p.relieved[c.Node] = true
		}
		if err := p.refuseBlocked(ctx, &planned); err != nil {
			return nil, err
		}
		if err := p.refuseArrival(ctx, planned); err != nil {
			return nil, err
		}
		if worst := planned.Predicted.Worst(planned.Predicted.Frozen); cluster.Live(planned.Mode) && planned.MaxDowntime > 0 && worst > planned.MaxDowntime {
			p.warn("the estimated downtime, up to %v, exceeds --max-downtime, so the migration may be aborted; --rehearse tries it", worst.Round(time.Millisecond))
		}
		return withJSON(&vzpb.MigrationResponse{Warnings: append(p.warnings, lost...)}, planned)
	}
	if err != nil {
		return nil, err
	}
	m, ok := st.Migrations().Get(id)
	if !ok {
		return nil, rpcerr.NotFound("migration %s: it ended long ago, and its record was deleted", id)
	}
	return withJSON(&vzpb.MigrationResponse{Warnings: lost}, m)
}

// storageOf returns [cluster.Migration.Storage] for a request.
func storageOf(r *vzpb.MigrateRequest) *string {
	switch r.Storage {
	case "":
		return nil
	case cluster.StorageLocal:
		return new("")
	}
	return &r.Storage
}

func migrationResponse(m cluster.Migration, seen session.Snapshot) (*vzpb.MigrationResponse, error) {
	return withJSON(&vzpb.MigrationResponse{Progress: progressOf(m, seen)}, m)
}

// progressOf is what the agents report of an open migration; nil: nothing.
func progressOf(m cluster.Migration, seen session.Snapshot) *vzpb.Progress {
	if m.Closed {
		return nil
	}
	for _, end := range []struct{ node, role string }{{m.Source, session.RoleSource}, {m.Target, session.RoleTarget}} {
		if sr, ok := session.SideOf(seen.Nodes[end.node], m.ID, end.role); ok && sr.Progress != nil {
			return sr.Progress
		}
	}
	return nil
}

// ListMigrations implements the Cluster service.
func (s *Server) ListMigrations(ctx context.Context, r *vzpb.ListMigrationsRequest) (*vzpb.ListMigrationsResponse, error) {
	st, seen, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	ctid := r.Name
	if c, ok := st.FindContainer(r.Name); ok {
		ctid = c.CTID
	} else if _, known := st.Gone().Get(r.Name); r.Name != "" && !known {
		return nil, rpcerr.UnknownContainer(r.Name)
	}
	out := &vzpb.ListMigrationsResponse{}
	page := newPager(r.Page)
	keys := map[string]string{} // a migration's ID by its place in the list
	for range st.Migrations().Where(func(m *cluster.Migration) bool {
		if (ctid == "" || m.CTID == ctid) && (r.All || !m.Closed) {
			keys[migrationKey(m.ID, r.NewestFirst)] = m.ID
		}
		return false // keeps none, so none is copied
	}) {
	}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if !page.take(key) {
			continue
		}
		m, _ := st.Migrations().Get(keys[key])
		one, err := migrationResponse(m, seen)
		if err != nil {
			return nil, err
		}
		out.Migrations = append(out.Migrations, one)
		page.weigh(one)
	}
	out.NextPageToken = page.next
	return out, nil
}

// migrationKey sorts as a migration is listed.
func migrationKey(id string, newestFirst bool) string {
	if !newestFirst {
		return id
	}
	number, _ := strconv.ParseUint(id, 10, 64)
	return fmt.Sprintf("%016x", ^number)
}

// progressPeriod is how often live progress is sent between two changes of the record.
const progressPeriod = 250 * time.Millisecond

// WatchMigration implements the Cluster service.
func (s *Server) WatchMigration(r *vzpb.WatchMigrationRequest, stream grpc.ServerStreamingServer[vzpb.MigrationResponse]) error {
	return s.watch(stream.Context(), progressPeriod, func(st *store.State, seen session.Snapshot, sent *string) (done bool, err error) {
		m, ok := st.Migrations().Get(r.Id)
		if !ok {
			return true, rpcerr.NotFound("migration %q: unknown", cluster.Ref{Kind: "migration", Name: r.Id})
		}
		out, err := migrationResponse(m, seen)
		if err != nil {
			return true, err
		}
		if now := string(out.Json) + out.Progress.String(); now != *sent {
			*sent = now
			err = within(stream, out)
		}
		return m.Closed, err
	})
}

// WatchContainer implements the Cluster service. It ends with NOT_FOUND when the container is gone.
func (s *Server) WatchContainer(r *vzpb.WatchContainerRequest, stream grpc.ServerStreamingServer[vzpb.ContainerResponse]) error {
	ctid := ""
	return s.watch(stream.Context(), 0, func(st *store.State, seen session.Snapshot, sent *string) (done bool, err error) {
		if ctid == "" {
			c, ok := st.FindContainer(r.Name)
			if !ok {
				return true, rpcerr.UnknownContainer(r.Name)
			}
			ctid = c.CTID // a name may be given to another container later
		}
		c, ok := st.Containers().Get(ctid)
		if !ok {
			return true, rpcerr.UnknownContainer(r.Name)
		}
		out, err := s.present(st, seen).container(c)
		if err != nil {
			return true, err
		}
		if now := string(out.Json) + out.NodeState; now != *sent {
			*sent = now
			err = within(stream, out)
		}
		return false, err
	})
}
