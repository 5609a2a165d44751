package recovery

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/internal/batch"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func NodeRecoverCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	r := &vzpb.RecoverNodeRequest{Expect: map[string]string{}}
	cmd := &cobra.Command{
		Use:   "recover NODE",
		Short: "bring a lost node's containers back, from shared storage, replicas and backups",
		Long: `print a plan with the age of each container's data, and bring the containers of an offline node back on others. Those that were running
are started. Nothing stops a container without high availability on a host that is only cut off: make sure that the host is off, and say so on
the terminal or with --host-is-off. If the host returns, its copies are kept. What cannot be recovered stays the node's, and
the command can be repeated. Of a node that works, it recovers the containers whose files are missing. The masters go on if the command
is interrupted.`,
		Example: "  vzctl-cluster node recover n3 --dry-run\n  vzctl-cluster node recover n3 --host-is-off",
		RunE:    func(cmd *cobra.Command, args []string) error { return recoverNode(cmd.Context(), a, &o, args[0], r) },
	}
	f := cmd.Flags()
	f.BoolVar(&r.DryRun, "dry-run", false, "only print the plan")
	f.BoolVar(&r.HostIsOff, "host-is-off", false, "confirm that the host is powered off")
	f.BoolVar(&r.AcceptOlder, "accept-older", false, "take a backup although a replica or a newer backup may exist that cannot be used now")
	f.StringArrayVar(&r.From, "from", nil, "take this copy of a container, as `CTID=COPY` with an ID or a kind that 'copies' lists; repeatable")
	relaxFlag(cmd, &r.Relax)
	return o.Command(cmd)
}

func recoverNode(ctx context.Context, a *app.Invocation, o *app.Order, node string, r *vzpb.RecoverNodeRequest) error {
	if len(r.From) > 0 {
		if err := a.Leader().RequireFormat(ctx, cluster.Format6, "--from"); err != nil {
			return err
		}
	}
	repeated := o.Op != "" && !r.DryRun
	if r.OpKey, r.Node = o.Key(), node; repeated {
		if _, err := a.Leader().Outcome(ctx, r.OpKey); err == nil { // there may be nothing left to plan
			return runRecovery(ctx, a, o, r, cluster.Node{}, cluster.RecoveryPlan{Node: node})
		}
	}
	lost, err := a.Leader().Node(ctx, node)
	if err != nil {
		return err
	}
	plan, err := client.QueryRecord[cluster.RecoveryPlan](ctx, a.API().Untimed(), vzpb.ClusterClient.PlanRecovery,
		&vzpb.PlanRecoveryRequest{Node: node, AcceptOlder: r.AcceptOlder, From: r.From, Relax: r.Relax, TryStarts: r.DryRun})
	if err != nil {
		return err
	}
	a.WarnAll(plan.Warnings)
	if len(plan.Steps) == 0 {
		return a.Result(plan, "node %s has no containers to recover; 'job list' shows restores that are under way", node)
	}
	printRecovery(a, plan)
	if r.DryRun || recoverable(plan) == 0 {
		return recovered(a, plan, "can be recovered; nothing was changed", cli.Conflict)
	}
	if err := confirmRecovery(a, node, r.HostIsOff || plan.Reports); err != nil {
		return err
	}
	r.HostIsOff = r.HostIsOff || !plan.Reports
	for _, s := range plan.Steps {
		if s.Problem == "" {
			r.Expect[s.CTID] = s.Copy
		}
	}
	return runRecovery(ctx, a, o, r, lost.Node, plan)
}

// runRecovery ends with the plan as it was carried out.
func runRecovery(ctx context.Context, a *app.Invocation, o *app.Order, r *vzpb.RecoverNodeRequest, lost cluster.Node, plan cluster.RecoveryPlan) error {
	run, err := follow.BeginBatch(ctx, a, o, vzpb.ClusterClient.RecoverNode, r, func() (cluster.Batch, error) { return batch.Recovery(ctx, a.API(), r, lost, plan) })
	if err != nil {
		return err
	}
	defer run.Close()
	plan.Steps = []cluster.RecoveryStep{}
	for i := range run.Count {
		b, it, err := run.Item(ctx, i, false)
		if err != nil {
			return err
		}
		s := *it.Recovery
		if err := batch.Err(b, it); err == nil {
			a.Note("container %s is recovered on %s", app.Title(it.CTID, it.Name), it.Node)
			if s.To = it.Node; it.Warning != "" {
				a.Warn("container %s: %s", it.CTID, it.Warning)
			}
		} else if _, expected := r.Expect[s.CTID]; expected || s.Problem == "" {
			s.Problem = err.Error()
			a.Warn("%s: %s", s.CTID, s.Problem)
		}
		plan.Steps = append(plan.Steps, s)
	}
	return recovered(a, plan, "were recovered", cli.Partial)
}

func recovered(a *app.Invocation, plan cluster.RecoveryPlan, outcome string, code cli.Code) error {
	text := fmt.Sprintf("%d of %d containers of %s %s", recoverable(plan), len(plan.Steps), plan.Node, outcome)
	if recoverable(plan) < len(plan.Steps) {
		return &cli.Error{Code: code, Message: text, Details: plan}
	}
	return a.Result(plan, "%s", text)
}

func recoverable(plan cluster.RecoveryPlan) int {
	return app.Count(plan.Steps, func(s cluster.RecoveryStep) bool { return s.Problem == "" })
}

// confirmRecovery does not take --yes for the word that the host is off.
func confirmRecovery(a *app.Invocation, node string, hostOff bool) error {
	switch {
	case hostOff:
		return a.Confirmed("Recover them?")
	case !a.Asks():
		return cli.Errorf(cli.Conflict, "nothing was changed: containers may still run on %s; make sure that the host is off, then give --host-is-off", node)
	}
	return a.Confirmed("If %s is only cut off, its containers would run twice. Have you made sure that it is off?", node)
}

func dataSource(s cluster.RecoveryStep) string {
	if s.Source == cluster.FromBackup {
		return fmt.Sprintf("backup %s/%.8s", s.Backup.Repository, s.Backup.ID)
	}
	if s.Copy != "" && !strings.HasPrefix(s.Copy, s.Source) {
		return s.Copy
	}
	return s.Source
}

func printRecovery(a *app.Invocation, plan cluster.RecoveryPlan) {
	g := app.NewGrid("CTID", "NAME", "FROM", "DATA_AGE", "TO", "NOTES")
	for _, s := range plan.Steps {
		g.Add(s.CTID, s.Name, dataSource(s), app.When(s.Problem == "", copyAge(s.Age)), s.To, cmp.Or(s.Problem, strings.Join(s.Warnings, "; ")))
	}
	a.PrintGrid(g)
	if a.JSON { // the operator may be asked about it
		fmt.Fprint(a.Err, g)
	}
}
