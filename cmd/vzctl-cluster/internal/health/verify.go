package health

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// verifyAgain is after how long a finding that may pass by itself is looked for again.
const verifyAgain = 3 * time.Second

func VerifyCommand(a *app.Invocation) *cobra.Command {
	again := verifyAgain
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "find what is wrong in the cluster, and what can safely be done about each finding",
		Long: "find what is wrong in the cluster, and what can safely be done about each finding. Nothing is changed. A condition that may be transient, between\n" +
			"two steps of an operation, is checked twice. Exit code 0: no problem (there may be notes); 9: problems were found. Without a leader it tells what one\n" +
			"master knows by itself",
		RunE: func(cmd *cobra.Command, _ []string) error { return verify(cmd.Context(), a, again) },
	}
	cmd.Flags().Var(app.DurationFlag(&again), "settle", "delay before findings that may be transient are checked again (default 3s)")
	return cmd
}

func verify(ctx context.Context, a *app.Invocation, again time.Duration) error {
	findings, err := a.API().Verify(ctx)
	if client.Is(err, cli.Unreachable) && !a.Stale {
		// This is when it is needed most: one master's own view is better than none.
		a.Stale = true
		why := cli.AsError(err)
		if findings, err = a.API().Verify(ctx); err != nil {
			return why
		}
		findings = slices.Insert(findings, 0, cluster.Finding{Code: "no-leader", Severity: cluster.Problem, Object: "cluster",
			Text: "no master leads: " + why.Message, Do: "see 'vzctl-cluster --stale master list'; containers keep running unless they are in a switchover or have high availability"}.Diagnosed())
	}
	if err != nil {
		return err
	}
	if slices.ContainsFunc(findings, func(f cluster.Finding) bool { return f.Passing }) {
		if wait.Sleep(ctx, again) != nil {
			return cli.Errorf(cli.Interrupted, "interrupted")
		}
		later, err := a.API().Verify(ctx)
		if err != nil {
			return err
		}
		findings = lasting(findings, later)
	}
	return showFindings(a, findings)
}

// lasting leaves out what was there only once. A problem whose object has another one by then has not passed: that one takes its place.
func lasting(first, later []cluster.Finding) []cluster.Finding {
	type key struct{ code, object string }
	object := func(f cluster.Finding) cluster.Ref { return f.Diagnosed().Diagnostic.Object } // with or without a container's name
	was, is, changed := map[key]bool{}, map[key]cluster.Severity{}, map[cluster.Ref]bool{}
	for _, l := range later {
		if k := (key{l.Code, l.Object}); is[k] != cluster.Problem {
			is[k] = l.Severity
		}
	}
	out, ordered := first[:0], true
	for _, f := range first {
		k := key{f.Code, f.Object}
		now, still := is[k]
		if f.Passing && f.Severity == cluster.Problem && now != cluster.Problem {
			changed[object(f)] = true
		}
		if f.Passing && still && now != f.Severity {
			f.Severity, ordered = now, false
		}
		if !f.Passing || still {
			out, was[k] = append(out, f), true
		}
	}
	for _, l := range later {
		if l.Severity == cluster.Problem && changed[object(l)] && !was[key{l.Code, l.Object}] {
			out, ordered = append(out, l), false
		}
	}
	if !ordered {
		slices.SortStableFunc(out, cluster.Finding.Compare)
	}
	return out
}

func showFindings(a *app.Invocation, findings []cluster.Finding) error {
	for _, f := range findings {
		a.Print("%s %s: %s\n    %s\n    -> %s\n", f.Severity, f.Code, cli.Line(f.Object), cli.Line(f.Text), cli.Line(f.Do))
	}
	problems := app.Count(findings, func(f cluster.Finding) bool { return f.Severity == cluster.Problem })
	if problems == 0 {
		a.Say("no problems found")
	}
	if err := a.Answer(findings); err != nil || problems == 0 {
		return err
	}
	return cli.Errorf(cli.Findings, "%d problem%s found", problems, app.When(problems > 1, "s"))
}
