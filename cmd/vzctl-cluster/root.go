package main

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/access"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/backups"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/containers"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/guest"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/health"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/hosts"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/imports"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/jobs"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/maintenance"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/migration"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/networks"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/planning"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/recovery"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/state"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/tasks"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/templates"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// rootCommand builds the whole tree of commands.
func rootCommand(a *app.Invocation) *cobra.Command {
	root := &cobra.Command{
		Use:   "vzctl-cluster",
		Short: "run system containers on a cluster and move them live",
		Long: `vzctl-cluster runs system containers on a cluster of hosts and moves them live from host to host.
CTID is a container's number or its name.`,
		Version:           cluster.Version,
		SilenceErrors:     true,
		SilenceUsage:      true,
		DisableAutoGenTag: true,
	}
	root.SetVersionTemplate("{{.Version}}\n")
	p := root.PersistentFlags()
	p.StringVar(&a.Masters, "masters", "", "addresses of the masters, `HOST:PORT,...` (default: those of the context); a node's will do, with its port")
	p.StringVar(&a.ContextName, "context", "", "use the context `NAME` (default: VZ_CONTEXT, or what 'context use' says)")
	p.StringVar(&a.Config, "config", "", "use the context in this `FILE` (default: VZ_CONFIG)")
	p.BoolVarP(&a.JSON, "json", "j", false, "one JSON document on stdout, and nothing else there")
	p.BoolVarP(&a.Yes, "yes", "y", false, "don't ask before something is destroyed")
	p.BoolVar(&a.Quiet, "quiet", false, "don't print the line that confirms a change")
	p.BoolVar(&a.Verbose, "verbose", false, "on a terminal, also print the stages, modes and scores of moves, as scripts get them")
	p.BoolVar(&a.Stale, "stale", false, "for read-only commands: accept any master's data, without a leader or quorum; stderr shows its age")
	p.Var(app.DurationFlag(&a.Timeout), "timeout", "how long to look for a master that answers (default 60s for changes, 10s for read-only commands)")
	root.MarkFlagsMutuallyExclusive("context", "config")
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		e := cli.AsError(app.Hinted(cmd, err.Error()+flagHint(cmd, err)))
		if bad, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
			e.Diagnostic = cluster.Diagnostic{Code: cluster.CodeInvalid}.At(bad.GetFlag().Name, bad.GetValue())
		}
		return e
	})
	addGroup(root, "Daily", containers.ListCommand(a), containers.ShowCommand(a), containers.CreateCommand(a), containers.SetCommand(a),
		containers.StartCommand(a), containers.StopCommand(a), containers.RestartCommand(a), containers.DestroyCommand(a),
		guest.EnterCommand(a), guest.ExecCommand(a), migration.MigrateCommand(a), health.VerifyCommand(a))
	addGroup(root, "More Container", guest.ConsoleCommand(a), guest.LogsCommand(a), tasks.RebuildCommand(a),
		guest.FileCommand(a), guest.RunscriptCommand(a), backups.CloneCommand(a),
		tasks.SuspendCommand(a), tasks.ResumeCommand(a), imports.ImportCommand(a), imports.ImportOpenVZCommand(a),
		templates.Command(a), networks.Command(a), networks.SecurityGroupCommand(a))
	addGroup(root, "Storage and Backup", tasks.SnapshotCommand(a), tasks.VolumeCommand(a), containers.LayoutCommand(a), backups.BackupCommand(a),
		backups.RestoreBackupCommand(a), backups.BackupScheduleCommand(a), tasks.CancelCommand(a))
	addGroup(root, "Host Maintenance", hosts.NodeCommand(a), maintenance.EvacuateCommand(a), maintenance.RestoreNodeCommand(a), maintenance.RollingCommand(a),
		migration.CheckCommand(a), planning.PlacementCommand(a), planning.RebalanceCommand(a), planning.CapacityCommand(a), planning.DumpCommand(a),
		planning.SimulateCommand(a))
	addGroup(root, "Monitoring", health.StatusCommand(a), health.TopCommand(a), health.EventsCommand(a), health.NotifyCommand(a),
		jobs.Command(a), migration.MigrationsCommand(a), migration.HistoryCommand(a), access.UICommand(a),
		containers.InventoryCommand(a))
	addGroup(root, "Recovery", recovery.HACommand(a), recovery.CopiesCommand(a), recovery.FailoverCommand(a), recovery.DropKeptCommand(a),
		recovery.AdoptCommand(a))
	addGroup(root, "Administration", access.ContextCommand(a), access.UserCommand(a), access.APITokenCommand(a), access.TokenCommand(a),
		access.AuditCommand(a), access.CACommand(a), hosts.MasterCommand(a), hosts.GossipCommand(a),
		state.Command(a))
	addGroup(root, "Other", versionCommand(a))
	root.SetHelpCommandGroupID("Other")
	root.SetCompletionCommandGroupID("Other")
	root.SetUsageFunc(usage)
	derive(a, root)
	return root
}

func versionCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{Use: "version", Short: "print this program's version; 'status' has the masters'", RunE: func(*cobra.Command, []string) error {
		a.Quiet = false // it is the answer
		return a.Result(map[string]string{"version": cluster.Version}, "%s", cluster.Version)
	}}
}

// group is what a command that only has sub-commands does: it is always wrong usage.
func group(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		var names []string
		for _, c := range cmd.Commands() {
			if c.IsAvailableCommand() && (cmd.HasParent() || c.GroupID == "Daily") {
				names = append(names, c.Name())
			}
		}
		return app.Hinted(cmd, "command missing; use one of "+strings.Join(names, ", "))
	}
	text := fmt.Sprintf("unknown command %q", args[0])
	cmd.SuggestionsMinimumDistance = 2
	if s := cmd.SuggestionsFor(args[0]); len(s) > 0 {
		text += ", perhaps " + strings.Join(s, " or ")
	}
	return app.Hinted(cmd, text)
}

// plainOperands matches a usage line up to its first word that is neither NAME nor [NAME].
var plainOperands = regexp.MustCompile(`^\S+ ((?:[A-Z]+ )*)(?:\[([A-Z]+)\] )?`)

// derive fills in what cmd and those below it leave out. The operands are those of its usage line, and CTID and NODE are completed.
func derive(a *app.Invocation, cmd *cobra.Command) {
	if cmd.RunE == nil {
		cmd.Args, cmd.RunE = cobra.ArbitraryArgs, group
		aliasCommands(cmd)
	}
	aliasFlags(cmd.Flags())
	m := plainOperands.FindStringSubmatch(cmd.Use + " ")
	required, all := strings.Fields(m[1]), strings.Fields(m[1]+m[2])
	if cmd.Args == nil {
		cmd.Args = func(cmd *cobra.Command, args []string) error {
			if len(args) > len(required) {
				return app.Operands(all...)(cmd, args)
			}
			return app.Operands(required...)(cmd, args)
		}
	}
	if cmd.ValidArgsFunction == nil {
		cmd.ValidArgsFunction = map[string]cobra.CompletionFunc{"CTID": lookup.ByPosition(lookup.CompleteContainers(a)), "NODE": lookup.ByPosition(lookup.CompleteNodes(a))}[cmp.Or(all...)]
	}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if value, _ := pflag.UnquoteUsage(f); strings.HasPrefix(value, "NODE") {
			_ = cmd.RegisterFlagCompletionFunc(f.Name, lookup.CompleteNodes(a)) // fails only for a flag that does not exist
		}
	})
	work := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := explainUnits(a, cmd.Flags(), func() error { return work(cmd, args) })
		if err == nil || errors.As(err, new(app.ExitError)) {
			return err
		}
		return cli.AsError(err) // an error of no known kind is a fault of ours, not of the usage
	}
	for _, below := range cmd.Commands() {
		derive(a, below)
	}
}
