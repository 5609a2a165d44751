package notify

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// lookPeriod is how often the causes that only time brings about are looked for.
const lookPeriod = 5 * time.Second

// cause is a notification that the present state gives.
type cause struct {
	cluster.Notification
	lasting bool // a condition without a time of its own: it is told once, until it has ended
	quiet   bool // it is not known whether the condition holds
}

func event(topic cluster.Topic, object string, at time.Time, detail, format string, args ...any) cause {
	return cause{Notification: cluster.Notification{Topic: topic, Object: object, Time: at, Title: fmt.Sprintf(format, args...), Detail: detail}}
}

func causes(st *store.State, seen session.Snapshot, now time.Time, l session.Leases) []cause {
	return slices.Concat(offlineNodes(st, now), crashes(st, now), downContainers(st, now), failedBackups(st), failovers(st), staleReplicas(st, seen, now, l), endedJobs(st), unhealthyGuests(st))
}

func failedBackups(st *store.State) (all []cause) {
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return !c.BackupFailure.At.IsZero() }) {
		f := c.BackupFailure
		all = append(all, event(cluster.TopicBackupFailed, "container/"+c.CTID, f.At, f.Error, "Backup of %s to %s failed", record.Label(c), f.Repository))
	}
	return all
}

func failovers(st *store.State) (all []cause) {
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return !c.Failover.At.IsZero() }) {
		f := c.Failover
		all = append(all, event(cluster.TopicFailover, "container/"+c.CTID, f.At, "It goes on with "+cmp.Or(f.Data, "its files on shared storage"),
			"Failover of %s from %s to %s", record.Label(c), f.From, c.Node))
	}
	return all
}

// staleReplicas takes a replica whose node is offline for stale, since a new leader cannot learn its age.
func staleReplicas(st *store.State, seen session.Snapshot, now time.Time, l session.Leases) (all []cause) {
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return c.Spec.Replica != "" }) {
		s := seen.ReplicaStatus(st, c, now, l)
		if !s.Stale && s.Age > 0 {
			continue
		}
		detail := s.Problem
		if s.Age > 0 {
			detail = fmt.Sprintf("It is %v old. %s", s.Age.Round(time.Second), detail)
		}
		n, _ := st.Nodes().Get(s.Node)
		one := event(cluster.TopicReplicaStale, "container/"+c.CTID, now, detail, "Replica of %s on %s is stale", record.Label(c), s.Node)
		one.lasting, one.quiet = true, !s.Stale && n.State != cluster.NodeOffline
		all = append(all, one)
	}
	return all
}

// endedJobs leaves out plans that were never applied, and the steps of a rolling job.
func endedJobs(st *store.State) (all []cause) {
	for m := range st.Maintenance().Where(func(m *cluster.Maintenance) bool { return !m.State.Open() && !m.Started.IsZero() && m.Rolling == "" }) {
		detail := tally(m) + ". " + cmp.Or(m.Reason, m.Options.Reason)
		all = append(all, event(cluster.TopicMaintenanceEnded, "maintenance/"+m.ID, m.Changed, detail, "Job maintenance/%s (%s): %s", m.ID, m.Summary(), m.State))
	}
	for r := range st.Rollings().Where(func(r *cluster.Rolling) bool { return !r.State.Open() }) {
		all = append(all, event(cluster.TopicMaintenanceEnded, "rolling/"+r.ID, r.Changed, r.Reason, "Job rolling/%s: %s", r.ID, r.State))
	}
	return all
}

// tally counts what a job has achieved.
func tally(m cluster.Maintenance) string {
	total, fellBack := len(m.Moves)-m.Count(cluster.MoveGone), m.Count(cluster.MoveFellBack)
	if m.Kind == cluster.Rehearsal {
		return fmt.Sprintf("%d of %d moves rehearsed, nothing was moved", m.Count(cluster.MoveRehearsed), total)
	}
	text := fmt.Sprintf("%d of %d moves done", m.Count(cluster.MoveDone)+fellBack, total)
	if fellBack > 0 {
		text += fmt.Sprintf(", %d of them by a restart or a stop", fellBack)
	}
	return text
}
