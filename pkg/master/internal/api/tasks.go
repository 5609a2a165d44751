package api

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// openTask opens the task that plan returns for a container.
func (s *Server) openTask(ctx context.Context, method string, r keyed, name string, plan func(*store.Tx, cluster.Container) (cluster.Task, error)) (*vzpb.ContainerResponse, error) {
	return s.amend(ctx, method, r, name, func(tx *store.Tx, c *cluster.Container, now time.Time) error {
		t, err := plan(tx, *c)
		if err := cmp.Or(record.Unlocked(tx, *c), record.Usable(*c), err); err != nil {
			return err
		}
		c.Changed = now
		return record.OpenTask(tx, c, t, now)
	})
}

// hasMemory refuses to save the processes of a container that has none, or none that can be restored.
func hasMemory(c cluster.Container) error {
	switch {
	case c.IsSuspended():
		return rpcerr.Refuse("container %s: it is suspended already", record.Label(c))
	case c.State != cluster.ContainerRunning:
		return rpcerr.Refuse("container %s: it is %s, so it has no memory to save", record.Label(c), c.State)
	case c.Spec.FullSandbox:
		return rpcerr.Refuse("container %s: it has --sandbox full, so its memory cannot be saved", record.Label(c))
	}
	return nil
}

// SuspendContainer implements the Cluster service.
func (s *Server) SuspendContainer(ctx context.Context, r *vzpb.TaskRequest) (*vzpb.ContainerResponse, error) {
	return s.openTask(ctx, "SuspendContainer", r, r.Name, func(tx *store.Tx, c cluster.Container) (cluster.Task, error) {
		supersede(ctx, tx, cluster.BatchStop, c.CTID, time.Now().UTC())
		return cluster.Task{Kind: cluster.TaskSuspend, Memory: true}, hasMemory(c)
	})
}

// CreateContainerSnapshot implements the Cluster service.
func (s *Server) CreateContainerSnapshot(ctx context.Context, r *vzpb.ContainerSnapshotRequest) (*vzpb.ContainerResponse, error) {
	if err := cluster.ValidateSnapshot(r.Snapshot, r.Description); err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	return s.openTask(ctx, "CreateContainerSnapshot", r, r.Name, func(tx *store.Tx, c cluster.Container) (t cluster.Task, err error) {
		switch _, exists := c.FindSnapshot(r.Snapshot); {
		case exists:
			err = rpcerr.Refuse("container %s: it has a snapshot %s already; choose another name, or delete that one", record.Label(c), r.Snapshot)
		case len(c.Snapshots) >= cluster.MaxSnapshots:
			err = rpcerr.Refuse("container %s: it has %d snapshots, which is the limit; delete one", record.Label(c), len(c.Snapshots))
		case r.Memory:
			err = hasMemory(c)
		}
		local := tx.State().FormatInForce() >= cluster.Format5 // an earlier agent finds only archives
		return cluster.Task{Kind: cluster.TaskSnapshot, Snapshot: r.Snapshot, Description: r.Description, Memory: r.Memory, Local: local}, err
	})
}

func findSnapshot(c cluster.Container, name string) (cluster.Snapshot, error) {
	snap, ok := c.FindSnapshot(name)
	if !ok {
		return snap, rpcerr.NotFound("container %s: it has no snapshot %.80q; %s shows them", record.Label(c),
			cluster.Ref{Kind: "snapshot", Name: name}, cluster.ContainerRef(c.CTID).Do("snapshot list"))
	}
	return snap, nil
}

// RestoreContainerSnapshot implements the Cluster service.
func (s *Server) RestoreContainerSnapshot(ctx context.Context, r *vzpb.ContainerSnapshotRequest) (*vzpb.ContainerResponse, error) {
	return s.openTask(ctx, "RestoreContainerSnapshot", r, r.Name, func(tx *store.Tx, c cluster.Container) (cluster.Task, error) {
		snap, err := findSnapshot(c, r.Snapshot)
		err = cmp.Or(err, record.Unprotected(c, "restore a snapshot"))
		t := cluster.Task{Kind: cluster.TaskRestoreSnapshot, Snapshot: snap.Name, Memory: snap.Memory && !r.NoMemory}
		if t.Undo = r.Undo && snap.RootOnly; r.Undo {
			err = cmp.Or(err, record.Awake(c))
		}
		if n, _ := tx.Nodes().Get(c.Node); t.Memory && n.Maintenance.State == cluster.NodeDrained {
			err = diag.Mark(cluster.CodeNodeDrained, cluster.NodeRef(n.Name),
				rpcerr.Refuse("container %s: its node %s is drained and may be powered off; 'restore %[2]s' first", record.Label(c), n.Name))
		}
		return t, err
	})
}

// DeleteContainerSnapshot implements the Cluster service. The node removes the files when it sees the record.
func (s *Server) DeleteContainerSnapshot(ctx context.Context, r *vzpb.ContainerSnapshotRequest) (*vzpb.ContainerResponse, error) {
	return s.change(ctx, "DeleteContainerSnapshot", r, r.Name, false, func(_ *store.Tx, c *cluster.Container) error {
		snap, err := findSnapshot(*c, r.Snapshot)
		if err == nil && c.SwapInDoubt() && snap.Name == c.Task.Snapshot {
			err = rpcerr.RefuseForNow("container %s: its node %s may have restored that snapshot before it went offline; wait for the node, or for a failover", record.Label(*c), c.Node)
		}
		c.Snapshots = slices.DeleteFunc(slices.Clone(c.Snapshots), func(o cluster.Snapshot) bool { return o.ID == snap.ID })
		return err
	})
}

func retention(k *vzpb.Retention) cluster.Retention {
	return cluster.Retention{Last: k.GetLast(), Hourly: k.GetHourly(), Daily: k.GetDaily(), Weekly: k.GetWeekly(), Monthly: k.GetMonthly(), Yearly: k.GetYearly()}
}

// BackupToRepository implements the Cluster service.
func (s *Server) BackupToRepository(ctx context.Context, r *vzpb.RepositoryRequest) (*vzpb.ContainerResponse, error) {
	if err := cluster.ValidateRepository(r.Repository); err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	var warnings []string
	out, err := s.openTask(ctx, "BackupToRepository", r, r.Name, func(tx *store.Tx, c cluster.Container) (t cluster.Task, err error) {
		t = cluster.Task{Kind: cluster.TaskBackup, Repository: r.Repository}
		t.Keep, warnings = keepByHand(c, r)
		t.Exclude, err = exclusions(tx.State(), r.Exclude)
		return t, err
	})
	return warn(out, cluster.CodeBackupSpared, warnings...), err
}

// keepByHand widens the retention of a backup by hand, so that it removes nothing that c's schedule is to keep.
func keepByHand(c cluster.Container, r *vzpb.RepositoryRequest) (_ cluster.Retention, warnings []string) {
	asked := retention(r.Keep)
	if asked == (cluster.Retention{}) {
		return asked, nil
	}
	if c.ScheduleUnknown {
		return cluster.Retention{}, []string{"all its backups stay, since it was adopted without its schedule; 'backup-schedule set' or 'backup-schedule delete' ends that"}
	}
	also := c.Backups.Keep
	both := cluster.Retention{Last: max(asked.Last, also.Last), Hourly: max(asked.Hourly, also.Hourly), Daily: max(asked.Daily, also.Daily),
		Weekly: max(asked.Weekly, also.Weekly), Monthly: max(asked.Monthly, also.Monthly), Yearly: max(asked.Yearly, also.Yearly)}
	if c.Backups.Repository != r.Repository || both == asked {
		return asked, nil
	}
	return both, []string{"the backups that its schedule keeps stay too (" + strings.Join(also.Flags(), " ") + "); to keep fewer, change the schedule"}
}

// amend changes a container's record, whether or not it is locked.
func (s *Server) amend(ctx context.Context, method string, r keyed, name string, fn func(*store.Tx, *cluster.Container, time.Time) error) (*vzpb.ContainerResponse, error) {
	st, ctid, _, err := s.mutate(ctx, method, r, func(tx *store.Tx, now time.Time) (string, error) {
		c, ok := tx.FindContainer(name)
		if !ok {
			return "", rpcerr.UnknownContainer(name)
		}
		if err := mayOrder(ctx, method, c); err != nil {
			return "", err
		}
		if err := fn(tx, &c, now); err != nil {
			return "", err
		}
		tx.Containers().Put(c)
		return c.CTID, nil
	})
	if err != nil {
		return nil, err
	}
	return s.containerNow(st, ctid)
}

// CancelTask implements the Cluster service.
func (s *Server) CancelTask(ctx context.Context, r *vzpb.TaskRequest) (*vzpb.ContainerResponse, error) {
	return s.amend(ctx, "CancelTask", r, r.Name, func(tx *store.Tx, c *cluster.Container, _ time.Time) error {
		if !c.Task.Open {
			return rpcerr.Refuse("container %s: no backup, snapshot or suspension of it is under way", record.Label(*c))
		}
		record.CancelTask(tx.State(), c, callerOf(ctx).Name)
		return nil
	})
}

// WatchTask implements the Cluster service.
func (s *Server) WatchTask(r *vzpb.WatchTaskRequest, stream grpc.ServerStreamingServer[vzpb.TaskStatus]) error {
	return s.watch(stream.Context(), progressPeriod, func(st *store.State, seen session.Snapshot, sent *string) (done bool, err error) {
		c, ok := st.FindContainer(r.Name)
		switch gone, _ := st.Gone().Get(r.Name); {
		case !ok && gone.Failure != "":
			return true, restoreFailed(gone)
		case !ok:
			return true, rpcerr.UnknownContainer(r.Name)
		case c.LastRestore != nil && c.LastRestore.ID == r.Task:
			c.Task = *c.LastRestore
		case c.Task.ID != r.Task:
			return true, rpcerr.NotFound("container %s: task %d is not its latest, and only that one's result is kept", record.Label(c), r.Task)
		}
		out := &vzpb.TaskStatus{Progress: seen.Nodes[c.Node].TaskOf(c).Progress}
		if !c.Task.Open {
			if out, err = taskResult(c); err != nil {
				return true, err
			}
		}
		if now := "." + out.String(); now != *sent {
			*sent = now
			err = within(stream, out)
		}
		return !c.Task.Open, err
	})
}

func taskResult(all ...cluster.Container) (*vzpb.TaskStatus, error) {
	encoded, err := answerEach(slices.Values(all), func(c cluster.Container) ([]byte, error) { return record.Encode(c) })
	return &vzpb.TaskStatus{ContainersJson: encoded}, err
}
