package maintenance

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/migration"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func RollingCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var command string
	var resume, cancel bool
	req := &vzpb.StartRollingRequest{}
	cmd := &cobra.Command{
		Use:   "rolling --nodes NODE,... --exec COMMAND",
		Short: "evacuate, service and restore nodes one after another",
		Long: `for each node: evacuate it, run COMMAND, wait until it is healthy, and return it to service. COMMAND runs on this machine
under /bin/sh, with the node's name in VZ_NODE and its output on stderr. Containers go to finished nodes where they can.
All nodes are planned first, and nothing begins if one cannot be emptied.
No host is taken down that the masters' quorum needs. A failure stops the job; --resume continues it, and repeats a command
that did not report success.`,
		Example: "  vzctl-cluster rolling --nodes n1,n2,n3 --wait-reboot --exec ./upgrade.sh\n  vzctl-cluster rolling --resume --exec ./upgrade.sh",
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			var job cluster.Rolling
			control := &vzpb.ControlRollingRequest{OpKey: o.Key()}
			switch {
			case cancel:
				control.Action, err = "cancel", app.OnlyWith(cmd, "cancel")
			case strings.TrimSpace(command) == "" && !o.DryRun:
				err = app.Hinted(cmd, "--exec missing")
			case resume:
				control.Action, err = "resume", app.OnlyWith(cmd, "resume", "exec", "fallback", "relax")
				if err == nil && proto.Size(req.Options) > 0 {
					control.Options, err = req.Options, a.API().RequireFormat(cmd.Context(), cluster.Format6, "--resume with other options")
				}
			case len(req.Nodes) == 0:
				err = app.Hinted(cmd, "--nodes missing")
			case req.MaxUnavailable < 1:
				err = app.Hinted(cmd, "--max-unavailable must be at least 1")
			default:
				_, offset := a.Now().Zone()
				req.OpKey, req.UtcOffsetSeconds = o.Key(), int32(offset)
				if job, err = beginRolling(cmd.Context(), a, req, o.DryRun); o.DryRun {
					return err
				}
			}
			if err == nil && control.Action != "" {
				job, err = client.SubmitRecord[cluster.Rolling](cmd.Context(), a.API(), vzpb.ClusterClient.ControlRolling, control)
			}
			if err != nil {
				return err
			}
			if cancel {
				return a.Result(job, "job rolling/%s is cancelled; nodes that it has evacuated stay cordoned until 'restore'", job.ID)
			}
			if req.Rebalance && !job.Rebalance {
				a.Warn("the masters are too old for --rebalance; run 'rebalance -X' after the job")
			}
			return runRolling(cmd.Context(), a, job, o.Key(), command)
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&req.Nodes, "nodes", nil, "the nodes, in order, `NODE,...`")
	f.StringVar(&command, "exec", "", "the `COMMAND` that services one node")
	f.Int32Var(&req.MaxUnavailable, "max-unavailable", 1, "take up to `N` nodes out of service at a time")
	f.Var(&app.Param{Kind: "HH:MM-HH:MM", Parse: func(v string) error {
		req.Window = v
		_, err := cluster.ParseWindow(v, 0)
		return err
	}}, "window", "start evacuations and commands only at this local time of day")
	f.BoolVar(&req.WaitReboot, "wait-reboot", false, "a node is healthy only once it has rebooted")
	f.Var(app.DurationFlag(&req.MinHealthyNs), "min-healthy", "how long a node must stay healthy (default 15s)")
	f.Var(app.DurationFlag(&req.HealthTimeoutNs), "health-timeout", "stop if a node is not healthy this long after the command (default 15m)")
	f.BoolVar(&req.Rebalance, "rebalance", false, "after the last node, even out the cluster as 'rebalance -X' does")
	f.BoolVar(&o.DryRun, "dry-run", false, "print the plan for each node, and change nothing")
	f.BoolVar(&resume, "resume", false, "continue the latest job; --exec must be given again, and --fallback and --relax can")
	f.BoolVar(&cancel, "cancel", false, "end the latest job")
	req.Options = maintenanceFlags(f, cluster.FallbackRefuse)
	return o.Command(cmd)
}

// beginRolling starts a job, or prints its plans. Either way it shows their warnings.
func beginRolling(ctx context.Context, a *app.Invocation, req *vzpb.StartRollingRequest, dryRun bool) (cluster.Rolling, error) {
	var doc struct {
		cluster.Rolling
		Evacuations []cluster.Maintenance `json:"evacuations"`
	}
	var resp *vzpb.RollingResponse
	err := migration.CheckStandby(ctx, a, req.Options.Standby)
	if err != nil {
		return doc.Rolling, err
	}
	if dryRun {
		resp, err = client.Query(ctx, a.API().Untimed(), vzpb.ClusterClient.PlanRolling, req)
	} else {
		resp, err = client.Submit(ctx, a.API().Untimed(), vzpb.ClusterClient.StartRolling, req)
	}
	if err := cmp.Or(err, client.Decode(resp.GetJson(), &doc.Rolling), client.Decode(resp.GetEvacuationsJson(), &doc.Evacuations)); err != nil {
		return doc.Rolling, err
	}
	var moves []cluster.PlannedMove
	planned := 0
	for _, job := range doc.Evacuations {
		if moves = append(moves, job.Moves...); job.Reason == "" {
			planned++
		} else {
			a.Warn("%s: %s", job.Summary(), job.Reason)
		}
		for _, w := range job.Warnings {
			a.Warn("%s: %s", job.Summary(), w)
		}
	}
	if !dryRun {
		return doc.Rolling, nil
	}
	a.PrintGrid(moveGrid(true, false, moves))
	if planned < len(doc.Nodes) {
		return doc.Rolling, &cli.Error{Code: cli.Conflict, Retryable: true, Details: doc,
			Message: fmt.Sprintf("only %d of %d nodes could be planned, so it is not known whether all can be emptied; try again, or name fewer", planned, len(doc.Nodes))}
	}
	return doc.Rolling, a.Result(doc, "%d of %d nodes can be emptied, each planned from the cluster as it is now; nothing was changed", planned, len(doc.Nodes))
}
