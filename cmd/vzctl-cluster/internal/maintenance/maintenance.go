// Package maintenance has the commands that take nodes out of service and back: evacuate, restore and rolling.
package maintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/migration"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// maintenanceDoc is an evacuation or a restore in JSON.
type maintenanceDoc struct {
	cluster.MaintenanceStatus
	Op string `json:"op,omitempty"`
}

// maintenancePoll is how often a monitor asks for a job's progress.
const maintenancePoll = 250 * time.Millisecond

// maintenanceFlags adds the options that evacuate, restore and rolling share.
func maintenanceFlags(f *pflag.FlagSet, defaultFallback cluster.Fallback) *vzpb.MaintenanceOptions {
	o := &vzpb.MaintenanceOptions{Overrides: map[string]string{}}
	f.Var(&app.Param{Kind: "[CTID=]POLICY", Parse: func(v string) error {
		name, policy, override := strings.Cut(v, "=")
		if override {
			o.Overrides[name] = policy
		} else {
			o.Fallback, policy = v, v
		}
		return cmp.Or(specflags.NonEmpty(name), specflags.NonEmpty(policy), cluster.Fallback(policy).Validate())
	}}, "fallback", "refuse, leave, restart or stop what cannot move live; can be repeated for single containers (default "+string(defaultFallback)+")")
	f.Var(app.DurationFlag(&o.MaxDowntimeNs), "max-downtime", "do not freeze a container whose downtime is expected to be longer")
	f.Var(app.SizeFlag(&o.Bwlimit), "bwlimit", "bytes per second for all moves together")
	f.VarPF(negated{&o.NoThrottle}, "throttle", "", migration.ThrottleHelp).NoOptDefVal = "true"
	migration.StandbyFlag(f, &o.Standby)
	f.Int32Var(&o.Parallel, "parallel", 0, "at most `N` moves at a time (default: as many as the cluster's migration limits allow)")
	f.Var(app.DurationFlag(&o.DeadlineNs), "deadline", "cancel the moves that have not finished after this time")
	f.BoolVar(&o.KeepSessions, "keep-sessions", false, "treat open exec and enter sessions as blockers instead of closing them")
	f.BoolVar(&o.IgnoreHealth, "ignore-health", false, "do not pause when a guest that was healthy fails its health check after its move")
	LatitudeFlags(f, &o.NoMakeRoom, func(k cluster.RuleKind) { o.Relax = append(o.Relax, string(k)) })
	f.StringVarP(&o.Reason, "reason", "m", "", "the reason, shown to other users, `TEXT`")
	return o
}

// negated is a boolean flag that stores its opposite.
type negated struct{ off *bool }

func (negated) Type() string     { return "bool" }
func (n negated) String() string { return strconv.FormatBool(!*n.off) }

func (n negated) Set(v string) error {
	on, err := strconv.ParseBool(v)
	*n.off = !on
	return err
}

// maintenanceActions are the flags that act on a node's existing job.
var maintenanceActions = [][2]string{
	{"monitor", "follow the node's latest job"},
	{"pause", "start no more moves; those in flight finish"},
	{"resume", "continue a paused job"},
	{"cancel", "end the job and abort the moves that are not committed"},
}

func registerMaintenanceActions(f *pflag.FlagSet) {
	for _, action := range maintenanceActions {
		f.Bool(action[0], false, action[1])
	}
}

// maintenanceAction returns the action that was asked for, or "".
func maintenanceAction(cmd *cobra.Command) string {
	for _, action := range maintenanceActions {
		if on, _ := cmd.Flags().GetBool(action[0]); on {
			return action[0]
		}
	}
	return ""
}

// controlMaintenance carries out an action on a node's latest job.
func controlMaintenance(a *app.Invocation, cmd *cobra.Command, o *app.Order, nodes []string, action string) error {
	ctx := cmd.Context()
	if err := app.OnlyWith(cmd, action, "detach", "wait", "rehearse"); err != nil {
		return err
	}
	latest, err := Get(ctx, a, &vzpb.GetMaintenanceRequest{Node: nodes[0]})
	kind := cluster.MaintenanceKind(cmd.Name())
	if rehearse, _ := cmd.Flags().GetBool("rehearse"); rehearse { // never without it: exit code 0 would say that the node is empty
		kind = cluster.Rehearsal
	}
	switch {
	case err != nil:
		return err
	case latest.Kind != kind || slices.ContainsFunc(nodes, func(n string) bool { return !slices.Contains(latest.Nodes, n) }):
		return cli.Errorf(cli.Conflict, "the latest job of %s is another one; use '%s --%s' for it", nodes[0], latest.Summary(), action)
	case action == "monitor":
		return Await(ctx, a, o, latest)
	}
	d := maintenanceDoc{Op: o.Key()}
	req := &vzpb.ControlMaintenanceRequest{OpKey: o.Key(), Id: latest.ID, Node: nodes[0], Action: action}
	if d.MaintenanceStatus, err = client.SubmitRecord[cluster.MaintenanceStatus](ctx, a.API(), vzpb.ClusterClient.ControlMaintenance, req); err != nil {
		return err
	}
	switch {
	case action == "pause":
		return a.Result(d, "%s is paused; moves in flight finish", d.Summary())
	case action == "resume" || o.Detach:
		return Await(ctx, a, o, d)
	}
	if d, err = followMaintenance(ctx, a, o, d); err != nil {
		return err
	}
	return printMaintenance(a, d)
}

func Get(ctx context.Context, a *app.Invocation, req *vzpb.GetMaintenanceRequest) (d maintenanceDoc, err error) {
	return client.QueryRecord[maintenanceDoc](ctx, a.API().Patient(), vzpb.ClusterClient.GetMaintenance, req)
}

// submitMaintenance creates a job, and waits as o says. The call has no time limit, since the agents check every container first.
func submitMaintenance[Req client.Keyed](ctx context.Context, a *app.Invocation, o *app.Order, m client.Method[Req, *vzpb.MaintenanceResponse], req Req) error {
	d, err := client.SubmitRecord[maintenanceDoc](ctx, a.API().Untimed(), m, req)
	if err != nil {
		return err
	}
	d.Op = o.Key()
	return Await(ctx, a, o, d)
}

// Await follows a job unless o detaches, prints it, and turns its outcome into the exit code.
func Await(ctx context.Context, a *app.Invocation, o *app.Order, d maintenanceDoc) error {
	a.WarnAll(d.Warnings)
	if o.Detach && d.State.Open() {
		return a.Result(d, "job maintenance/%s is running; follow it with 'vzctl-cluster %s --monitor'", d.ID, d.Summary())
	}
	d, err := followMaintenance(ctx, a, o, d)
	if err != nil {
		return err
	}
	failure := client.MaintenanceError(d.Maintenance)
	if e, failed := errors.AsType[*cli.Error](failure); failed {
		e.Op, e.Details = d.Op, d
	} else if o.DryRun && d.Incomplete != "" {
		failure = &cli.Error{Code: cli.Conflict, Details: d, Message: d.Summary() + " would not be complete: " + d.Incomplete + "; nothing was changed"}
	}
	if failure != nil && a.JSON {
		return failure
	}
	return cmp.Or(printMaintenance(a, d), failure)
}

// followMaintenance shows a job's progress until it has ended.
func followMaintenance(ctx context.Context, a *app.Invocation, o *app.Order, d maintenanceDoc) (maintenanceDoc, error) {
	if !d.State.Open() {
		return d, nil
	}
	ctx, cancel := o.Limit(ctx)
	defer cancel()
	bar := a.NewBar(d.Summary())
	defer bar.Close()
	monitor(bar, d.MaintenanceStatus)
	var err error
	if d.MaintenanceStatus, err = a.API().AwaitMaintenance(ctx, d.MaintenanceStatus, func(s cluster.MaintenanceStatus) { monitor(bar, s) }); err != nil {
		return d, detachedFrom(ctx, err, d.Op, fmt.Sprintf("the job continues; follow it with 'vzctl-cluster %s --monitor'", d.Summary()))
	}
	return d, nil
}

// detachedFrom is the error of a client that no longer follows a job.
func detachedFrom(ctx context.Context, cause error, op, advice string) error {
	why := "detached"
	if ctx.Err() == nil {
		why += " (" + cause.Error() + ")"
	}
	return &cli.Error{Code: cli.UnknownOutcome, Op: op, Retryable: true, Message: why + ": " + advice}
}

// LatitudeFlags adds the options that say how far an evacuation may go.
func LatitudeFlags(f *pflag.FlagSet, noMakeRoom *bool, relax func(cluster.RuleKind)) {
	f.BoolVar(noMakeRoom, "no-make-room", false, "move no other container to make room")
	f.Var(app.RulesFlag(relax), "relax", "break rules of anti-affinity, affinity or constraint where no plan keeps them; 'restore' satisfies them again")
}
