package planning

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func rebalanceStatus(ctx context.Context, a *app.Invocation, history bool) (st cluster.RebalanceStatus, err error) {
	return client.QueryRecord[cluster.RebalanceStatus](ctx, a.API(), vzpb.ClusterClient.RebalanceStatus, &vzpb.RebalanceStatusRequest{History: history})
}

// rebalanceStatusCommand makes rebalance status or rebalance history.
func rebalanceStatusCommand(a *app.Invocation, history bool) *cobra.Command {
	cmd := &cobra.Command{Use: "status", Short: "show the rebalancing settings, the latest assessment, and the open plan"}
	if history {
		cmd.Use, cmd.Short = "history", "list past plans, with their estimated and actual cost"
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		st, err := rebalanceStatus(cmd.Context(), a, history)
		switch {
		case err != nil:
			return err
		case history:
			return printHistory(a, st.Plans)
		}
		a.Print("%s", settingRows(st))
		for _, p := range st.Plans {
			a.Print("\nplan %s, %s since %s: %s\n", p.ID, p.State, app.Stamp(p.Changed), p.Cause)
			printPlan(a, p)
			if p.State == cluster.PlanAdvised {
				a.Print("'rebalance approve %s' carries it out, 'rebalance stop %s' drops it\n", p.ID, p.ID)
			}
		}
		return a.Answer(st)
	}
	return cmd
}

func settingRows(st cluster.RebalanceStatus) app.Rows {
	s := st.Settings
	rows := app.Rows{
		{"mode", string(s.Mode)}, {"threshold", fmt.Sprintf("%d%%", s.Threshold)}, {"cooldown", s.Cooldown.String()},
		{"budget", fmt.Sprintf("%d moves an hour, %d used", s.Budget, st.Moved)}, {"throttle", strconv.FormatBool(!s.NoThrottle)},
		{"downtime", cmp.Or(app.When(s.Downtime > 0, s.Downtime.String()), "the masters' --migration-downtime")}, {"assessment", st.Verdict}, {"until", app.Stamp(st.Until)},
	}
	if st.Paused != "" {
		rows.Add("paused", st.Paused)
	}
	for _, w := range st.Waiting {
		text := app.Title(w.CTID, w.Name) + " " + w.Why
		if !w.Until.IsZero() {
			text += "; until " + app.Stamp(w.Until)
		}
		rows.Add("waiting", text)
	}
	rows.Add("looked", app.Stamp(st.Looked))
	return rows
}

func printHistory(a *app.Invocation, plans []cluster.Plan) error {
	ms := func(d time.Duration) string { return app.When(d != 0, cli.Millis(d)) }
	g := app.NewGrid(">PLAN", "CREATED", "PLAN_STATUS", ">CTID", "MOVE", "STATUS", ">EXPECTED", ">FROZEN", "REASON")
	for _, p := range plans {
		for _, s := range p.Steps {
			g.Add(p.ID, app.Stamp(p.Created), p.State, s.CTID, s.From+" => "+s.To, s.State, ms(s.Predicted.Frozen), ms(s.Frozen), cmp.Or(s.Error, p.Reason, p.Cause))
		}
	}
	a.Print("%s", g)
	return a.Answer(plans)
}

func rebalanceSetCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	cmd := &cobra.Command{
		Use:   "set KEY=VALUE...",
		Short: "configure automatic rebalancing",
		Long: `configure automatic rebalancing:
mode=off|advise|auto: do nothing, store recommendations for 'rebalance approve' (the default), or act;
threshold=N: a node is hot when its sustained CPU, disk or network load is above N % (default 80), or 80 % of its memory are in use;
cooldown=DURATION: a container that was moved, other than by maintenance, stays for this long (default 1h);
budget=N: at most N containers are moved within an hour (default 20);
downtime=DURATION: mode=auto moves no container that would pause for longer (default 0: the masters' --migration-downtime);
throttle=true|false: a move of any plan gives its container less CPU time if it would miss the downtime goal (default true).
Turning mode=auto off stops automatic plans; migrations that are under way end as usual.`,
		Example: "  vzctl-cluster rebalance set mode=auto threshold=70",
		Args:    app.AtLeast(1, "KEY=VALUE missing; there are mode, threshold, cooldown, budget, downtime and throttle"),
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		set, fields, err := parseRebalance(args)
		if err != nil {
			return specflags.Usage(err)
		}
		body, err := json.Marshal(set)
		if err != nil {
			return err
		}
		st, err := client.SubmitRecord[cluster.RebalanceStatus](cmd.Context(), a.API(), vzpb.ClusterClient.SetRebalance, &vzpb.SetRebalanceRequest{OpKey: o.Key(), SettingsJson: body, Fields: fields})
		if err != nil {
			return err
		}
		return a.Details(st, settingRows(st))
	}
	return o.Command(cmd)
}

// parseRebalance reads KEY=VALUE pairs and checks them as far as that can be done here.
func parseRebalance(args []string) (r cluster.Rebalance, fields []string, err error) {
	r = cluster.DefaultRebalance
	for _, arg := range args {
		key, value, ok := strings.Cut(arg, "=")
		if !ok {
			return r, nil, &cluster.InvalidError{What: "setting", Got: arg, Why: "not KEY=VALUE", Do: "for example mode=auto"}
		}
		bad := func(why, do string) error { return &cluster.InvalidError{What: key, Got: value, Why: why, Do: do} }
		switch key {
		case cluster.FieldMode:
			r.Mode = cluster.RebalanceMode(value)
		case cluster.FieldThreshold:
			if r.Threshold, err = strconv.Atoi(strings.TrimSuffix(value, "%")); err != nil {
				return r, nil, bad("not a number of per cent", "for example threshold=80")
			}
		case cluster.FieldCooldown:
			if r.Cooldown, err = time.ParseDuration(value); err != nil {
				return r, nil, bad("not a duration", "for example cooldown=1h")
			}
		case cluster.FieldDowntime:
			if r.Downtime, err = time.ParseDuration(value); err != nil {
				return r, nil, bad("not a duration", "for example downtime=1s")
			}
		case cluster.FieldBudget:
			if r.Budget, err = strconv.Atoi(value); err != nil {
				return r, nil, bad("not a number", "for example budget=20")
			}
		case "throttle", cluster.FieldNoThrottle:
			yes, err := strconv.ParseBool(value)
			if err != nil {
				return r, nil, bad("neither true nor false", "for example throttle=false")
			}
			r.NoThrottle, key = yes == (key == cluster.FieldNoThrottle), cluster.FieldNoThrottle
		}
		fields = append(fields, key)
	}
	_, err = cluster.DefaultRebalance.Take(r, fields)
	return r, fields, err
}
