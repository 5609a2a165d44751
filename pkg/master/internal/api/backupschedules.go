package api

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/schedule"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func exclusions(st *store.State, patterns []string) (*cluster.Exclusions, error) {
	e, err := cluster.ParseExclusions(patterns)
	if e != nil {
		err = record.RequireFormat(st, cluster.Format5, "--exclude")
	}
	return e, err
}

// scheduleRequest is what the schedule of a container and a policy have in common.
type scheduleRequest interface {
	GetRepository() string
	GetSchedule() string
	GetKeep() *vzpb.Retention
	GetExclude() []string
}

func requestedSchedule(st *store.State, r scheduleRequest, now time.Time) (b cluster.BackupSchedule, err error) {
	b = cluster.BackupSchedule{Repository: r.GetRepository(), Schedule: r.GetSchedule(), Keep: retention(r.GetKeep())}
	if b.Next, err = schedule.Next(b.Schedule, now); err != nil {
		return b, rpcerr.Invalid("schedule", b.Schedule, err.Error(), "for example '30 2 * * *', @daily or '@every 6h'")
	}
	b.Exclude, err = exclusions(st, r.GetExclude())
	return b, cmp.Or(cluster.ValidateRepository(b.Repository), err)
}

// SetBackupSchedule implements the Cluster service.
func (s *Server) SetBackupSchedule(ctx context.Context, r *vzpb.RepositoryRequest) (*vzpb.ContainerResponse, error) {
	return s.amend(ctx, "SetBackupSchedule", r, r.Name, func(tx *store.Tx, c *cluster.Container, now time.Time) error {
		unknown := c.ScheduleUnknown
		switch c.ScheduleUnknown = false; {
		case r.Skip && r.Schedule != "":
			return rpcerr.Invalid("schedule", r.Schedule, "a container that is skipped has none", "give one of the two")
		case r.Skip:
			c.Backups = cluster.BackupSchedule{Skipped: true, Set: schedule.SetAt(tx.State(), c.Backups.Set, now)}
			return record.RequireFormat(tx.State(), cluster.Format5, "skipping a container")
		case r.Schedule == "" && c.Backups.Policy != "" && !unknown:
			return rpcerr.Refuse("container %s: it has no schedule of its own, and follows that of %s; %s leaves it out",
				record.Label(*c), c.Backups.Policy, cluster.ContainerRef(c.CTID).Do("backup-schedule skip"))
		case r.Schedule == "":
			c.Backups = cluster.BackupSchedule{Set: schedule.SetAt(tx.State(), c.Backups.Set, now)}
			c.Backups, _ = schedule.Inherited(tx.BackupPolicies(), c, now)
			return nil
		}
		b, err := requestedSchedule(tx.State(), r, now)
		if b.Repository == c.Backups.Repository {
			b.LastSuccess, b.LastError = c.Backups.LastSuccess, c.Backups.LastError
		}
		b.Set = schedule.SetAt(tx.State(), c.Backups.Set, now)
		c.Backups = b
		return cmp.Or(err, record.RequireFormat(tx.State(), cluster.Format4, "scheduled backups"), record.Usable(*c))
	})
}

// SetBackupPolicy implements the Cluster service.
func (s *Server) SetBackupPolicy(ctx context.Context, r *vzpb.BackupPolicyRequest) (*vzpb.BackupPoliciesResponse, error) {
	return write(ctx, s, "SetBackupPolicy", r, backupPolicies, func(tx *store.Tx, now time.Time) (string, error) {
		id := cluster.BackupPolicy{Pool: r.Pool}.ID()
		if err := cmp.Or(cluster.ValidatePool(r.Pool), record.RequireFormat(tx.State(), cluster.Format5, "one schedule for many containers")); err != nil {
			return "", err
		}
		if r.Remove {
			if _, ok := tx.BackupPolicies().Get(id); !ok {
				return "", rpcerr.NotFound("there is no schedule for %s; %s shows them", id, diag.Do("backup-schedule list --policies"))
			}
			tx.BackupPolicies().Delete(id)
			return id, nil
		}
		b, err := requestedSchedule(tx.State(), r, now)
		former, _ := tx.BackupPolicies().Get(id)
		tx.BackupPolicies().Put(cluster.BackupPolicy{Pool: r.Pool, Repository: b.Repository, Schedule: b.Schedule, Keep: b.Keep, Exclude: b.Exclude,
			Set: schedule.SetAt(tx.State(), former.Set, now)})
		return id, err
	})
}

// ListBackupPolicies implements the Cluster service.
func (s *Server) ListBackupPolicies(ctx context.Context, _ *vzpb.ListBackupPoliciesRequest) (*vzpb.BackupPoliciesResponse, error) {
	return read(ctx, s, backupPolicies)
}

func backupPolicies(_ context.Context, st *store.State) (*vzpb.BackupPoliciesResponse, error) {
	return withJSON(&vzpb.BackupPoliciesResponse{}, slices.AppendSeq([]cluster.BackupPolicy{}, st.BackupPolicies().Values()))
}
