package client

import (
	"cmp"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/clienterr"
	"github.com/vzcluster/vzcluster/pkg/internal/plaintext"
)

// RunGoal is the rule for "has the start or stop order been carried out?". It looks at one record of the container and says yes, not
// yet, or why it never will be. Records older than the order, as a master that lags may show them, say nothing.
type RunGoal struct {
	Want cluster.RunState
	Gen  uint64 // RunGen of the order
}

// Reached judges one record.
func (g RunGoal) Reached(c *cluster.Container) (bool, error) {
	switch {
	case c.RunGen < g.Gen:
		return false, nil
	case c.State == cluster.ContainerDestroying:
		return false, clienterr.Errorf(Conflict, "container %s is being destroyed", plaintext.Title(c))
	case c.Failed != 0 && c.Failed == c.RunGen && c.Want == g.Want, c.State == cluster.ContainerFailed:
		return false, clienterr.Errorf(Conflict, "container %s was not %s: %s", plaintext.Title(c), verb(g.Want), reason(c)).Because(c.Diagnostic.OrLegacy(c.Reason))
	case c.Want != g.Want && c.RunGen > g.Gen:
		return false, clienterr.Errorf(Conflict, "container %s was changed by another request: its desired state is now %s", plaintext.Title(c), c.Want)
	case c.Want != g.Want:
		return false, clienterr.Errorf(Conflict, "container %s was %s, but its desired state is %s again: %s", plaintext.Title(c), verb(g.Want), c.Want, reason(c))
	}
	if g.Want == cluster.WantRunning {
		return c.State == cluster.ContainerRunning, nil
	}
	return c.State == cluster.ContainerStopped && (c.StopPending == 0 || c.Missing), nil
}

// Created judges one record of a container that is being made. A container that could not be made leaves a record, so this failure is
// not a CONFLICT (nothing changed).
func Created(c *cluster.Container) (bool, error) {
	switch c.State {
	case cluster.ContainerCreating:
		return false, nil
	case cluster.ContainerFailed:
		return false, clienterr.Errorf(Internal, "container %s could not be created on %s: %s; remove it with 'destroy %s'", plaintext.Title(c), c.Node, reason(c), c.CTID)
	case cluster.ContainerDestroying:
		return false, clienterr.Errorf(Conflict, "container %s is being destroyed", plaintext.Title(c))
	}
	return true, nil
}

func verb(w cluster.RunState) string {
	if w == cluster.WantRunning {
		return "started"
	}
	return "stopped"
}

func reason(c *cluster.Container) string {
	return cmp.Or(c.Reason, "the node gave no reason; see 'console "+c.CTID+"'")
}

// DiskChanged is the rule for "has the node changed the disk as asked?".
func DiskChanged(asked cluster.Container) func(*cluster.Container) (bool, error) {
	return func(c *cluster.Container) (bool, error) {
		if c.SpecGen < asked.SpecGen || c.DiskBefore != nil {
			return false, nil
		}
		if c.Spec.Disk() != asked.Spec.Disk() {
			return false, clienterr.Errorf(Conflict, "container %s keeps its disk as it was: %s", plaintext.Title(c), c.Reason).Because(changeFailed(c))
		}
		return true, nil
	}
}

// AttachmentsChanged is the same for volumes, bind mounts and devices.
func AttachmentsChanged(asked cluster.Container) func(*cluster.Container) (bool, error) {
	return func(c *cluster.Container) (bool, error) {
		if c.SpecGen < asked.SpecGen || c.AttachmentsBefore != nil {
			return false, nil
		}
		if !c.Spec.Attachments().Equal(asked.Spec.Attachments()) {
			return false, clienterr.Errorf(Conflict, "container %s keeps its mounts and devices as they were: %s", plaintext.Title(c), c.Reason).Because(changeFailed(c))
		}
		return true, nil
	}
}

func changeFailed(c *cluster.Container) cluster.Diagnostic {
	return cluster.Diagnose(cluster.CodeChangeFailed, cluster.ContainerRef(c.CTID))
}

// TakenOver is the rule for the end of a failover whose order was gen.
func TakenOver(gen uint64) func(*cluster.Container) (bool, error) {
	return func(c *cluster.Container) (bool, error) {
		done, err := RunGoal{Want: c.Want, Gen: gen}.Reached(c)
		if err != nil {
			return false, clienterr.Errorf(Partial, "node %s has taken it over, but %v", c.Node, err)
		}
		return done && !c.Reboot && !c.Replica.Promote && c.AttachmentsBefore == nil, nil
	}
}
