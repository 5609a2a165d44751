package task

import (
	"context"
	"errors"
	"fmt"

	"github.com/opencontainers/runc/libcontainer"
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
	return t.copies.DeleteVolume(ctx, t.c, *v)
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
