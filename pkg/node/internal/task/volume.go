package task

import (
	"context"
	"errors"
	"fmt"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

var errNoVolume = errors.New("the task names no volume beside the root")

func (t *taskRun) deleteVolume(ctx context.Context) error {
	v := t.c.Task.Volume
	if v == nil || v.IsRoot() {
		return errNoVolume
	}
	if err := t.refuseRunning(t.c.CTID); err != nil {
		return err
	}
	t.Progress("deleting the volume "+v.Name, 0, 0)
	err := t.copies.DeleteVolume(ctx, t.c, *v)
	switch {
	case err == nil || t.copies.HasVolume(t.c, *v):
		return err
	case v.Storage != "":
		return fmt.Errorf("the volume is gone, but not all of its files; delete it again: %w", err)
	}
	t.warn("some of the volume's files stay until the agent's next start: " + err.Error())
	return nil
}

// resumeDeletion goes on after a restart. A volume that has left its place is past cancelling.
func (t *taskRun) resumeDeletion(ctx context.Context) cluster.TaskResult {
	if _, held, _ := t.copies.Held(t.c.CTID); !held {
		return t.inDoubt(fmt.Errorf("it is not known whether the volume was deleted: %w", errNoRoots))
	}
	if v := t.c.Task.Volume; v != nil && !t.copies.HasVolume(t.c, *v) {
		ctx = context.WithoutCancel(ctx)
	}
	return t.carryOut(ctx)
}

// takeVolume is the receiver's half of a move. The masters order the original's deletion when they have its result.
func (t *taskRun) takeVolume(ctx context.Context) error {
	task := t.c.Task
	if task.Volume == nil || task.Volume.IsRoot() {
		return errNoVolume
	}
	if err := t.refuseRunning(task.From); err != nil {
		return err
	}
	t.Progress("copying the volume "+task.FromName+" of container "+task.From, 0, 0)
	return t.copies.TakeVolume(ctx, t.c, *task.Volume, task.From, task.FromName)
}

// refuseRunning guards a volume that is in use. The agent starts no container while a task takes its volume.
func (r *Runner) refuseRunning(ctid string) error {
	_, st, _, err := r.boxes.Running(ctid)
	if err == nil && st != libcontainer.Stopped {
		return fmt.Errorf("container %s runs and may write to the volume; stop it first", ctid)
	}
	return err
}
