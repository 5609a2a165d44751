package task

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/checkpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// job names a task's dump or restore.
type job struct {
	ID        string
	Container cluster.Container
}

func jobOf(c cluster.Container, id uint64) job { return job{fmt.Sprintf("task-%s-%d", c.CTID, id), c} }

func (r *Runner) logOf(j job) *slog.Logger { return r.log.With("ctid", j.Container.CTID, "task", j.ID) }

func (r *Runner) dumper(j job) *checkpoint.Dumper {
	return r.checkpoints.Dumper(j.ID, j.Container, r.logOf(j))
}

func (r *Runner) thaw(ctx context.Context, ctid string, d *checkpoint.Dumper) error {
	defer r.copies.Lock(ctid)()
	defer d.Abandon()
	return d.Thaw(context.WithoutCancel(ctx))
}

// WhileFrozen runs f with a container's processes frozen, and returns for how long they were.
func (r *Runner) WhileFrozen(ctx context.Context, c cluster.Container, recurring bool, f func() error) (time.Duration, error) {
	done, err := r.boxes.Pausing(ctx, c.CTID)
	if err != nil {
		return 0, err
	}
	defer done()
	j := jobOf(c, c.Task.ID)
	end, err := r.notePause(pause{Job: j})
	if err != nil {
		return 0, err
	}
	defer end()
	return r.dumper(j).WhileFrozen(ctx, recurring, f)
}

// pause says that a task has frozen a container, or is resuming one. It is kept in the run directory, since neither outlasts a boot.
type pause struct {
	Job     job           `json:"Attempt"`
	Suspend uint64        // the ID of the memory image that the processes are being saved to, and then ended
	Resume  uint64        // the ID of the one that they are being restored from
	Saved   *cluster.Spec // the parameters in that one; nil in an older agent's note
}

func (r *Runner) pauseBase() string { return filepath.Join(r.cfg.RunDir, "paused") }

func (r *Runner) notePause(p pause) (end func(), err error) {
	file := filepath.Join(r.pauseBase(), p.Job.Container.CTID+".json")
	return func() { _ = os.Remove(file) }, sys.WriteJSON(file, p) // a note that stays causes a thaw of what runs
}

// recoverPause ends what a dead agent has left frozen or half resumed.
func (r *Runner) recoverPause(ctx context.Context, p pause) error {
	j, c := p.Job, p.Job.Container
	switch {
	case p.Suspend != 0 && r.hasSnapshotFile(c, cluster.MemoryFile(p.Suspend)):
		return r.endSuspended(ctx, c.CTID, r.dumper(j))
	case p.Resume == 0:
		return r.thaw(ctx, c.CTID, r.dumper(j))
	case r.hasSnapshotFile(c, resumedFile(p.Resume)):
		if err := r.checkpoints.FinishRelease(ctx, j.ID, c, func() error { return nil }); err != nil || p.Saved == nil {
			return err
		}
		return r.boxes.CatchUp(ctx, c, *p.Saved)
	}
	return nil // the restored processes have died with the agent, and the image is still there
}
