// Package migration has the commands that move containers, check whether they can move, and list their moves.
package migration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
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

func MigrateCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var which follow.Selection
	var cancel, rehearse bool
	req := &vzpb.MigrateRequest{Mode: cluster.ModeAuto}
	cmd := &cobra.Command{
		Use:   "migrate " + follow.SelectionUse + " [--to NODE]",
		Short: "move containers to another node, running ones live",
		Long: `move containers to another node, running ones live: processes, memory and open connections go along.
Until the container is committed to the new node any failure leaves it running on the source (exit code 4).
If its memory is lost after that, because a node dies, it is restarted from its disk, and the message says so (exit code 8).
If it cannot be started there, it is left failed and can be moved back (exit code 8).
If it passed its health check before the move and fails it afterwards, the exit code is 8 too, and later containers of the command stay.
One that cannot move live, for example because it uses a device or runs containers itself, can be moved with --mode restart.
A terminal gets a bar, and at the end the downtime. A script gets one line on stderr for each phase, and at the end what took
how long, as does --verbose. Ctrl-C detaches, the migration continues. Several containers are moved one after the other;
an affinity group leaves its node only if all of it is named. --tag and --node select the containers that match all of them and are not on
the target already. Of two operands without --to, one that names a node is the target; a name of both a node and a container is refused.
A migration waits in phase pending, with the container running, until both nodes have a free slot: see 'job limits'.`,
		Example: "  vzctl-cluster migrate web1 --to n2\n  vzctl-cluster migrate 101,102 --to n2 --bwlimit 50M\n  vzctl-cluster migrate db1 --to n3 --max-downtime 200ms\n  vzctl-cluster migrate --tag shop --to n3",
		Args:    which.Operands,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 && !cancel && !cmd.Flags().Changed("to") {
				var err error
				if args, req.To, err = splitTarget(cmd.Context(), a, args); err != nil {
					return err
				}
			}
			names := follow.Named(args)
			if cancel && which.Given() {
				return app.Hinted(cmd, "--cancel takes a container, not --tag or --node")
			}
			if cancel {
				return cancelMigration(a, cmd, &o, names)
			}
			if req.To == "" && cmd.Flags().Changed("to") {
				return app.Hinted(cmd, "--to is empty")
			}
			if req.Audit {
				if err := a.API().RequireFormat(cmd.Context(), cluster.Format5, "--audit"); err != nil {
					return err
				}
			}
			if err := CheckStandby(cmd.Context(), a, req.Standby); err != nil {
				return err
			}
			if which.Given() || len(names) > 1 {
				return migrateAll(cmd.Context(), a, &o, rehearse, which.Request(&o, names, &vzpb.RunBatchRequest{Migrate: req}))
			}
			d, err := migrate(cmd.Context(), a, &o, req, rehearse, names[0])
			if err != nil {
				return err
			}
			return Migrated(a, d)
		},
		ValidArgsFunction: lookup.ByPosition(lookup.CompleteContainers(a)),
	}
	f := cmd.Flags()
	f.StringVar(&req.To, "to", "", "the `NODE` to move to (default: the scheduler chooses)")
	f.Var(&app.Param{Kind: strings.Join(cluster.Modes, "|"), Parse: func(v string) error {
		if req.Mode = v; !slices.Contains(cluster.Modes, v) {
			return errors.New("not one of " + strings.Join(cluster.Modes, ", "))
		}
		return nil
	}}, "mode", "precopy: memory is copied while the container runs; stopcopy: while it is frozen; "+
		"postcopy: memory that changed meanwhile is fetched after it resumes on the target, and is lost if the source dies before that; "+
		"restart: it is stopped, and started at the target; cold: it is stopped already; auto: precopy if both hosts can, cold if it is stopped (default auto)")
	f.Var(app.SizeFlag(&req.Bwlimit), "bwlimit", "at most this many bytes per second; 0: no limit")
	f.Var(app.DurationFlag(&req.MaxDowntimeNs), "max-downtime",
		"abort (exit code 4) if the estimated or the actual downtime exceeds this, such as 200ms (default: no limit, and the masters' --migration-downtime is the target)")
	f.Var(app.Checked("NAME|local", &req.Storage, specflags.NonEmpty), "storage",
		"copy its root and all its volumes to this shared storage, or to the target's own disk")
	f.BoolVar(&req.CloseSessions, "close-sessions", false, "warn open exec and enter sessions, and close them after 5 s")
	req.Throttle = f.Bool("throttle", true, ThrottleHelp)
	f.BoolVar(&req.Audit, "audit", false, AuditHelp)
	StandbyFlag(f, &req.Standby)
	f.BoolVar(&rehearse, "rehearse", false, "do everything up to just before the commit, then abort, and print the downtime; exit code 0 if it would have moved")
	which.Register(cmd)
	o.RegisterWait(f, 0)
	f.BoolVar(&cancel, "cancel", false, "abort the container's migration and leave it on its node; exit code 4 after the commit")
	return cmd
}

const ThrottleHelp = "give a container less CPU time if pre-copy would miss the downtime goal; --throttle=false turns that off"

const AuditHelp = "compare all that the kernel shows of the frozen source and the restored target, and abort on a difference; lengthens the downtime"

// StandbyFlag leaves order nil unless the flag is given.
func StandbyFlag(f *pflag.FlagSet, order **bool) {
	f.BoolFunc("standby", "restore the processes on the target while the container runs, so that sleeping ones add little to the downtime; "+
		"--standby=false turns that off (default: as the source's agent is set)", func(v string) error {
		on, err := strconv.ParseBool(v)
		*order = &on
		return err
	})
}

// CheckStandby fails if the masters would ignore the order.
func CheckStandby(ctx context.Context, a *app.Invocation, order *bool) error {
	if order == nil {
		return nil
	}
	return a.API().RequireFormat(ctx, cluster.Format6, "--standby")
}

// migrate orders one migration and follows it as o says.
func migrate(ctx context.Context, a *app.Invocation, o *app.Order, req *vzpb.MigrateRequest, rehearse bool, name string) (Doc, error) {
	req.OpKey, req.Name, req.DryRun = o.Key(), name, o.DryRun
	begin := vzpb.ClusterClient.Migrate
	if rehearse {
		begin = vzpb.ClusterClient.RehearseMigration
	}
	resp, err := client.Submit(ctx, a.API(), begin, req)
	a.WarnAll(resp.GetWarnings())
	d, err := client.Record[Doc](resp, err)
	if err != nil {
		return d, RehearsalError(rehearse, err)
	}
	if req.Storage != "" && d.Storage == nil {
		return d, cli.Errorf(cli.Partial, "container %s: the masters ignore --storage, so its migration keeps the storage; upgrade them", d.CTID)
	}
	d.Op, d.DryRun, d.Detached = o.Key(), o.DryRun, o.Detach && !o.DryRun
	if d.DryRun || d.Detached {
		return d, nil
	}
	return Follow(ctx, a, o, d.ID)
}

// Migrated prints the result of one migration.
func Migrated(a *app.Invocation, d Doc) error {
	a.Say("%s", migratedLine(d))
	d.warned = warnOfIdentity(a, d.CTID, d.Stats.IdentityWarning)
	if d.NoWayBack != "" {
		text := "it has no live way back: " + d.NoWayBack
		a.Warn("container %s: %s", d.CTID, text)
		cluster.Diagnose(cluster.CodeOneWay, cluster.ContainerRef(d.CTID)).AddTo(&d.Warnings, &d.WarningDiagnostics, text)
	}
	if note, found := d.HealthNote(); note != "" && d.Health.State != cluster.HealthFailed { // that is an error
		a.Warn("container %s %s", d.CTID, note)
		found.AddTo(&d.Warnings, &d.WarningDiagnostics, "it "+note)
	}
	switch {
	case d.Detached:
	case a.Brief():
		return printCost(a, d)
	case !d.DryRun:
		return printStages(a, d)
	case cluster.Live(d.Mode) && len(d.Predicted.Ways) > 0:
		if d.Predicted.Guess {
			a.Say("Nothing was moved in this cluster yet, so this is a guess:")
		}
		g := app.NewGrid("WAY", ">FROZEN", ">TOTAL")
		for _, c := range d.Predicted.Ways {
			g.Add(c.Way, cli.Millis(c.Frozen), cli.Millis(c.Duration))
		}
		a.PrintGrid(g)
	}
	return a.Answer(d)
}

func migratedLine(d Doc) string {
	text := fmt.Sprintf("container %s runs on %s", d.CTID, d.Target)
	if d.Mode == cluster.ModeCold {
		text = fmt.Sprintf("container %s is on %s, stopped", d.CTID, d.Target)
	}
	switch {
	case d.DryRun:
		text = fmt.Sprintf("container %s would be moved from %s to %s (%s); nothing was changed", d.CTID, d.Source, d.Target, d.Mode)
	case d.Detached:
		text = fmt.Sprintf("migration %s of container %s to %s has begun; follow it with 'vzctl-cluster job wait %s'", d.ID, d.CTID, d.Target, d.Op)
	case d.Rehearse && d.Mode == cluster.ModeCold:
		text = fmt.Sprintf("rehearsed: container %s would have moved to %s; it stays on %s, stopped", d.CTID, d.Target, d.Source)
	case d.Rehearse:
		text = fmt.Sprintf("rehearsed: container %s would have moved to %s; after %s of downtime it is still running on %s", d.CTID, d.Target, cli.Millis(d.Stats.Frozen), d.Source)
	}
	if d.Storage != nil && !d.DryRun && !d.Detached && !d.Rehearse {
		text += ", on the storage " + cmp.Or(*d.Storage, cluster.StorageLocal)
	}
	return text
}

// migrateAll moves containers one after the other. One that can't be moved, or has lost its memory by that, doesn't stop the others.
// One that is left unhealthy does.
func migrateAll(ctx context.Context, a *app.Invocation, o *app.Order, rehearse bool, r *vzpb.RunBatchRequest) error {
	if r.Action = cluster.BatchMigrate; rehearse {
		r.Action = cluster.BatchRehearse
	}
	show := func(a *app.Invocation, o *app.Order, it cluster.BatchItem, planned []byte) (err error) {
		var d Doc
		switch {
		case o.DryRun:
			if err = client.Decode(planned, &d.Migration); it.Warning != "" {
				a.Warn("container %s: %s", it.CTID, it.Warning)
			}
		case o.Detach:
			first, enough := context.WithCancel(ctx)
			defer enough()
			if d.Migration, err = a.API().AwaitMigration(first, it.Migration, func(cluster.Migration, *vzpb.Progress) { enough() }); d.ID != "" {
				err = nil
			}
			err = o.Lost(ctx, err, "migration "+it.Migration)
		default:
			d, err = Follow(ctx, a, o, it.Migration)
		}
		if d.Op, d.DryRun, d.Detached = o.Key(), o.DryRun, o.Detach && !o.DryRun; err == nil || (d.Lost() || d.Health.State == cluster.HealthFailed) && a.JSON {
			err = cmp.Or(Migrated(a, d), err)
		}
		return err
	}
	return follow.Each(ctx, a, o, r, follow.Several{Done: "moved", List: "migrations", Live: true, Show: show})
}

// RehearsalError explains the answer of a master that knows no rehearsals.
func RehearsalError(rehearse bool, err error) error {
	if rehearse && client.IsUnsupported(err) {
		return &cli.Error{Code: cli.Conflict, Op: cli.AsError(err).Op, Message: "--rehearse: not all masters support this yet; upgrade all masters first"}
	}
	return err
}

// cancelMigration cancels the open migration of a container.
func cancelMigration(a *app.Invocation, cmd *cobra.Command, o *app.Order, names []string) error {
	if other := app.FirstChanged(cmd, "cancel", "detach", "wait", "op-key"); other != "" {
		return app.Hinted(cmd, "--cancel does not go with --"+other)
	}
	if len(names) > 1 {
		return app.Hinted(cmd, "--cancel takes one container; repeat the command for each")
	}
	d, err := lookup.Container(cmd.Context(), a, names[0])
	if err != nil {
		return err
	}
	if d.Migration == "" {
		return cli.Errorf(cli.Conflict, "container %s has no migration to cancel; it is on %s. 'job cancel' ends a list of moves", cli.Title(&d.Container), d.Node)
	}
	return follow.CancelJob(cmd.Context(), a, o, "migration/"+d.Migration)
}
