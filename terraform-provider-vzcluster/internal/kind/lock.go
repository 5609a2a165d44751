package kind

import (
	"context"
	"fmt"

	"github.com/hashicorp/terraform-plugin-log/tflog"

	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func locked(c *cluster.Container) bool {
	return c.Task.Open || c.Migration != "" || c.Adopt || c.DiskBefore != nil || c.AttachmentsBefore != nil || c.State == cluster.ContainerCreating
}

// WhenUnlocked submits a change of a container, and submits it again after the migration, backup or other task that was in its way.
// A refusal does not say whether a lock is its cause, so the record is asked.
func (c *Call) WhenUnlocked(ctx context.Context, ctid string, submit func() error) error {
	for idle := 0; ; {
		refusal := submit()
		if !client.Is(refusal, client.Conflict) {
			return refusal
		}
		idle++
		tflog.Info(ctx, "waiting for the container", map[string]any{"refusal": refusal.Error()})
		_, err := c.AwaitContainer(ctx, ctid, func(now *cluster.Container) (bool, error) {
			if locked(now) {
				idle = 0
			}
			return !locked(now), nil
		})
		switch {
		case err != nil:
			return fmt.Errorf("%w (the wait for that has ended: %v)", refusal, err)
		case idle > 1: // the first time, a lock may have ended just before the look at it
			return refusal
		}
	}
}
