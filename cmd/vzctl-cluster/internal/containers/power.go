package containers

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// power is a command that changes whether containers run.
type power struct {
	action, done string
	result       func(lookup.ContainerDoc) string
	one          func(context.Context, *app.Invocation, *app.Order, *vzpb.ContainerOpRequest) (lookup.ContainerDoc, error)
}

func runs(d lookup.ContainerDoc) string { return "runs on " + d.Node }

func stopped(d lookup.ContainerDoc) string {
	if d.IsSuspended() {
		return "stays suspended"
	}
	return "is stopped"
}

func StartCommand(a *app.Invocation) *cobra.Command {
	return power{cluster.BatchStart, "started", runs, start}.command(a, &cobra.Command{
		Short:   "start containers",
		Long:    "start containers. Of several, those with a higher --bootorder are started first.",
		Example: "  vzctl-cluster start web1 web2\n  vzctl-cluster start --tag shop",
	})
}

func StopCommand(a *app.Invocation) *cobra.Command {
	return power{cluster.BatchStop, "stopped", stopped, stop}.command(a, &cobra.Command{
		Short: "shut containers down, and kill those that take too long",
		Long: "shut containers down, and kill those that take too long. Of several, those with a higher --bootorder are stopped last.\n" +
			"A suspended container stays so, unless --force discards its saved memory.",
		Example: "  vzctl-cluster stop web1 web2\n  vzctl-cluster stop --tag test --node n1",
	})
}

var restarting = power{cluster.BatchRestart, "restarted", func(d lookup.ContainerDoc) string { return runs(d) + " (restarted)" }, restart}

func RestartCommand(a *app.Invocation) *cobra.Command {
	return restarting.command(a, &cobra.Command{
		Short: "stop and start containers; one that does not run is started",
		Long:  "stop and start containers; one that does not run is started, and a suspended one is refused. Of several, those with a higher --bootorder are restarted first.",
	})
}

func (p power) command(a *app.Invocation, cmd *cobra.Command) *cobra.Command {
	var o app.Order
	var which follow.Selection
	var on string
	req, f := &vzpb.ContainerOpRequest{}, cmd.Flags()
	cmd.Use, cmd.Long = p.action+" "+follow.SelectionUse, cmd.Long+"\n"+follow.SeveralHelp
	cmd.Args, cmd.ValidArgsFunction = which.Operands, lookup.CompleteContainers(a)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		if on != "" {
			p.one = func(ctx context.Context, a *app.Invocation, o *app.Order, req *vzpb.ContainerOpRequest) (lookup.ContainerDoc, error) {
				return startOn(ctx, a, o, req, on)
			}
		}
		if name, ok := which.One(args); ok {
			return p.single(ctx, a, &o, req, name)
		} else if on != "" {
			return app.Hinted(cmd, "--on takes one container; for several, 'migrate' them and then start them")
		}
		if p.action == cluster.BatchRestart {
			if err := a.Leader().RequireFormat(ctx, cluster.Format6, "restart of several containers"); err != nil {
				return err
			}
		}
		show := func(a *app.Invocation, o *app.Order, it cluster.BatchItem, planned []byte) error {
			d, err := lookup.Container(ctx, a, it.CTID)
			if err := cmp.Or(err, client.Decode(planned, &d.Container)); err != nil {
				return err
			}
			if stopped := d.Want == cluster.WantStopped && !d.Reboot; stopped != (p.action == cluster.BatchStop) && !o.Detach && !o.DryRun {
				return cli.Errorf(cli.Conflict, "container %s was %s, but its desired state is %s again", cli.Title(&d.Container), p.done, d.Want)
			}
			if d.Status == cluster.ContainerUnknown && !o.Detach && !o.DryRun {
				return cli.Errorf(cli.Conflict, "container %s was %s, but its node %s does not report now", cli.Title(&d.Container), p.done, d.Node)
			}
			d.Warn(it.Warning, it.Diagnostic)
			return follow.Done(a, o, follow.Warned(a, d), p.action, p.result(d))
		}
		return follow.Each(ctx, a, &o, which.Request(&o, args, &vzpb.RunBatchRequest{Action: p.action, Stop: req}), follow.Several{Done: p.done, Show: show})
	}
	if p.action != cluster.BatchStart {
		f.BoolVar(&req.Force, "fast", false, "kill it at once, without a clean shutdown"+app.When(p.action == cluster.BatchStop, "; discard saved memory"))
		f.BoolVar(&req.Force, "force", false, "the same as --fast")
		f.Var(app.DurationFlag(&req.TimeoutNs), "stop-timeout", "how long its init may take until it is killed (default: the cluster's)")
	} else {
		f.StringVar(&on, "on", "", "first move it to this `NODE`, or with auto to where it would be created now")
	}
	which.Register(cmd)
	o.RegisterWait(f, app.OrderWait)
	return cmd
}

func (p power) single(ctx context.Context, a *app.Invocation, o *app.Order, req *vzpb.ContainerOpRequest, name string) error {
	req.OpKey, req.Name, req.DryRun = o.Key(), name, o.DryRun
	d, err := p.one(ctx, a, o, req)
	if err != nil {
		return err
	}
	if o.DryRun {
		d = follow.Warned(a, d)
	}
	return follow.Done(a, o, d, p.action, p.result(d))
}

// Start orders a start and waits for it as o says.
func Start(ctx context.Context, a *app.Invocation, o *app.Order, name string) (lookup.ContainerDoc, error) {
	return start(ctx, a, o, &vzpb.ContainerOpRequest{OpKey: o.Key(), Name: name, DryRun: o.DryRun})
}

func start(ctx context.Context, a *app.Invocation, o *app.Order, req *vzpb.ContainerOpRequest) (lookup.ContainerDoc, error) {
	d, err := follow.Submit(ctx, a, vzpb.ClusterClient.StartContainer, req)
	if err != nil || o.DryRun {
		return d, err
	} else if o.Detach {
		return follow.Warned(a, d), nil
	}
	return follow.Run(ctx, a, o, d, cluster.WantRunning, "start")
}

func stop(ctx context.Context, a *app.Invocation, o *app.Order, req *vzpb.ContainerOpRequest) (lookup.ContainerDoc, error) {
	d, err := follow.Submit(ctx, a, vzpb.ClusterClient.StopContainer, req)
	if err != nil || o.DryRun || o.Detach {
		return d, err
	}
	return follow.Run(ctx, a, o, d, cluster.WantStopped, "stop")
}

// restart waits for the stop also with --detach.
func restart(ctx context.Context, a *app.Invocation, o *app.Order, req *vzpb.ContainerOpRequest) (d lookup.ContainerDoc, err error) {
	if o.DryRun {
		m := vzpb.ClusterClient.RestartContainer
		if client.Is(a.API().RequireFormat(ctx, cluster.Format6, "restart"), cli.Conflict) {
			m = vzpb.ClusterClient.StartContainer // it refuses all that a stop does
		}
		return follow.Submit(ctx, a, m, req)
	}
	stopping, cancel := o.Limit(o.Keyed(ctx))
	defer cancel()
	op, err := a.API().Restart(stopping, req.Name, client.StopOptions{Force: req.Force, Timeout: time.Duration(req.TimeoutNs)})
	if err == nil {
		starting, cancel := o.Limit(ctx)
		defer cancel()
		stopped := op.Accepted
		stopped.Warn(stopped.CurrentWarning(), stopped.Warning.Diagnostic)
		if d.ContainerStatus = stopped; !o.Detach {
			d.ContainerStatus, err = op.Wait(starting)
			d.Warnings, d.WarningDiagnostics = stopped.Warnings, stopped.WarningDiagnostics
			d.Warn(d.CurrentWarning(), d.Warning.Diagnostic)
		}
		follow.Warned(a, d)
	}
	if client.Is(err, cli.UnknownOutcome) {
		err = app.Reattach(cli.AsError(err).Op, err.Error())
	}
	return d, err
}
