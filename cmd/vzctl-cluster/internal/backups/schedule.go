package backups

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func registerRepository(f *pflag.FlagSet, r *vzpb.RepositoryRequest) {
	f.StringVar(&r.Repository, "repository", "", "the restic repository that the nodes know as `NAME`")
	f.StringArrayVar(&r.Exclude, "exclude", nil, "leave out the paths that match `PATTERN`: '/var/cache/*' from the root, '*.tmp' at any depth; can be repeated")
	f.Uint32Var(&r.Keep.Last, "keep-last", 0, "keep the last `N` backups; without any --keep flag, all are kept")
	for unit, to := range map[string]*uint32{"hour": &r.Keep.Hourly, "day": &r.Keep.Daily, "week": &r.Keep.Weekly, "month": &r.Keep.Monthly, "year": &r.Keep.Yearly} {
		f.Uint32Var(to, "keep-"+strings.Replace(unit, "day", "dai", 1)+"ly", 0, "keep the latest backup of each of the last `N` "+unit+"s that have one")
	}
}

func BackupScheduleCommand(a *app.Invocation) *cobra.Command {
	return app.Parent("backup-schedule", "regular, incremental backups to a restic repository",
		setScheduleCommand(a), listSchedulesCommand(a), deleteScheduleCommand(a), skipScheduleCommand(a))
}

func setScheduleCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var scope policyScope
	req := &vzpb.RepositoryRequest{Keep: &vzpb.Retention{}}
	cmd := &cobra.Command{
		Use:   "set CTID|--all|--pool NAME --repository NAME [--schedule CRON] [--keep-daily N ...]",
		Short: "schedule regular backups of a container, on whichever node it is",
		Long: `schedule regular backups of a container, on whichever node it is. This replaces its previous schedule. CRON has cron's five fields, or is @hourly,
@daily, @weekly, @monthly or '@every 6h'. Times are in UTC, unless it begins with a zone such as CRON_TZ=Europe/Berlin.
With --all or --pool it is a policy, which new containers follow too. A container's own schedule comes first, then its pool's, then that of all.`,
		Example: "  vzctl-cluster backup-schedule set web1 --repository offsite --schedule '30 2 * * *' --keep-daily 7 --keep-weekly 4",
		Args:    scope.operands,
		RunE: func(cmd *cobra.Command, args []string) error {
			if req.Repository == "" || req.Schedule == "" {
				return app.Hinted(cmd, "--repository and --schedule must not be empty")
			}
			if err := cluster.ValidateRepository(req.Repository); err != nil {
				return specflags.Usage(err)
			}
			if len(args) == 0 {
				return setPolicy(cmd.Context(), a, &vzpb.BackupPolicyRequest{OpKey: o.Key(), Pool: scope.pool,
					Repository: req.Repository, Schedule: req.Schedule, Keep: req.Keep, Exclude: req.Exclude})
			}
			if err := requirePolicies(cmd.Context(), a, len(req.Exclude) > 0); err != nil {
				return err
			}
			req.OpKey, req.Name = o.Key(), args[0]
			d, err := follow.Submit(cmd.Context(), a, vzpb.ClusterClient.SetBackupSchedule, req)
			if err != nil {
				return err
			}
			warnOfUnknownRepository(cmd.Context(), a, d.Container)
			return follow.Done(a, &o, d, "schedule", "is next backed up at "+app.Stamp(d.Backups.Next))
		},
		ValidArgsFunction: lookup.ByPosition(lookup.CompleteContainers(a)),
	}
	cmd.Flags().StringVar(&req.Schedule, "schedule", "@daily", "when, as a `CRON` expression")
	registerRepository(cmd.Flags(), req)
	scope.register(cmd.Flags())
	return o.Command(cmd)
}

func warnOfUnknownRepository(ctx context.Context, a *app.Invocation, c cluster.Container) {
	n, _ := a.API().Node(ctx, c.Node) // the schedule is set, and 'verify' tells too
	if n.Info.Features.Format >= cluster.Format5 && !n.KnowsRepository(c.Backups.Repository) {
		a.Warn("its node %s has not reported the repository %s; backups fail unless it has restic and %[2]s.env", n.Name, c.Backups.Repository)
	}
}

func deleteScheduleCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var scope policyScope
	cmd := &cobra.Command{
		Use:   "delete CTID|--all|--pool NAME",
		Short: "remove a container's own schedule or skip, or a policy; backups in the repository stay",
		Args:  scope.operands,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return setPolicy(cmd.Context(), a, &vzpb.BackupPolicyRequest{OpKey: o.Key(), Pool: scope.pool, Remove: true})
			}
			d, err := follow.Submit(cmd.Context(), a, vzpb.ClusterClient.SetBackupSchedule, &vzpb.RepositoryRequest{OpKey: o.Key(), Name: args[0]})
			if err != nil {
				return err
			}
			if d.Backups.Policy != "" {
				return follow.Done(a, &o, d, "delete", "now follows the schedule of "+d.Backups.Policy)
			}
			return follow.Done(a, &o, d, "delete", "has no scheduled backups")
		},
		ValidArgsFunction: lookup.ByPosition(lookup.CompleteContainers(a)),
	}
	scope.register(cmd.Flags())
	return o.Command(cmd)
}

// scheduleDoc is a container's schedule in JSON.
type scheduleDoc struct {
	CTID string `json:"ctid"`
	Name string `json:"name,omitempty"`
	cluster.BackupSchedule
}

func keepText(r cluster.Retention) string {
	return cmp.Or(strings.ReplaceAll(strings.Join(r.Flags(), ","), "--keep-", ""), "all")
}

func scheduleColumns() []cli.Column[scheduleDoc] {
	type d = scheduleDoc
	return []cli.Column[d]{
		{Name: "ctid", Title: "CTID", Help: "the container", Right: true, Value: func(r d) any { return r.CTID }},
		{Name: "name", Title: "NAME", Help: "its name", Value: func(r d) any { return r.Name }},
		{Name: "repository", Title: "REPOSITORY", Help: "the repository's name on the nodes", Value: func(r d) any { return r.Repository }},
		{Name: "schedule", Title: "SCHEDULE", Help: "cron expression", Value: func(r d) any { return r.Schedule }},
		{Name: "keep", Title: "KEEP", Help: "retention", Value: func(r d) any { return keepText(r.Keep) }},
		{Name: "policy", Title: "POLICY", Help: "the policy that it follows", Value: func(r d) any { return r.Policy }},
		{Name: "exclude", Title: "EXCLUDE", Help: "paths that are left out", Value: func(r d) any { return strings.Join(r.Exclude.List(), ",") }},
		{Name: "next", Title: "NEXT", Help: "when the next backup is due", Value: func(r d) any { return app.Stamp(r.Next) }},
		{Name: "success", Title: "LAST_SUCCESS", Help: "when the latest good backup began", Value: func(r d) any { return app.Stamp(r.LastSuccess) }},
		{Name: "error", Title: "ERROR", Help: "why the latest attempt failed", Value: func(r d) any { return r.LastError }},
	}
}

func listSchedulesCommand(a *app.Invocation) *cobra.Command {
	l := app.ListFlags{Standard: "ctid,name,repository,schedule,keep,next,success,error"}
	var policies bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "list the schedules, and how their last backups went",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if policies {
				return listPolicies(cmd.Context(), a, &l)
			}
			return app.Table(a, &l, scheduleColumns(), func() (docs []scheduleDoc, err error) {
				all, err := lookup.Containers(cmd.Context(), a, "", "")
				for _, d := range all {
					if d.Backups.Schedule != "" {
						docs = append(docs, scheduleDoc{d.CTID, d.Name, d.Backups})
					}
				}
				return docs, err
			})
		},
	}
	cmd.Flags().BoolVar(&policies, "policies", false, "list the schedules of all containers and of pools instead")
	l.Register(cmd.Flags())
	return cmd
}

// policyScope are the flags that stand in the place of a container.
type policyScope struct {
	all  bool
	pool string
}

func (s *policyScope) register(f *pflag.FlagSet) {
	f.BoolVar(&s.all, "all", false, "the policy of all containers")
	f.StringVar(&s.pool, "pool", "", "the policy of the containers with --pool `NAME`")
}

func (s *policyScope) operands(cmd *cobra.Command, args []string) error {
	switch {
	case !s.all && s.pool == "":
		return app.Operands("CTID")(cmd, args)
	case s.all && s.pool != "" || len(args) > 0:
		return app.Hinted(cmd, "give only one of CTID, --all and --pool")
	case s.pool == "none":
		return app.Hinted(cmd, "containers without a pool follow the policy of --all")
	}
	return nil
}

func setPolicy(ctx context.Context, a *app.Invocation, req *vzpb.BackupPolicyRequest) error {
	resp, err := client.Submit(ctx, a.API(), vzpb.ClusterClient.SetBackupPolicy, req)
	if err != nil {
		return err
	}
	doc, whose := json.RawMessage(resp.Json), "all containers"
	if req.Pool != "" {
		whose = "the pool " + req.Pool
	}
	if req.Remove {
		return a.Result(doc, "the policy of %s is removed", whose)
	}
	if nodes, err := client.Collect(a.API().Nodes(ctx)); err == nil { // the policy is set, and 'verify' tells too
		nodes = slices.DeleteFunc(nodes, func(n client.NodeStatus) bool { return req.Pool != "" && n.Labels[cluster.PoolLabel] != req.Pool })
		if !slices.ContainsFunc(nodes, func(n client.NodeStatus) bool { return n.KnowsRepository(req.Repository) }) {
			a.Warn("no node for %s has reported the repository %s; check both names, and that the nodes have restic and %[2]s.env", whose, req.Repository)
		}
	}
	return a.Result(doc, "the policy of %s is %s to %s", whose, req.Schedule, req.Repository)
}

func listPolicies(ctx context.Context, a *app.Invocation, l *app.ListFlags) error {
	l.Standard = "policy,repository,schedule,keep,exclude"
	type d = cluster.BackupPolicy
	columns := []cli.Column[d]{
		{Name: "policy", Title: "POLICY", Help: "all, or pool/NAME", Value: func(p d) any { return p.ID() }},
		{Name: "repository", Title: "REPOSITORY", Help: "the repository's name on the nodes", Value: func(p d) any { return p.Repository }},
		{Name: "schedule", Title: "SCHEDULE", Help: "cron expression", Value: func(p d) any { return p.Schedule }},
		{Name: "keep", Title: "KEEP", Help: "retention", Value: func(p d) any { return keepText(p.Keep) }},
		{Name: "exclude", Title: "EXCLUDE", Help: "paths that are left out", Value: func(p d) any { return strings.Join(p.Exclude.List(), ",") }},
	}
	return app.Table(a, l, columns, func() ([]d, error) { return a.API().BackupPolicies(ctx) })
}

// requirePolicies fails under a leader that would ignore --exclude or a skip, since it has no policies either.
func requirePolicies(ctx context.Context, a *app.Invocation, needed bool) (err error) {
	if needed {
		_, err = a.API().BackupPolicies(ctx)
	}
	return err
}

func skipScheduleCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	return o.Command(&cobra.Command{
		Use:   "skip CTID",
		Short: "mark a container as needing no backups: no policy applies, and 'verify' does not report it",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := requirePolicies(cmd.Context(), a, true); err != nil {
				return err
			}
			return follow.Apply(cmd.Context(), a, vzpb.ClusterClient.SetBackupSchedule, &vzpb.RepositoryRequest{OpKey: o.Key(), Name: args[0], Skip: true},
				"has no scheduled backups")
		},
	})
}
