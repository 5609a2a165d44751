package api

import (
	"context"
	"strings"

	"github.com/vzcluster/vzcluster/internal/declared"
	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// hostRoot refuses what would make somebody root on a host who is not an admin: root in a privileged container is that.
func hostRoot(ctx context.Context, name string, privileged bool) error {
	if !privileged {
		return nil
	}
	return auth.Require(ctx, cluster.RoleAdmin, "container "+name+" is privileged, so root in it is root on its host")
}

// mayOrder refuses an operator all orders for a privileged container but those that are declared harmless, and cancelling what those have begun.
func mayOrder(ctx context.Context, method string, c cluster.Container) error {
	harmless := declared.Named(method).Access.GetPrivileged() || method == "CancelTask" && c.Task.Kind == cluster.TaskSuspend
	return hostRoot(ctx, record.Label(c), c.Spec.Privileged && !harmless)
}

// mayCancel is mayOrder for a job: a container's task, or a batch whose waiting orders would become such tasks or containers.
func mayCancel(ctx context.Context, tx *store.Tx, job string) error {
	switch kind, number, _ := strings.Cut(job, "/"); kind {
	case "task":
		ctid, _, _ := strings.Cut(number, ".")
		c, _ := tx.Containers().Get(ctid)
		return mayOrder(ctx, "CancelTask", c)
	case "batch":
		b, _ := tx.Batches().Get(number)
		if b.Action == "" {
			return hostRoot(ctx, b.Member(1), b.Spec.Privileged)
		}
		if b.Role != cluster.RoleAdmin || b.Action != cluster.BatchBackup && b.Action != cluster.BatchRecover {
			return nil // it does nothing that an operator may not
		}
		for _, it := range b.Items {
			if c, _ := tx.State().Containers().Get(it.CTID); it.State == cluster.JobQueued && c.Spec.Privileged {
				return hostRoot(ctx, record.Label(c), true)
			}
		}
	}
	return nil
}
