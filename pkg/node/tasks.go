package node

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"sync"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// TaskRunner is an optional interface of a [Runtime]: backups, snapshots and suspension.
type TaskRunner interface {
	// RunTask carries out c.Task. Called again after a restart of the agent, it returns the first outcome.
	RunTask(ctx context.Context, c cluster.Container, env TaskEnv) cluster.TaskResult
	// PruneSnapshots removes the archives that c's record no longer lists. It may overlap with other calls.
	PruneSnapshots(c cluster.Container) error
	// OpenSnapshotFile opens one of [cluster.Container.SnapshotFiles]. The size is -1 for an archive that is packed as it is read.
	OpenSnapshotFile(c cluster.Container, name string) (content io.ReadCloser, size int64, err error)
	// PutSnapshotFile stores one durably, for a container that is migrating here. The error is [fs.ErrExist] if it is here already.
	// The size may be -1.
	PutSnapshotFile(c cluster.Container, name string, content io.Reader, size int64) error
}

// TaskEnv is what a task needs of its agent.
type TaskEnv struct {
	// Progress says what the task is doing. total is 0 if it is not known.
	Progress func(what string, done, total uint64)
	// LockWait names the restic lock that the task waits for, in the place of its progress. Empty: it no longer waits.
	LockWait func(lock string, exclusive bool)
	// Quiesce keeps exec sessions out for the rest of the exclusive part. It fails if one is open.
	Quiesce func() error
	// Unlock ends the exclusive part: the task has a copy of the container, and other calls of the runtime may follow.
	Unlock func()
	// Stream waits for the master's call that takes or brings the archive.
	Stream func(context.Context) (io.ReadWriter, error)
}

// task is this agent's run of a container's open task.
type task struct {
	activity
	id      uint64
	cancel  context.CancelCauseFunc
	streams chan io.ReadWriter
	stopped <-chan struct{} // closed when it is cancelled, and after done
	done    chan struct{}   // closed when result is set

	// Guarded by the agent's mu.
	result   *cluster.TaskResult
	quiesced bool
}

var errTaskCancelled = diag.Mark(cluster.CodeCancelled, cluster.Ref{}, errors.New(cluster.TaskCancelled))

// settleTasks cancels the tasks that the masters no longer want, and forgets those whose result they have. Called with mu held.
func (a *Agent) settleTasks() {
	for ctid, w := range a.workers {
		t, want := w.task, a.wanted[ctid].c.Task
		if want.ID == 0 {
			w.pruned = [3]uint64{}
		}
		if t == nil {
			continue
		}
		current := want.Open && want.ID == t.id
		if !current || want.Cancel {
			t.cancel(errTaskCancelled)
		}
		if !current && t.result != nil {
			w.task = nil
		}
	}
}

// startTask begins the container's open task, unless it has begun. Called with mu held, when the container has no other work.
func (a *Agent) startTask(c cluster.Container) {
	if a.rt.tasks == nil || a.workers.of(c.CTID).task != nil || c.Task.To != "" || c.Spec.SharedStorage() != "" && !a.lease.valid() {
		return
	}
	if v := c.Task.Volume; v != nil && v.Storage != "" && !a.lease.valid() { // it may be the first that c has there
		return
	}
	if r := c.Task.Rebuild; r != nil && !c.Task.Cancel && a.templates[r.Digest] == nil {
		if f := a.fetching[r.Digest]; f == nil || f.noRoom == nil { // it is still to come
			return
		}
	}
	j := a.claim(c.CTID, job{epoch: c.Epoch})
	if c.Task.Cancel {
		j.cancel(errTaskCancelled)
	}
	t := &task{id: c.Task.ID, cancel: j.cancel, stopped: j.ctx.Done(), streams: make(chan io.ReadWriter), done: make(chan struct{})}
	a.workers.edit(c.CTID).task = t
	a.spawn(j, func() { a.runTask(c, t, j) })
}

func (a *Agent) runTask(c cluster.Container, t *task, j *job) {
	if !onlyReads(c.Task) {
		a.pauseSender(c.CTID)
		a.pauseSender(c.Task.From)
	}
	release := sync.OnceFunc(func() {
		a.mu.Lock()
		j.ended, t.quiesced = true, false
		a.mu.Unlock()
		a.refresh(a.ctx) // no report has the result together with the container's state before it
		a.release(c.CTID)
	})
	env := t.env(a.wake)
	env.Quiesce, env.Unlock, env.Stream = func() error { return a.quiesce(c.CTID, &t.quiesced, "") }, release, t.awaitStream
	result := a.rt.tasks.RunTask(failpoint.About(j.ctx, c.CTID), c, env)
	release()
	log := a.log.With("ctid", c.CTID, "task", c.Task.Kind, "id", t.id)
	if result.Error != "" {
		log.Error("task failed", "err", result.Error)
	} else {
		log.Info("task done", "pause", result.Pause, "bytes", result.Bytes, "warning", result.Warning)
	}
	a.mu.Lock()
	t.result = &result
	close(t.done)
	a.mu.Unlock()
	a.wake()
	a.reconcile()
}

// taskReports is called with mu held.
func (a *Agent) taskReports() (out []*vzpb.TaskReport, err error) {
	for ctid, w := range a.workers {
		t := w.task
		if t == nil {
			continue
		}
		r := &vzpb.TaskReport{Ctid: ctid, Task: t.id}
		if r.Progress, r.LockWait = t.now(); t.result != nil {
			if r.ResultJson, err = json.Marshal(t.result); err != nil {
				return nil, err
			}
		}
		out = append(out, r)
	}
	return out, nil
}

// startPrune removes a container's deleted snapshots and the remains of failed ones, once after each change of its list. Called with mu held, after a task.
func (a *Agent) startPrune(c cluster.Container) {
	if a.rt.tasks == nil || c.Spec.SharedStorage() != "" && !a.lease.valid() {
		return
	}
	if live, have := a.liveCopy(c.CTID); !have || live.Epoch != c.Epoch {
		return
	}
	list := [3]uint64{c.Task.ID, c.Suspended.ID, uint64(len(c.Snapshots))}
	if a.workers.of(c.CTID).pruned == list {
		return
	}
	a.workers.edit(c.CTID).pruned = list
	a.tasks.Go(func() error {
		if err := a.rt.tasks.PruneSnapshots(c); err != nil {
			a.log.Warn("files of deleted snapshots stay until the agent's next start", "ctid", c.CTID, "err", err)
		}
		return nil
	})
}
