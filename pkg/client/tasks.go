package client

import (
	"context"
	"errors"
	"io"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/clienterr"
	"github.com/vzcluster/vzcluster/pkg/internal/plaintext"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func (c *Client) awaitTask(ctx context.Context, s ContainerStatus) (ContainerStatus, error) {
	return c.FinishTask(ctx, s, nil)
}

// FinishTask waits for a container's task, and for the start that follows a restore. It fails unless they succeed. progress may be nil.
func (c *Client) FinishTask(ctx context.Context, s ContainerStatus, progress func(*vzpb.Progress)) (ContainerStatus, error) {
	end, err := c.AwaitTask(ctx, s.Container, progress)
	if err != nil {
		return s, err
	}
	t, title := end.Task, plaintext.Title(&end)
	on := s.Node // a recovery that fails returns the container to its lost node
	if s.Task.Open {
		s = ContainerStatus{Container: end, Status: end.Status("")}
	}
	if t.Error != "" {
		return s, clienterr.Errorf(Conflict, "container %s: its %s failed on %s: %s", title, t.Title(), on, t.Error).Because(t.Diagnostic)
	}
	if (t.Kind == cluster.TaskRestoreSnapshot || t.Source.ID != "" || t.Lost.Node != "") && end.Want == cluster.WantRunning {
		done := "restored"
		if t.Rebuild != nil {
			done = "rebuilt"
		}
		if s, err = c.awaitRun(cluster.WantRunning)(ctx, s); errors.As(err, new(*Error)) {
			err = clienterr.Partly(err, "container "+title+" was "+done, "")
		}
	}
	if t.Warning != "" {
		t.Diagnostic.AddTo(&s.Warnings, &s.WarningDiagnostics, t.Warning)
	}
	return s, err
}

// Suspend saves a container's processes to disk and ends them. [Client.Start] resumes them.
func (c *Client) Suspend(ctx context.Context, name string) (*ContainerOperation, error) {
	return begin(ctx, c, vzpb.ClusterClient.SuspendContainer, &vzpb.TaskRequest{OpKey: Key(ctx), Name: name}, "suspension", c.awaitTask)
}

// CreateSnapshot saves a container's files, and with memory its processes too.
func (c *Client) CreateSnapshot(ctx context.Context, name, snapshot string, memory bool) (*ContainerOperation, error) {
	req := &vzpb.ContainerSnapshotRequest{OpKey: Key(ctx), Name: name, Snapshot: snapshot, Memory: memory}
	return begin(ctx, c, vzpb.ClusterClient.CreateContainerSnapshot, req, "snapshot", c.awaitTask)
}

// RestoreSnapshot takes a container back to a snapshot.
func (c *Client) RestoreSnapshot(ctx context.Context, name, snapshot string) (*ContainerOperation, error) {
	req := &vzpb.ContainerSnapshotRequest{OpKey: Key(ctx), Name: name, Snapshot: snapshot}
	return begin(ctx, c, vzpb.ClusterClient.RestoreContainerSnapshot, req, "restore", c.awaitTask)
}

// DeleteSnapshot removes a snapshot.
func (c *Client) DeleteSnapshot(ctx context.Context, name, snapshot string) error {
	_, err := Submit(ctx, c, vzpb.ClusterClient.DeleteContainerSnapshot, &vzpb.ContainerSnapshotRequest{OpKey: Key(ctx), Name: name, Snapshot: snapshot})
	return err
}

// DeleteVolume deletes a volume of a stopped container, with its files. [Client.Update] adds, changes and detaches volumes.
func (c *Client) DeleteVolume(ctx context.Context, name, volume string) (*ContainerOperation, error) {
	return begin(ctx, c, vzpb.ClusterClient.DeleteVolume, &vzpb.DeleteVolumeRequest{OpKey: Key(ctx), Name: name, Volume: volume}, "deletion of a volume", c.awaitTask)
}

// BackupOptions say where backups go, and which of them are kept.
type BackupOptions struct {
	Repository string
	Keep       cluster.Retention
	Exclude    []string // shell patterns of paths
}

func (c *Client) backupRequest(ctx context.Context, name string, o BackupOptions) (*vzpb.RepositoryRequest, error) {
	if len(o.Exclude) > 0 {
		if err := c.RequireFormat(ctx, cluster.Format5, "exclude"); err != nil {
			return nil, err
		}
	}
	k := o.Keep
	return &vzpb.RepositoryRequest{OpKey: Key(ctx), Name: name, Repository: o.Repository, Exclude: o.Exclude,
		Keep: &vzpb.Retention{Last: k.Last, Hourly: k.Hourly, Daily: k.Daily, Weekly: k.Weekly, Monthly: k.Monthly, Yearly: k.Yearly}}, nil
}

// Backup backs a container up to a restic repository.
func (c *Client) Backup(ctx context.Context, name string, o BackupOptions) (*ContainerOperation, error) {
	req, err := c.backupRequest(ctx, name, o)
	if err != nil {
		return nil, err
	}
	return begin(ctx, c, vzpb.ClusterClient.BackupToRepository, req, "backup", c.awaitTask)
}

// SetBackupSchedule has a container backed up at the times of a cron expression. An empty one removes the container's own schedule.
func (c *Client) SetBackupSchedule(ctx context.Context, name, schedule string, o BackupOptions) (ContainerStatus, error) {
	req, err := c.backupRequest(ctx, name, o)
	if err != nil {
		return ContainerStatus{}, err
	}
	req.Schedule = schedule
	return submitContainer(ctx, c, vzpb.ClusterClient.SetBackupSchedule, req)
}

// SetBackupPolicy is [Client.SetBackupSchedule] for the containers of a pool, or with an empty pool for all. New containers follow it too.
func (c *Client) SetBackupPolicy(ctx context.Context, pool, schedule string, o BackupOptions) error {
	r, err := c.backupRequest(ctx, "", o)
	if err != nil {
		return err
	}
	req := &vzpb.BackupPolicyRequest{OpKey: r.OpKey, Pool: pool, Remove: true}
	if schedule != "" {
		req = &vzpb.BackupPolicyRequest{OpKey: r.OpKey, Pool: pool, Schedule: schedule, Repository: r.Repository, Keep: r.Keep, Exclude: r.Exclude}
	}
	_, err = Submit(ctx, c, vzpb.ClusterClient.SetBackupPolicy, req)
	return err
}

// BackupPolicies lists the schedules of pools and of all containers.
func (c *Client) BackupPolicies(ctx context.Context) ([]cluster.BackupPolicy, error) {
	return QueryRecord[[]cluster.BackupPolicy](ctx, c, vzpb.ClusterClient.ListBackupPolicies, &vzpb.ListBackupPoliciesRequest{})
}

// chunk is the size of one message of an upload.
const chunk = 256 << 10

// RestoreArchive makes a stopped container of a backup archive. The header has its name and its whole spec; package backup reads the
// original's from the archive. After a failure nothing remains of it.
func (c *Client) RestoreArchive(ctx context.Context, h *vzpb.RestoreBackupRequest_Header, archive io.Reader) (s ContainerStatus, err error) {
	stub, err := c.stream(ctx)
	if err != nil {
		return s, err
	}
	call, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := stub.RestoreBackup(call)
	if err != nil {
		return s, clienterr.StreamError(ctx, err)
	}
	for next := (&vzpb.RestoreBackupRequest{Part: &vzpb.RestoreBackupRequest_Header_{Header: h}}); stream.Send(next) == nil; { // else CloseAndRecv says why
		buf := make([]byte, chunk)
		n, err := io.ReadAtLeast(archive, buf, 1)
		if err == io.EOF { // an error that wraps it is a failure of the source
			break
		}
		if err != nil {
			return s, clienterr.Errorf(Conflict, "nothing was restored: %v", err)
		}
		next = &vzpb.RestoreBackupRequest{Part: &vzpb.RestoreBackupRequest_Data{Data: buf[:n]}}
	}
	r, err := stream.CloseAndRecv()
	if err != nil {
		return s, clienterr.StreamError(ctx, err)
	}
	return ContainerOf(r)
}
