package container

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/opencontainers/runc/libcontainer"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/node"
)

var _ node.TaskRunner = (*Runtime)(nil)

// taskRun is one run of a container's task.
type taskRun struct {
	*Runtime
	node.TaskEnv
	c      cluster.Container
	dir    string // scratch space on the node's disk
	result cluster.TaskResult
}

// taskJournal is what a restarted agent needs to know of a container's latest task.
type taskJournal struct {
	ID     uint64             `json:"id"`
	Done   bool               `json:"done,omitempty"`
	Result cluster.TaskResult `json:"result"`
	// Swap: a snapshot's files are complete beside the root, and have to take its place whatever happens.
	Swap *cluster.Container `json:"swap,omitempty"`
}

func (r *Runtime) scratchBase() string { return filepath.Join(r.privateDir(), ".tasks") }
func (r *Runtime) journalBase() string { return filepath.Join(r.cfg.DataDir, "lib", "tasks") }
func (r *Runtime) journalPath(ctid string) string {
	return filepath.Join(r.journalBase(), ctid+".json")
}

func (r *Runtime) scratchDir(ctid string, id uint64) string {
	return filepath.Join(r.scratchBase(), fmt.Sprintf("%s.%d", ctid, id))
}

// taskAttempt lets a task use the steps of a migration.
func taskAttempt(c cluster.Container, id uint64) migrate.Attempt {
	return migrate.Attempt{ID: fmt.Sprintf("task-%s-%d", c.CTID, id), Epoch: c.Epoch, Container: c}
}

func writeJSON(file string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return writeDurably(file, b, 0o600)
}

func readJSON(file string, v any) error {
	b, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, v)
}

// RunTask implements [node.TaskRunner].
func (r *Runtime) RunTask(ctx context.Context, c cluster.Container, env node.TaskEnv) cluster.TaskResult {
	t := &taskRun{Runtime: r, TaskEnv: env, c: c, dir: r.scratchDir(c.CTID, c.Task.ID)}
	if c.Task.Kind == cluster.TaskImport { // it needs no journal: the container is either complete or absent
		return t.outcome(ctx, t.importArchive(ctx))
	}
	if _, err := r.heldFor(c); err != nil {
		return t.outcome(ctx, err)
	}
	var j taskJournal
	if readJSON(r.journalPath(c.CTID), &j) == nil && j.ID == c.Task.ID {
		return t.afterRestart(j)
	}
	// Without these two entries, as on a full disk, a restarted agent runs the task again, which is safe.
	_ = writeJSON(r.journalPath(c.CTID), taskJournal{ID: c.Task.ID})
	err := t.run(ctx)
	result := t.outcome(ctx, err)
	if !errors.Is(err, errSwapPending) {
		_ = writeJSON(r.journalPath(c.CTID), taskJournal{ID: c.Task.ID, Done: true, Result: result})
	}
	return result
}

func (t *taskRun) run(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	defer func() { t.removeScratch(t.dir) }()
	switch t.c.Task.Kind {
	case cluster.TaskBackup:
		return t.backUp(ctx)
	case cluster.TaskSnapshot:
		return t.snapshot(ctx)
	case cluster.TaskRestoreSnapshot:
		return t.restoreSnapshot(ctx)
	case cluster.TaskSuspend:
		return t.suspend(ctx)
	}
	return fmt.Errorf("this node does not know the task %q: upgrade its agent", t.c.Task.Kind)
}

// removeScratch removes a task's directory with the roots in it.
func (r *Runtime) removeScratch(dir string) {
	if dir == "" {
		return
	}
	err := r.roots.Remove(oldRoot(dir))
	if err == nil {
		err = r.removeStage(dir)
	}
	if err != nil {
		r.log.Warn("scratch files stay until the agent's next start", "dir", dir, "err", err)
	}
}

// outcome puts an error into words for the operator.
func (t *taskRun) outcome(ctx context.Context, err error) cluster.TaskResult {
	switch {
	case err == nil:
		return t.result
	case errors.Is(context.Cause(ctx), context.Canceled):
		err = errors.New("the agent was stopped")
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		err = fmt.Errorf("the disk is full; free some space and try again (%w)", err)
	}
	return cluster.TaskResult{Error: err.Error(), Pause: t.result.Pause}
}

// afterRestart returns the outcome of a task that a former agent has begun. [Runtime.recoverTasks] has finished or undone it.
func (t *taskRun) afterRestart(j taskJournal) cluster.TaskResult {
	if j.Done || t.c.Task.Kind == cluster.TaskSuspend && t.hasSnapshotFile(t.c, cluster.MemoryFile(j.ID)) {
		return j.Result
	}
	if j.Swap != nil {
		return cluster.TaskResult{Error: errSwapPending.Error()}
	}
	_, st, _, err := t.running(t.c.CTID)
	if t.c.Task.Kind != cluster.TaskSuspend || err != nil {
		return cluster.TaskResult{Error: "the agent or its host was restarted meanwhile; try again"}
	}
	if st == libcontainer.Stopped { // nothing starts it while a suspension is open
		return cluster.TaskResult{Error: "its processes ended before their memory was saved, as when the host loses its power; with --onboot it boots anew"}
	}
	return cluster.TaskResult{Error: "the agent was restarted meanwhile; the container runs on, try again"}
}

// recoverTasks runs before the sweep, which would take a root that is being swapped, or resumed processes, for remains.
// One container's trouble does not keep the agent from starting.
func (r *Runtime) recoverTasks(ctx context.Context) error {
	for _, dir := range []string{r.scratchBase(), r.journalBase(), r.snapshotBase(), r.pauseBase()} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	pauses, _ := filepath.Glob(filepath.Join(r.pauseBase(), "*.json")) // the pattern is valid
	for _, file := range pauses {
		var p pause
		err := readJSON(file, &p)
		if err == nil {
			err = r.recoverPause(ctx, p)
		}
		if err = errors.Join(err, removeIfThere(file)); err != nil {
			r.log.Error("recover from an interrupted task", "file", file, "err", err)
		}
	}
	journals, _ := filepath.Glob(r.journalPath("*"))
	for _, file := range journals {
		var j taskJournal
		if readJSON(file, &j) != nil || j.Swap == nil {
			continue
		}
		if err := r.swapRoot(ctx, *j.Swap, j.Result); err != nil {
			return fmt.Errorf("finish restoring a snapshot of %s: %w", j.Swap.CTID, err) // its only files may be in the scratch space
		}
	}
	return sweepRoots(r.scratchBase(), func(dir string) error { r.removeScratch(dir); return nil }, func(string) bool { return false })
}

// sweepSnapshots removes the snapshots of containers that are neither here nor on their way.
func (r *Runtime) sweepSnapshots(busy map[string]bool) error {
	return removeEntries(r.snapshotBase(), func(ctid string) bool {
		_, err := os.Lstat(r.rootDir(ctid))
		return busy[ctid] || !errors.Is(err, fs.ErrNotExist)
	})
}

// forgetTasks removes what a container that has left this host had of tasks.
func (r *Runtime) forgetTasks(ctid string) error {
	return errors.Join(removeIfThere(r.journalPath(ctid)), os.RemoveAll(filepath.Join(r.snapshotBase(), ctid)))
}
