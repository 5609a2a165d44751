package follow

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/internal/batch"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Selection is the flags that choose containers in the place of operands.
type Selection struct{ client.Filter }

const SelectionUse = "{CTID... | --tag TAG | --node NODE}"

// SeveralHelp is the help of a command that [Each] carries out.
const SeveralHelp = `--tag and --node select the containers that match all of them. Of several, one that fails does not stop the others; the exit code is then 8
if any was done. With -j the document has the lists "containers" and "failed". The masters go on if the command is interrupted.`

func RegisterTags(f *pflag.FlagSet, tags *[]string) {
	f.Var(&app.Param{Kind: "TAG", Parse: func(v string) error {
		for _, tag := range specflags.SplitList(v) {
			if err := cluster.ValidateTag(tag); err != nil {
				return specflags.FlagError(err)
			}
			*tags = append(*tags, tag)
		}
		return specflags.NonEmpty(strings.Join(specflags.SplitList(v), ""))
	}}, "tag", "the containers with this tag; can be repeated, and they must have all")
}

func (s *Selection) Register(cmd *cobra.Command) {
	RegisterTags(cmd.Flags(), &s.Tags)
	cmd.Flags().Var(app.Checked("NODE", &s.Node, specflags.NonEmpty), "node", "the containers on this node")
}

func (s *Selection) Given() bool { return s.Node != "" || len(s.Tags) > 0 }

// Operands checks that containers are either named or selected.
func (s *Selection) Operands(cmd *cobra.Command, args []string) error {
	switch {
	case s.Given() && len(args) > 0:
		return app.Hinted(cmd, "name the containers or select them with --tag and --node, not both")
	case s.Given():
		return nil
	case len(args) == 0 || slices.Contains(args, ""):
		return app.Operands("CTID")(cmd, make([]string, min(len(args), 1)))
	case slices.Contains(Named(args), ""):
		return app.Hinted(cmd, "an empty CTID in the list")
	}
	return nil
}

// Named splits operands at commas.
func Named(args []string) []string { return strings.Split(strings.Join(args, ","), ",") }

// One returns the container's name if the command line names just one.
func (s *Selection) One(args []string) (name string, ok bool) {
	names := Named(args)
	return names[0], !s.Given() && len(names) == 1
}

// Request completes a batch's request with the containers that the command line names or selects.
func (s *Selection) Request(o *app.Order, args []string, r *vzpb.RunBatchRequest) *vzpb.RunBatchRequest {
	if r.OpKey, r.Tags, r.Node, r.AtOnce, r.DryRun = o.Key(), s.Tags, s.Node, o.Detach, o.DryRun; !s.Given() {
		r.Names = Named(args)
	}
	return r
}

// Several says how a command for many containers is shown.
type Several struct {
	Done string // as in "3 of 4 containers were started"
	List string // the member of the JSON document; default: containers
	// Live: Show follows each order as soon as it is accepted. Otherwise it is called for those that were done.
	Live bool
	// Show prints one container's result. With -j its invocation has an output of its own. planned is the record of a dry run.
	Show func(a *app.Invocation, o *app.Order, it cluster.BatchItem, planned []byte) error
}

// Each runs a batch and shows its results in order.
func Each(ctx context.Context, a *app.Invocation, o *app.Order, r *vzpb.RunBatchRequest, how Several) error {
	run, err := BeginBatch(ctx, a, o, vzpb.ClusterClient.RunBatch, r, func() (cluster.Batch, error) { return batch.Plan(ctx, a.Leader(), r) })
	if err != nil {
		return err
	}
	defer run.Close()
	tally := Tally{Several: how}
	for i := range run.Count {
		b, it, unfinished := run.Item(ctx, i, how.Live || o.Detach)
		its, planned := *o, run.Planned(b.KeyOf(it))
		if it.State == cluster.JobDone && !it.Accepted && planned == nil {
			if !a.Quiet {
				a.Say("container %s is on %s already", app.Title(it.CTID, it.Name), it.Node)
			}
			continue
		}
		if its.Op = b.KeyOf(it); it.Suffix != "" {
			it.Name = r.Names[i]
		}
		shown := it.State == cluster.JobDone || it.Accepted && (o.Detach || it.State.Open() || it.Migration != "")
		tally.Do(a, it, its.Op, func(a *app.Invocation) error {
			if unfinished != nil || !shown {
				return cmp.Or(unfinished, batch.Err(b, it))
			}
			err := how.Show(a, &its, it, planned)
			switch lost := client.Is(err, cli.UnknownOutcome) || client.Is(err, cli.Unreachable) || client.Is(err, cli.Interrupted); {
			case lost && it.State.Open():
				return run.Left("its result is not known")
			case lost && it.State != cluster.JobDone:
				return batch.Err(b, it)
			case lost && !o.DryRun:
				return cli.Partly(err, "that was done, but its record cannot be read", its.Op)
			}
			return err
		})
	}
	return tally.Result(a, o, r.Action == cluster.BatchRehearse)
}

// Tally collects the results of a command for many containers.
type Tally struct {
	Several
	docs      []json.RawMessage
	failed    []NotDone
	succeeded int
}

// Do counts what f prints and returns for one container.
func (t *Tally) Do(a *app.Invocation, it cluster.BatchItem, key string, f func(*app.Invocation) error) {
	var doc bytes.Buffer
	one := *a
	if a.JSON {
		one.Out = &doc
	}
	err := f(&one)
	if doc.Len() > 0 {
		t.docs = append(t.docs, doc.Bytes())
	}
	if err == nil {
		t.succeeded++
		return
	}
	e := cli.AsError(err)
	t.failed = append(t.failed, NotDone{cmp.Or(it.Name, it.CTID), e.Code, e.Error(), key, e.Diagnostic})
}

// Result ends the command. A dry run and a rehearsal have changed nothing, and a detached command does not know the results.
func (t *Tally) Result(a *app.Invocation, o *app.Order, rehearsal bool) error {
	doc := map[string]any{cmp.Or(t.List, "containers"): append([]json.RawMessage{}, t.docs...), "failed": append([]NotDone{}, t.failed...), "op": o.Key()}
	if len(t.failed) == 0 {
		return a.Answer(doc)
	}
	code, verb := codeOfSeveral(t.succeeded, t.failed), "were"
	switch {
	case rehearsal:
		code, verb = t.failed[0].Code, "would have"
	case o.DryRun:
		code, verb = t.failed[0].Code, "would be"
	case o.Detach:
		verb = "are being"
	}
	var parts []string
	count := t.succeeded
	for _, f := range t.failed {
		if t.Live && f.Code == cli.Partial { // it has moved, but not live
			count++
		}
		parts = append(parts, fmt.Sprintf("%s: %s: %s", f.Container, f.Code, f.Message))
	}
	e := cli.Errorf(code, "%d of %d containers %s %s; %s", count, t.succeeded+len(t.failed), verb, t.Done, strings.Join(parts, "; "))
	e.Op, e.Details = o.Key(), doc
	return e
}

// NotDone is the entry of one container in the document of a list that was not done as a whole.
type NotDone struct {
	Container  string             `json:"container"`
	Code       cli.Code           `json:"code"`
	Message    string             `json:"message"`
	Op         string             `json:"op,omitempty"`
	Diagnostic cluster.Diagnostic `json:"diagnostic,omitzero"`
}

// codeOfSeveral claims that nothing was changed only if that holds for all.
func codeOfSeveral(succeeded int, failed []NotDone) cli.Code {
	has := func(code cli.Code) bool {
		return slices.ContainsFunc(failed, func(f NotDone) bool { return f.Code == code })
	}
	switch {
	case succeeded > 0 || has(cli.Partial):
		return cli.Partial
	case has(cli.UnknownOutcome):
		return cli.UnknownOutcome
	}
	return failed[0].Code
}
