package client

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/clienterr"
	"github.com/vzcluster/vzcluster/pkg/internal/plaintext"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// MigrateOptions say where and how a container moves.
type MigrateOptions struct {
	To            string        // default: the cluster chooses
	Mode          string        // one of [cluster.Modes]; default: live if it runs
	Bandwidth     uint64        // bytes per second; default: no limit
	MaxDowntime   time.Duration // beyond it the migration is aborted; default: no limit
	CloseSessions bool          // warn and close open exec sessions, which otherwise block it
	With          []string      // containers that the caller moves too, so that an affinity group can leave its node
	Standby       *bool         // restore its processes ahead, as twins; default: as the source's agent is set

	// Progress, if not nil, is called while [Operation.Wait] waits. Its second argument is nil between the long parts.
	Progress func(cluster.Migration, *vzpb.Progress)
}

// Migrate moves a container to another node. Waiting fails with [Conflict] if the container stays where it was, and with [Partial] if it
// has moved but had to be restarted, or was healthy before and is not now.
func (c *Client) Migrate(ctx context.Context, name string, o MigrateOptions) (*Operation[cluster.Migration], error) {
	req := &vzpb.MigrateRequest{OpKey: Key(ctx), Name: name, To: o.To, Mode: o.Mode, Bwlimit: o.Bandwidth, MaxDowntimeNs: int64(o.MaxDowntime),
		CloseSessions: o.CloseSessions, With: o.With, Standby: o.Standby}
	m, err := SubmitRecord[cluster.Migration](ctx, c, vzpb.ClusterClient.Migrate, req)
	if err != nil {
		return nil, err
	}
	return &Operation[cluster.Migration]{Key: req.OpKey, Accepted: m, what: "migration " + m.ID, wait: func(ctx context.Context) (cluster.Migration, error) {
		end, err := c.AwaitMigration(ctx, m.ID, o.Progress)
		if err == nil {
			err = MigrationError(end)
		}
		return end, err
	}}, nil
}

// AwaitMigration returns a migration's record when it is closed. progress may be nil.
func (c *Client) AwaitMigration(ctx context.Context, id string, progress func(cluster.Migration, *vzpb.Progress)) (last cluster.Migration, err error) {
	err = watch(ctx, c, vzpb.ClusterClient.WatchMigration, &vzpb.WatchMigrationRequest{Id: id}, func(r *vzpb.MigrationResponse) (bool, error) {
		m, err := Record[cluster.Migration](r, nil)
		if err != nil {
			return false, err
		}
		if last = m; progress != nil {
			progress(m, r.GetProgress())
		}
		return m.Closed, nil
	})
	return last, err
}

// MigrationError says how a closed migration has failed; nil if the container has moved as it was to.
func MigrationError(m cluster.Migration) error {
	why := cmp.Or(m.Reason, "no reason was given")
	e := clienterr.Errorf(Conflict, "migration %s of %s to %s was aborted; %s: %s", m.ID, m.CTID, m.Target, afterAbort(m), why).Because(m.Diagnostic)
	e.Retryable = true
	switch {
	case m.Lost() && m.Stats.NotStarted:
		e = clienterr.Errorf(Partial, "container %s does not run: %s; correct that and 'start %[1]s', or move it back: 'migrate %[1]s --to %[3]s'", m.CTID, m.Stats.Lost, m.Source)
	case m.Health.State == cluster.HealthFailed:
		note, d := m.HealthNote()
		if m.Lost() {
			note += "; the move was not live: " + m.Stats.Lost
		}
		e = clienterr.Errorf(Partial, "container %s %s; look at it with 'enter %[1]s', or move it back: 'migrate %[1]s --to %[3]s'", m.CTID, note, m.Source).Because(d)
	case m.Lost():
		e = clienterr.Errorf(Partial, "migration %s of %s to %s is done, but not live: %s", m.ID, m.CTID, m.Target, m.Stats.Lost)
	case m.Phase == cluster.PhaseDone, m.Rehearsed():
		return nil
	case m.Rehearse:
		e.Message = fmt.Sprintf("rehearsal %s of %s to %s has failed; %s: %s", m.ID, m.CTID, m.Target, afterAbort(m), why)
	}
	return e
}

// afterAbort says what has become of the container of an aborted migration.
func afterAbort(m cluster.Migration) string {
	switch {
	case m.Stats.Lost != "":
		return m.Stats.Lost
	case m.Mode == cluster.ModeCold:
		return "the container stays on " + m.Source
	case m.From.Step == cluster.SourceCopied || m.From.Step == cluster.SourceShipped:
		return "the container may be frozen or down until " + m.Source + " reaches the masters again"
	case m.Stats.Frozen > 0 && !cluster.Live(m.Mode):
		return "the container was stopped and is started again on " + m.Source
	case m.Stats.Frozen > 0:
		return "after " + plaintext.Millis(m.Stats.Frozen) + " of downtime the container is still running on " + m.Source
	}
	return "the container is still running on " + m.Source
}
