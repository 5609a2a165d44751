package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/guest"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// run runs one command line and returns the exit code.
func run(ctx context.Context, a *app.Invocation, args []string) int {
	return report(a, dispatch(ctx, a, args))
}

// dispatch runs one command line. Its error is a [cli.Error] or an [app.ExitError].
func dispatch(ctx context.Context, a *app.Invocation, args []string) error {
	root := rootCommand(a)
	a.JSON = wantsJSON(args)
	given := args
	args, err := adapt(a, root, slices.Clone(given))
	if err != nil {
		return err
	}
	root.SetArgs(args)
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	a.JSON = wantsJSON(args) // also for what goes wrong before the flags are read
	repeated := a.BacksUpList
	if err = root.ExecuteContext(ctx); a.BacksUpList && !repeated {
		return dispatch(ctx, a, given)
	}
	if err == nil {
		a.Renew(ctx)
	}
	if e, ok := errors.AsType[*cli.Error](err); ok && e.Diagnostic.Code == cluster.CodeInitFailed {
		e.Message += guest.ConsoleEnd(ctx, a, e.Diagnostic.Object.Name)
	}
	if a.Conn != nil {
		a.Conn.Close()
	}
	if err != nil && !errors.As(err, new(app.ExitError)) && !errors.As(err, new(*cli.Error)) { // a command lets none of another kind through: it is the parser's
		return cli.Errorf(cli.Usage, "%v; see 'vzctl-cluster --help'", err).Because(cluster.Diagnostic{Code: cluster.CodeSyntax})
	}
	return err
}

var jsonFlag = regexp.MustCompile(`^(--json|-[aHS1tnLy]*j)$`)

// wantsJSON looks for -j among the arguments before "--".
func wantsJSON(args []string) bool {
	for _, s := range args {
		if s == "--" {
			return false
		}
		if jsonFlag.MatchString(s) {
			return true
		}
	}
	return false
}

// errorDoc is the JSON document of a command that was not done.
type errorDoc struct {
	Code      cli.Code `json:"code"`
	Message   string   `json:"message"`
	Op        string   `json:"op,omitempty"`
	Retryable bool     `json:"retryable"`
	Details   any      `json:"details,omitempty"`

	Diagnostic cluster.Diagnostic `json:"diagnostic"`
	Next       string             `json:"next,omitempty"` // the command of its action
}

// report prints the one line (and document) of an error and returns the exit code.
func report(a *app.Invocation, err error) int {
	var exit app.ExitError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &exit):
		return int(exit)
	}
	e := cli.AsError(err)
	fmt.Fprintf(a.Err, "error: %s: %s\n", e.Code, e.Error())
	if a.JSON && !a.Printed {
		doc := errorDoc{e.Code, e.Error(), e.Op, e.Retryable, e.Details, e.Diagnose(), e.Diagnostic.Action.Command()}
		if doc.Next != "" {
			doc.Next = "vzctl-cluster " + doc.Next
		}
		_ = a.Document(doc) // the exit code says it all
	}
	return e.Code.Exit()
}
