package maintenance

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/migration"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func EvacuateCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var rehearse, prepare, unprepare bool
	req := &vzpb.EvacuateRequest{}
	cmd := &cobra.Command{
		Use:   "evacuate NODE[,NODE...]",
		Short: "empty nodes for maintenance",
		Long: `cordon nodes and move all their containers away, running ones live. Other containers are moved if that makes the room.
Nothing is restarted or stopped unless --fallback says so, and no placement rule is broken unless --relax does.
The masters run the job; Ctrl-C only detaches. A node that 'node list' shows as drained is safe to power off, and stays
drained until 'restore'. Exit code 0: the nodes are empty; 4: no container was moved or stopped; 8: some were.
With --rehearse each planned move is run up to just before its commit, and nothing is cordoned, moved or restarted. Exit code 0: all would have moved.`,
		Example: "  vzctl-cluster evacuate n1 --plan\n  vzctl-cluster evacuate --apply 7\n  vzctl-cluster evacuate n1,n2 --fallback build=restart -m 'new kernel'",
		Args:    app.Optional("NODE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				req.Nodes = strings.Split(args[0], ",")
			}
			action := maintenanceAction(cmd)
			switch {
			case cmd.Flags().Changed("apply") && req.Apply == "":
				return app.Hinted(cmd, "--apply is empty")
			case slices.Contains(req.Nodes, "") || len(args) == 0 && (req.Apply == "" || action != ""):
				return app.Hinted(cmd, "NODE missing")
			case prepare || unprepare:
				return prepareEvacuation(a, cmd, &o, &vzpb.PrepareEvacuationRequest{Nodes: req.Nodes, Options: req.Options, Undo: unprepare})
			case rehearse && req.Plan:
				return app.Hinted(cmd, "--plan cannot be combined with --rehearse")
			case action != "":
				return controlMaintenance(a, cmd, &o, req.Nodes, action)
			}
			req.OpKey, req.DryRun = o.Key(), o.DryRun
			if req.Options.Audit {
				if err := a.API().RequireFormat(cmd.Context(), cluster.Format5, "--audit"); err != nil {
					return err
				}
			}
			if err := migration.CheckStandby(cmd.Context(), a, req.Options.Standby); err != nil {
				return err
			}
			if rehearse {
				return migration.RehearsalError(true, submitMaintenance(cmd.Context(), a, &o, vzpb.ClusterClient.RehearseEvacuation, req))
			}
			return submitMaintenance(cmd.Context(), a, &o, vzpb.ClusterClient.Evacuate, req)
		},
		ValidArgsFunction: lookup.ByPosition(lookup.CompleteNodes(a)),
	}
	f := cmd.Flags()
	f.BoolVar(&req.Plan, "plan", false, "store and print the plan without running it")
	f.StringVar(&req.Apply, "apply", "", "run the stored plan `ID`, or say what has changed since")
	req.Options = maintenanceFlags(f, cluster.FallbackRefuse)
	f.BoolVar(&req.Options.Audit, "audit", false, migration.AuditHelp)
	f.BoolVar(&rehearse, "rehearse", false, "freeze, copy and restore each container, then abort, and print its downtime or what blocks it")
	f.BoolVar(&prepare, "prepare", false, "move nothing, but create temporary replicas on the planned targets, and wait until they are complete")
	f.BoolVar(&unprepare, "unprepare", false, "remove those replicas, and the copies that the nodes have retained")
	f.BoolVar(&req.Options.NoRetain, "no-retain", false, "free the nodes' disks: keep no copies for the way back")
	registerMaintenanceActions(f)
	o.RegisterWait(f, 0)
	return cmd
}

// preparedDoc is the JSON document of evacuate --prepare and --unprepare.
type preparedDoc struct {
	Containers []cluster.Prepared `json:"containers"`
	Op         string             `json:"op"`
	DryRun     bool               `json:"dry_run,omitempty"`
}

func prepareEvacuation(a *app.Invocation, cmd *cobra.Command, o *app.Order, req *vzpb.PrepareEvacuationRequest) error {
	ctx, nodes := cmd.Context(), strings.Join(req.Nodes, ",")
	err := app.OnlyWith(cmd, "prepare", "dry-run", "detach", "wait", "fallback", "relax", "no-make-room", "keep-sessions")
	if req.Undo {
		err = app.OnlyWith(cmd, "unprepare", "dry-run")
	}
	if err != nil {
		return err
	}
	req.OpKey, req.DryRun = o.Key(), o.DryRun
	d := preparedDoc{Op: o.Key(), DryRun: o.DryRun}
	if d.Containers, err = client.SubmitRecord[[]cluster.Prepared](ctx, a.API().Untimed(), vzpb.ClusterClient.PrepareEvacuation, req); err != nil {
		return err
	}
	var text string
	switch {
	case o.DryRun:
		text = "nothing was changed"
	case req.Undo:
		text = fmt.Sprintf("%d standby copies were removed", len(d.Containers))
	case o.Detach:
		text = "the replicas are being created; 'list' shows them"
	default:
		text = fmt.Sprintf("the replicas are complete, and are kept current until 'evacuate %s' or 'evacuate %[1]s --unprepare'", nodes)
		if err := awaitReplicas(ctx, a, o, d.Containers); err != nil {
			return err
		}
	}
	g := app.NewGrid(">CTID", "NAME", "NODE", "STANDBY", "NOTE")
	for _, p := range d.Containers {
		g.Add(p.CTID, p.Name, p.Node, p.Standby, p.Note)
	}
	a.PrintGrid(g)
	if slices.ContainsFunc(d.Containers, func(p cluster.Prepared) bool { return p.Unprepared }) {
		if o.DryRun {
			return &cli.Error{Code: cli.Conflict, Details: d, Message: "some containers would get no replica on their target; their notes say why; nothing was changed"}
		}
		return &cli.Error{Code: cli.Partial, Op: d.Op, Details: d, Message: "some containers have no replica on their target, so their moves will send all files; their notes say why"}
	}
	return a.Result(d, "%s", text)
}

// awaitReplicas waits until each replica is complete or has met a fault, which it notes.
func awaitReplicas(ctx context.Context, a *app.Invocation, o *app.Order, all []cluster.Prepared) error {
	ctx, cancel := o.Limit(ctx)
	defer cancel()
	for i := range all {
		for p := &all[i]; p.Standby != "" && !p.Unprepared; {
			d, err := lookup.Container(ctx, a, p.CTID)
			if err != nil {
				return detachedFrom(ctx, err, o.Key(), "the replicas are being created; repeat the command to wait for them")
			}
			r := cmp.Or(d.ReplicaStatus, &cluster.ReplicaStatus{})
			if r.Ready && r.Fault == "" {
				break
			}
			if !d.NodeState.Reporting() {
				p.Unprepared, p.Note = true, "its node does not report"
			} else if r.Fault != cluster.ReplicaFilling {
				p.Unprepared, p.Note = true, cmp.Or(r.Problem, "its replica was removed meanwhile")
			}
			_ = wait.Sleep(ctx, maintenancePoll) // the next call fails as well
		}
	}
	return nil
}
