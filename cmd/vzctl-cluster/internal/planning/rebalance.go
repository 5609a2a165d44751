// Package planning has the commands that ask the scheduler: rebalance, capacity, dump and simulate.
package planning

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// planDoc is a plan in JSON.
type planDoc struct {
	cluster.Plan
	Op     string `json:"op,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

func RebalanceCommand(a *app.Invocation) *cobra.Command {
	o := app.Order{}
	req := &vzpb.RebalanceRequest{}
	var execute, dry bool
	cmd := &cobra.Command{
		Use:   "rebalance [-X] [-l N] [-g GAIN]",
		Short: "plan the moves that even out the nodes; with -X run them",
		Long: `plan the moves that even out the nodes, and print them as numbered steps: what each moves, what it is expected to cost, and why. Scripts and
--verbose also get the cluster's objective after it (debt, heat and spread, compared in this order; less is better). Nothing is changed without -X.
With -X the plan is stored, and the masters make its moves as live migrations, even if this command exits: Ctrl-C detaches. After
each step the cluster is no worse than before, so a plan can be stopped anywhere: 'rebalance stop'.
Automatic rebalancing is configured with 'rebalance set'.`,
		Example: "  vzctl-cluster rebalance\n  vzctl-cluster rebalance -X -l 10",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if execute && dry {
				return app.Hinted(cmd, "-X and --dry-run exclude each other")
			}
			req.DryRun, o.DryRun = !execute, dry
			return rebalance(cmd.Context(), a, &o, req)
		},
	}
	f := cmd.Flags()
	f.BoolVarP(&execute, "execute", "X", false, "carry the plan out")
	f.BoolVar(&dry, "dry-run", false, "only print the plan, as without -X, but fail if -X or one of its moves would be refused")
	f.VarP(app.Parsed("N", &req.MaxMoves, app.UpTo[uint32](math.MaxInt32)), "max-moves", "l", "at most this many moves")
	f.VarP(&app.Param{Kind: "GAIN", Parse: func(v string) (err error) {
		if req.MinGain, err = strconv.ParseFloat(v, 64); err != nil || req.MinGain <= 0 || req.MinGain > 1 {
			return errors.New("not a number above 0 and up to 1")
		}
		return nil
	}}, "min-gain", "g", "no move that improves the spread by less")
	o.Register(f)
	f.BoolVar(&o.Detach, "detach", false, "don't wait for the end of the plan")
	f.Var(app.DurationFlag(&o.Wait), "wait", "how long to wait for its end (default: no limit); the plan continues afterwards")
	cmd.AddCommand(rebalanceSetCommand(a), rebalanceStatusCommand(a, false), rebalanceStatusCommand(a, true), planCommand(a, "approve"), planCommand(a, "stop"))
	return cmd
}

func rebalance(ctx context.Context, a *app.Invocation, o *app.Order, req *vzpb.RebalanceRequest) error {
	var d planDoc
	var err error
	if req.DryRun {
		d, err = client.QueryRecord[planDoc](ctx, a.API(), vzpb.ClusterClient.Rebalance, req)
	} else {
		req.OpKey = o.Key()
		d, err = client.SubmitRecord[planDoc](ctx, a.API(), vzpb.ClusterClient.Rebalance, req)
	}
	if err != nil {
		return err
	}
	d.Op, d.DryRun = req.OpKey, req.DryRun
	if o.DryRun && d.State == cluster.PlanStopped {
		return &cli.Error{Code: cli.Conflict, Message: d.Reason, Details: d}
	}
	if !req.DryRun && len(d.Steps) > 0 && !o.Detach {
		return followPlan(ctx, a, o, d)
	}
	printPlan(a, d.Plan)
	if len(d.Steps) > 0 && req.DryRun {
		a.Say("nothing was changed; 'rebalance -X' creates such a plan and runs it")
	} else if len(d.Steps) > 0 {
		a.Say("plan %s is being carried out; 'rebalance status' shows its progress, 'rebalance stop' stops it", d.ID)
	}
	return a.Answer(d)
}

// followPlan shows what becomes of each step until the plan has ended.
func followPlan(ctx context.Context, a *app.Invocation, o *app.Order, d planDoc) error {
	brief := a.Brief() && !a.JSON
	progress := a.NewMeter()
	defer progress.Close()
	if brief {
		a.WarnAll(d.Warnings)
	} else {
		printPlan(a, d.Plan)
	}
	wctx, cancel := o.Limit(ctx)
	defer cancel()
	said := make([]cluster.StepState, len(d.Steps))
	for {
		for i, s := range d.Steps {
			if s.State == said[i] || s.State == cluster.StepWaiting || brief && s.Error == "" {
				continue
			}
			said[i] = s.State
			progress.Close()
			a.Note("step %d: container %s from %s to %s: %s", i+1, s.CTID, s.From, s.To, stepText(s))
		}
		if !d.State.Open() {
			progress.Close()
			break
		}
		if brief {
			progress.Show(&vzpb.Progress{What: fmt.Sprintf("plan %s: %d of %d moves done", d.ID, app.Count(d.Steps, moved), len(d.Steps))})
		}
		if wait.Sleep(wctx, 500*time.Millisecond) != nil {
			return &cli.Error{Code: cli.UnknownOutcome, Op: o.Key(), Retryable: true,
				Message: fmt.Sprintf("plan %s continues; 'rebalance status' shows its progress, 'rebalance stop' stops it", d.ID)}
		}
		st, err := rebalanceStatus(wctx, a, true)
		if err != nil {
			return o.Lost(ctx, err, "plan "+d.ID)
		}
		for _, p := range st.Plans {
			if p.ID == d.ID {
				d.Plan = p
			}
		}
	}
	return planEnded(a, d)
}

// planEnded prints how a plan has ended: an error if not all of it was done.
func planEnded(a *app.Invocation, d planDoc) error {
	done := app.Count(d.Steps, moved)
	lost := app.Count(d.Steps, func(s cluster.PlanStep) bool { return moved(s) && s.Error != "" })
	unhealthy := app.Count(d.Steps, func(s cluster.PlanStep) bool { return s.Diagnostic.Code == cluster.CodeUnhealthyAfterMove })
	if done == len(d.Steps) && lost == 0 {
		return a.Result(d, "plan %s is done: %d containers were moved", d.ID, done)
	}
	e := cli.Errorf(cli.Partial, "plan %s: %d of %d containers were moved", d.ID, done, len(d.Steps))
	if lost > unhealthy {
		e.Message += fmt.Sprintf(", and %d of them had to be restarted", lost-unhealthy)
	}
	if unhealthy > 0 {
		e.Message += fmt.Sprintf(", and %d of them failed the health check", unhealthy)
	}
	if d.Reason != "" {
		e.Message += " (" + d.Reason + ")"
	}
	e.Op, e.Details = d.Op, d
	return e
}

func moved(s cluster.PlanStep) bool { return s.State == cluster.StepDone }

func stepText(s cluster.PlanStep) string {
	text := string(s.State)
	switch {
	case s.State == cluster.StepDone:
		text += fmt.Sprintf(", frozen for %s (expected %s)", cli.Millis(s.Frozen), cli.Millis(s.Predicted.Frozen))
		if s.Error != "" {
			text += "; " + s.Error
		}
	case s.Error != "":
		text += ": " + s.Error
	}
	return text
}

// printPlan prints the steps as hbal does.
func printPlan(a *app.Invocation, p cluster.Plan) {
	if a.JSON { // the document has the warnings too
		return
	}
	defer a.WarnAll(p.Warnings)
	if len(p.Steps) == 0 {
		if a.Brief() {
			p.Objective, p.Reason = "", cmp.Or(p.Reason, "no move would improve the balance enough")
		}
		a.Print("nothing to move: %s\n", strings.TrimSpace(p.Objective+"\n"+cli.Line(p.Reason)))
		return
	}
	g := app.NewGrid(">STEP", "CONTAINER", "MOVE", "OBJECTIVE AFTER", ">FROZEN", ">BYTES", "STATE", "WHY")
	g.HideIf(a.Brief(), "OBJECTIVE AFTER")
	var bytes uint64
	var frozen time.Duration
	for i, s := range p.Steps {
		cost := s.Predicted
		bytes, frozen = bytes+cost.Bytes, frozen+cost.Frozen
		g.Add(fmt.Sprintf("%d.", i+1), app.Title(s.CTID, s.Name), s.From+" => "+s.To+app.When(s.OneWay, ", one way"), s.Objective, cli.Millis(cost.Frozen), cli.HumanSize(cost.Bytes), s.State, s.Why)
	}
	total := fmt.Sprintf("%d moves, %s, containers frozen for %s in all", len(p.Steps), cli.HumanSize(bytes), cli.Millis(frozen))
	if !a.Brief() {
		a.Print("objective now: %s\n", p.Objective)
		total += "; objective after them: " + p.Final
	}
	a.Print("%s%s\n", g, total)
}

// planCommand makes rebalance approve or rebalance stop.
func planCommand(a *app.Invocation, action string) *cobra.Command {
	var o app.Order
	cmd := &cobra.Command{Use: "approve [PLAN]", Short: "carry out a plan that the cluster recommends"}
	done := "is being carried out; 'rebalance status' shows its progress"
	if action == "stop" {
		cmd.Use, cmd.Short = "stop [PLAN]", "stop a plan, or drop a recommendation"
		cmd.Long = "stop a plan, or drop a recommendation. Migrations that are under way finish, no other is started, and what was moved stays."
		done = "was stopped; what was moved stays"
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		req := &vzpb.ControlPlanRequest{OpKey: o.Key(), Action: action, Id: cmp.Or(args...)}
		d, err := client.SubmitRecord[planDoc](cmd.Context(), a.API(), vzpb.ClusterClient.ControlPlan, req)
		return a.Report(err, o.Doc(d), "plan %s %s", d.ID, done)
	}
	return o.Command(cmd)
}
