package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func (a *app) evacuateCommand() *cobra.Command {
	var o order
	req := &vzpb.EvacuateRequest{}
	cmd := &cobra.Command{
		Use:   "evacuate NODE[,NODE...]",
		Short: "empty nodes for maintenance",
		Long: `cordon nodes and move all their containers away, running ones live. Other containers are moved if that makes the room.
Nothing is restarted or stopped unless --fallback says so, and no placement rule is broken unless --relax does.
The masters run the job; Ctrl-C only detaches. A node that 'node list' shows as drained is safe to power off, and stays
drained until 'restore'. Exit code 0: the nodes are empty; 4: no container was moved or stopped; 8: some were.`,
		Example: "  vzctl-cluster evacuate n1 --plan\n  vzctl-cluster evacuate --apply 7\n  vzctl-cluster evacuate n1,n2 --fallback build=restart -m 'new kernel'",
		Args:    optional("NODE"),
		RunE: runE(func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				req.Nodes = strings.Split(args[0], ",")
			}
			action := maintenanceAction(cmd)
			switch {
			case cmd.Flags().Changed("apply") && req.Apply == "":
				return hinted(cmd, "--apply is empty")
			case slices.Contains(req.Nodes, "") || len(args) == 0 && (req.Apply == "" || action != ""):
				return hinted(cmd, "NODE missing")
			case action != "":
				return a.controlMaintenance(cmd, &o, req.Nodes, action)
			}
			var d maintenanceDoc
			req.OpKey, req.DryRun = o.key(), o.dryRun
			return a.submitMaintenance(cmd.Context(), &o, &d, decodingCall(vzpb.ClusterClient.Evacuate, req, &d))
		}),
		ValidArgsFunction: a.completeNode,
	}
	f := cmd.Flags()
	f.BoolVar(&req.Plan, "plan", false, "store and print the plan without running it")
	f.StringVar(&req.Apply, "apply", "", "run the stored plan `ID`, or say what has changed since")
	req.Options = maintenanceFlags(f, cluster.FallbackRefuse)
	registerMaintenanceActions(f)
	o.registerWait(f, 0)
	return cmd
}
