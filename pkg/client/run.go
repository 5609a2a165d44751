package client

import (
	"cmp"
	"context"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/clienterr"
	"github.com/vzcluster/vzcluster/pkg/internal/plaintext"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// stepWait is how long a start or stop may take that a call makes on its own.
const stepWait = 10 * time.Minute

// Start starts a container, or resumes a suspended one. Starting one that runs changes nothing.
func (c *Client) Start(ctx context.Context, name string) (*ContainerOperation, error) {
	return begin(ctx, c, vzpb.ClusterClient.StartContainer, &vzpb.ContainerOpRequest{OpKey: Key(ctx), Name: name}, "start", c.awaitRun(cluster.WantRunning))
}

// StopOptions say how a container is stopped.
type StopOptions struct {
	Force   bool          // kill it at once
	Timeout time.Duration // how long its init may take until it is killed; default: the cluster's
}

// Stop stops a container. Stopping one that is stopped changes nothing, but Force discards the memory of a suspended one.
func (c *Client) Stop(ctx context.Context, name string, o StopOptions) (*ContainerOperation, error) {
	req := &vzpb.ContainerOpRequest{OpKey: Key(ctx), Name: name, Force: o.Force, TimeoutNs: int64(o.Timeout)}
	return begin(ctx, c, vzpb.ClusterClient.StopContainer, req, "stop", c.awaitRun(cluster.WantStopped))
}

func (c *Client) awaitRun(want cluster.RunState) containerWait {
	return func(ctx context.Context, s ContainerStatus) (ContainerStatus, error) {
		s, err := c.AwaitContainer(ctx, s.CTID, RunGoal{Want: want, Gen: s.RunGen}.Reached)
		if err == nil {
			s.Warn(s.CurrentWarning(), s.Warning.Diagnostic)
		}
		return s, err
	}
}

// Restart stops a container and starts it again; one that does not run is started, and a suspended one is refused. It returns when the stop has
// ended, and the operation ends with the start. The masters finish it if ctx ends before.
// Those before store format 6 cannot, and the container then stays stopped.
func (c *Client) Restart(ctx context.Context, name string, o StopOptions) (*ContainerOperation, error) {
	key := Key(ctx)
	if err := c.RequireFormat(ctx, cluster.Format6, "restart"); Is(err, Conflict) {
		return c.stopAndStart(ctx, key, name, o)
	} else if err != nil {
		return nil, err
	}
	req := &vzpb.ContainerOpRequest{OpKey: key, Name: name, Force: o.Force, TimeoutNs: int64(o.Timeout)}
	op, err := begin(ctx, c, vzpb.ClusterClient.RestartContainer, req, "restart", c.awaitRestart)
	if err != nil {
		return nil, err
	}
	stop := *op
	stop.wait = func(ctx context.Context) (ContainerStatus, error) { return c.awaitRestartsStop(ctx, op.Accepted) }
	if op.Accepted, err = stop.Wait(ctx); err != nil {
		return nil, err
	}
	return op, nil
}

func (c *Client) awaitRestartsStop(ctx context.Context, s ContainerStatus) (ContainerStatus, error) {
	return c.AwaitContainer(ctx, s.CTID, func(now *cluster.Container) (bool, error) {
		switch {
		case now.RunGen < s.RunGen || now.Reboot:
			return false, nil
		case now.Want == cluster.WantRunning || now.RunGen > s.RunGen:
			return true, nil
		}
		return false, clienterr.Errorf(Conflict, "container %s was not restarted: %s", plaintext.Title(now), cmp.Or(now.Reason, "another request has stopped it"))
	})
}

func (c *Client) awaitRestart(ctx context.Context, ordered ContainerStatus) (ContainerStatus, error) {
	s, err := c.awaitRestartsStop(ctx, ordered)
	if err != nil {
		return s, err
	}
	if s, err = c.awaitRun(cluster.WantRunning)(ctx, s); Is(err, Conflict) && s.RunGen > ordered.RunGen {
		err = clienterr.Partly(err, "container "+plaintext.Title(&s.Container)+" was stopped but not started", "")
	}
	return s, err
}

// stopAndStart is [Client.Restart] before store format 6.
func (c *Client) stopAndStart(ctx context.Context, key, name string, o StopOptions) (*ContainerOperation, error) {
	s, err := c.Container(ctx, name)
	if err != nil {
		return nil, err
	}
	_, unknown := c.Outcome(ctx, key)
	if unknown != nil && !Is(unknown, NotFound) {
		return nil, unknown
	}
	if err := awake(s.Container); err != nil && unknown != nil {
		return nil, err
	}
	if unknown == nil || s.State != cluster.ContainerRunning && s.Want != cluster.WantRunning { // a repeated call is past its stop
		return c.Start(WithKey(ctx, key), s.CTID)
	}
	op, err := c.Stop(WithKey(ctx, key+".stop"), s.CTID, o)
	if s, err = done(ctx, op, err); err != nil {
		return nil, err
	}
	if op, err = c.Start(WithKey(ctx, key), s.CTID); err != nil {
		return nil, clienterr.Partly(err, "container "+plaintext.Title(&s.Container)+" was stopped but not started", key)
	}
	op.Accepted.Warnings, op.Accepted.WarningDiagnostics = s.Warnings, s.WarningDiagnostics
	return op, nil
}

// awake refuses a suspended container, whose start would use up its saved memory.
func awake(c cluster.Container) error {
	if !c.IsSuspended() {
		return nil
	}
	return clienterr.Errorf(Conflict, "container %s: it is suspended; resume it first, or discard its memory with 'stop --force %s'", plaintext.Title(&c), c.CTID).
		Because(cluster.Diagnose(cluster.CodeSuspended, cluster.ContainerRef(c.CTID)))
}

// WhileRunning calls f while the container runs. One that is stopped is started before, and stopped afterwards. A suspended one is refused.
func (c *Client) WhileRunning(ctx context.Context, of cluster.Container, f func() error) error {
	if of.State != cluster.ContainerStopped || of.Want == cluster.WantRunning {
		return f()
	}
	if err := awake(of); err != nil {
		return err
	}
	starting, cancel := context.WithTimeout(WithKey(ctx, ""), stepWait)
	defer cancel()
	op, err := c.Start(starting, of.CTID)
	if _, err := done(starting, op, err); err != nil {
		return err
	}
	failed := f()
	stopping, cancel := context.WithTimeout(WithKey(context.WithoutCancel(ctx), ""), stepWait)
	defer cancel()
	op, err = c.Stop(stopping, of.CTID, StopOptions{})
	if _, err = done(stopping, op, err); err != nil && failed == nil {
		return clienterr.Partly(err, "it was done, but container "+plaintext.Title(&of)+" was not stopped again", "")
	}
	return failed
}
