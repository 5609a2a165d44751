// Package task carries out a container's long operations: backups, imports, snapshots, rollbacks, rebuilds and suspensions.
package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/opencontainers/runc/libcontainer"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/internal/capture"
	"github.com/vzcluster/vzcluster/pkg/node/internal/checkpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/internal/usage"
)

// Runner runs the tasks of one host.
type Runner struct {
	cfg               hostconfig.Config
	log               *slog.Logger
	copies            *copies.Store
	boxes             *sandbox.Host
	meters            *usage.Meters
	checkpoints       *checkpoint.Engine
	shelf             capture.Shelf
	restores, queries slots
	info              func(context.Context) (cluster.NodeInfo, error)
}

// New starts nothing. info probes the host.
func New(cfg hostconfig.Config, copies *copies.Store, boxes *sandbox.Host, meters *usage.Meters, checkpoints *checkpoint.Engine,
	info func(context.Context) (cluster.NodeInfo, error)) *Runner {
	return &Runner{cfg: cfg, log: cfg.Log, copies: copies, boxes: boxes, meters: meters, checkpoints: checkpoints, info: info,
		restores: make(slots, maxRestores), queries: make(slots, maxQueries)}
}

// taskRun is one run of a container's task.
type taskRun struct {
	*Runner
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
	// Swap: a snapshot's files are complete beside the volumes, and have to take their place whatever happens.
	Swap *cluster.Container `json:"swap,omitempty"`
	// Deletion is a task that has begun to delete a volume.
	Deletion *cluster.Task `json:"deletion,omitempty"`
}

func (r *Runner) scratchBase() string { return filepath.Join(r.copies.PrivateDir(), ".tasks") }

func (r *Runner) journalBase() string { return filepath.Join(r.cfg.DataDir, "lib", "tasks") }

func (r *Runner) journalPath(ctid string) string {
	return filepath.Join(r.journalBase(), ctid+".json")
}

func (r *Runner) scratchDir(ctid string, id uint64) string {
	return filepath.Join(r.scratchBase(), fmt.Sprintf("%s.%d", ctid, id))
}

// RunTask implements [node.TaskRunner].
func (r *Runner) RunTask(ctx context.Context, c cluster.Container, env node.TaskEnv) cluster.TaskResult {
	t := &taskRun{Runner: r, TaskEnv: env, c: c, dir: r.scratchDir(c.CTID, c.Task.ID)}
	if c.Task.Kind == cluster.TaskImport { // it needs no journal: the container is either complete or absent
		return t.outcome(ctx, t.importArchive(ctx))
	}
	if j, ok := t.journal(); ok { // it counts also while the roots' disk is not there
		return t.afterRestart(ctx, j)
	}
	return t.carryOut(ctx)
}

func (t *taskRun) carryOut(ctx context.Context) cluster.TaskResult {
	c := t.c
	if _, err := t.copies.HeldFor(c); err != nil {
		return t.outcome(ctx, err)
	}
	begun := taskJournal{ID: c.Task.ID}
	if c.Task.Kind == cluster.TaskDeleteVolume {
		begun.Deletion = &c.Task
	}
	// Without these two entries, as on a full disk, a restarted agent runs the task again, which is safe.
	_ = sys.WriteJSON(t.journalPath(c.CTID), begun)
	err := t.run(ctx)
	if errors.Is(err, errSwapPending) {
		return t.inDoubt(err)
	}
	result := t.outcome(ctx, err)
	if kind := c.Task.Kind; err == nil && (kind == cluster.TaskSnapshot || c.Task.Stops()) {
		done := c
		done.CloseTask(result, c.Task.Began)
		_ = t.copies.NoteSnapshots(done) // it is noted again when the masters list it
	}
	_ = sys.WriteJSON(t.journalPath(c.CTID), taskJournal{ID: c.Task.ID, Done: true, Result: result})
	return result
}

// journal returns what was noted of this task, if it has begun.
func (t *taskRun) journal() (j taskJournal, ok bool) {
	err := sys.ReadJSON(t.journalPath(t.c.CTID), &j)
	return j, err == nil && j.ID == t.c.Task.ID
}

// inDoubt is the result of a task that may yet succeed. The masters keep what it has made, and ask again.
func (t *taskRun) inDoubt(err error) cluster.TaskResult {
	return cluster.TaskResult{Error: err.Error(), Diagnostic: cluster.Diagnose(cluster.CodeTaskInDoubt, cluster.ContainerRef(t.c.CTID))}
}

// Unfinished returns the task that may yet change a container's files, as one in doubt. Restored masters adopt it with the container, and
// so ask for its result.
func (r *Runner) Unfinished(ctid string) (cluster.Task, bool) {
	var j taskJournal
	if sys.ReadJSON(r.journalPath(ctid), &j) != nil || j.Swap == nil && j.Deletion == nil {
		return cluster.Task{}, false
	}
	t := taskRun{c: *cmp.Or(j.Swap, &cluster.Container{CTID: ctid})}
	if j.Swap == nil {
		t.c.Task = *j.Deletion
	}
	t.c.CloseTask(t.inDoubt(errors.New("it was cut short, and its end is not known yet")), t.c.Task.Began)
	return t.c.Task, true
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
	case cluster.TaskDeleteVolume:
		return t.deleteVolume(ctx)
	case cluster.TaskMoveVolume:
		return t.takeVolume(ctx)
	}
	return fmt.Errorf("this node does not know the task %q: upgrade its agent", t.c.Task.Kind)
}

// removeScratch removes a task's directory with the roots in it.
func (r *Runner) removeScratch(dir string) {
	if dir == "" {
		return
	}
	err := r.copies.Storage.Remove(oldRoot(dir))
	if err == nil {
		err = r.copies.RemoveStage(dir)
	}
	if err != nil {
		r.log.Warn("scratch files stay until the agent's next start", "dir", dir, "err", err)
	}
}

// warn adds to the result's warning.
func (t *taskRun) warn(text string) {
	if t.result.Warning != "" && text != "" {
		t.result.Warning += "; "
	}
	t.result.Warning += text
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
	return cluster.TaskResult{Error: err.Error(), Diagnostic: diag.Of(err), Pause: t.result.Pause}
}

// afterRestart returns the outcome of a task that has begun before. [Runner.Recover] has finished or undone it, unless a disk was missing.
func (t *taskRun) afterRestart(ctx context.Context, j taskJournal) cluster.TaskResult {
	if j.Swap != nil {
		err := t.finishSwap(context.WithoutCancel(ctx), j)
		if j, _ = t.journal(); j.Swap != nil {
			return t.inDoubt(fmt.Errorf("%w: %v", errSwapPending, cmp.Or(err, errNoRoots)))
		}
	}
	if j.Done || t.c.Task.Kind == cluster.TaskSuspend && t.hasSnapshotFile(t.c, cluster.MemoryFile(j.ID)) {
		return j.Result
	}
	if t.c.Task.Kind == cluster.TaskDeleteVolume {
		return t.resumeDeletion(ctx)
	}
	if t.c.Task.Kind == cluster.TaskSuspend && j.Result.Bytes > 0 { // the archive was complete
		if dir, err := t.snapshotDir(t.c); err != nil {
			return t.inDoubt(fmt.Errorf("it is not known whether its memory was saved: %w", err))
		} else if !sys.Exists(dir) {
			return t.inDoubt(fmt.Errorf("it is not known whether its memory was saved, since %s is missing; mount its disk, or make that directory to do without", dir))
		}
	}
	if task := t.c.Task; task.Kind == cluster.TaskMoveVolume && task.Volume != nil { // files in its place need not be this task's, so they stay
		return cluster.TaskResult{Error: fmt.Sprintf("the agent or its host was restarted meanwhile, and container %s keeps the volume; try again. "+
			"If a copy is in the way, add that with 'set %[2]s --volume %[3]s,mp=PATH,size=SIZE', check it, and remove it with 'volume delete %[2]s %[3]s'", task.From, t.c.CTID, task.Volume.Name)}
	}
	_, st, _, err := t.boxes.Running(t.c.CTID)
	if t.c.Task.Kind != cluster.TaskSuspend || err != nil {
		return cluster.TaskResult{Error: "the agent or its host was restarted meanwhile; try again"}
	}
	if st == libcontainer.Stopped { // nothing starts it while a suspension is open
		return cluster.TaskResult{Error: "its processes ended before their memory was saved, as when the host loses its power; with --onboot it boots again"}
	}
	return cluster.TaskResult{Error: "the agent was restarted meanwhile; the container keeps running, try again"}
}

// Recover runs before the sweep, which would take a root that is being swapped, or resumed processes, for remains.
// One container's trouble does not keep the agent from starting.
func (r *Runner) Recover(ctx context.Context) error {
	for _, dir := range []string{r.scratchBase(), r.journalBase(), r.snapshotBase(), r.pauseBase()} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	pauses, _ := filepath.Glob(filepath.Join(r.pauseBase(), "*.json")) // the pattern is valid
	for _, file := range pauses {
		var p pause
		err := sys.ReadJSON(file, &p)
		if err == nil {
			err = r.recoverPause(ctx, p)
		}
		if err = errors.Join(err, sys.RemoveIfThere(file)); err != nil {
			r.log.Error("recover from an interrupted task", "file", file, "err", err)
		}
	}
	if err := r.FinishSwaps(ctx); err != nil {
		return err
	}
	return sys.Sweep(r.scratchBase(), func(dir string) error { r.removeScratch(dir); return nil }, nil)
}

// FinishSwaps ends the rollbacks that were cut short. One whose disk is not there waits for it.
func (r *Runner) FinishSwaps(ctx context.Context) error {
	journals, _ := filepath.Glob(r.journalPath("*"))
	for _, file := range journals {
		var j taskJournal
		if sys.ReadJSON(file, &j) != nil || j.Swap == nil {
			continue
		}
		if err := r.finishSwap(ctx, j); err != nil {
			return fmt.Errorf("finish restoring a snapshot of %s: %w", j.Swap.CTID, err) // its only files may be in the scratch space
		}
	}
	return os.MkdirAll(r.scratchBase(), 0o700)
}

func (r *Runner) finishSwap(ctx context.Context, j taskJournal) error {
	if !sys.Exists(r.copies.RootDir(j.Swap.CTID)) && !sys.Exists(r.scratchDir(j.Swap.CTID, j.ID)) {
		return nil
	}
	return r.swapVolumes(ctx, *j.Swap, j.Result)
}

// Forget removes what a container that has left this host had of tasks.
func (r *Runner) Forget(ctid string) error {
	return errors.Join(sys.RemoveIfThere(r.journalPath(ctid)), os.RemoveAll(r.LocalSnapshots(ctid)))
}
