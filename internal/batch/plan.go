// Package batch gives the same order to many containers. Each order is an ordinary call of the API with a key of its own, so it is checked,
// audited and carried out once like any other. The leader runs a batch as a job. Where the masters cannot, the command line runs the same code.
package batch

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// action says how the orders of one kind are given.
type action struct {
	atOnce int // 0: all
	stage  int // by how much a container's boot order makes it later
	// options returns the part of a request that is for this action. It may be a nil pointer.
	options func(*vzpb.RunBatchRequest) proto.Message
	give    func(*Runner, context.Context, *cluster.BatchItem) error
}

// powerAtOnce is how many containers are started or stopped at a time.
const powerAtOnce = 16

func ofStop(r *vzpb.RunBatchRequest) proto.Message    { return r.Stop }
func ofMigrate(r *vzpb.RunBatchRequest) proto.Message { return r.Migrate }
func ofBackup(r *vzpb.RunBatchRequest) proto.Message  { return r.Backup }

var actions = map[string]action{
	cluster.BatchStart:    {powerAtOnce, -1, ofStop, power(vzpb.ClusterClient.StartContainer)},
	cluster.BatchStop:     {powerAtOnce, 1, ofStop, power(vzpb.ClusterClient.StopContainer)},
	cluster.BatchRestart:  {powerAtOnce, -1, ofStop, power(vzpb.ClusterClient.RestartContainer)},
	cluster.BatchMigrate:  {1, 0, ofMigrate, move(vzpb.ClusterClient.Migrate)},
	cluster.BatchRehearse: {1, 0, ofMigrate, move(vzpb.ClusterClient.RehearseMigration)},
	cluster.BatchBackup:   {1, 0, ofBackup, (*Runner).backUp},
	cluster.BatchRecover:  {give: (*Runner).recover},
}

func moves(action string) bool {
	return action == cluster.BatchMigrate || action == cluster.BatchRehearse
}

// OwnFields are those of an order's request that are no options.
var OwnFields = []protoreflect.Name{"op_key", "name", "dry_run", "with", "assume", "assume_queued", "schedule", "skip"}

// check returns the options of a valid request.
func check(r *vzpb.RunBatchRequest) (proto.Message, error) {
	invalid := func(what, got, why, do string) (proto.Message, error) {
		return nil, &cluster.InvalidError{What: what, Got: got, Why: why, Do: do}
	}
	if actions[r.Action].options == nil {
		return invalid("action", r.Action, "not known", "use start, stop, restart, migrate, rehearse or backup")
	}
	options := actions[r.Action].options(r)
	for _, name := range OwnFields {
		if m := options.ProtoReflect(); m.Descriptor().Fields().ByName(name) != nil && m.Has(m.Descriptor().Fields().ByName(name)) {
			return invalid("options", string(name), "that is no option of a batch", "leave it out")
		}
	}
	switch {
	case proto.Size(options) != proto.Size(r.Stop)+proto.Size(r.Migrate)+proto.Size(r.Backup):
		return invalid("action", r.Action, "the request has the options of another", "leave those out")
	case (len(r.Names) > 0) == (r.Node != "" || len(r.Tags) > 0):
		return invalid("names", strings.Join(r.Names, ","), "the containers are either named or selected", "give names, or else tags or a node")
	case r.DryRun && r.Action == cluster.BatchBackup:
		return invalid("dry_run", "true", "a backup has no dry run", "leave it out")
	}
	return options, nil
}

// Plan finds the containers that a request names or selects.
func Plan(ctx context.Context, c *client.Client, r *vzpb.RunBatchRequest) (b cluster.Batch, err error) {
	options, err := check(r)
	if err != nil {
		return b, err
	}
	var all []client.ContainerStatus
	if len(r.Names) == 0 {
		all, err = client.Collect(c.Containers(ctx, client.Filter{Node: r.Node, Tags: r.Tags}))
	}
	asNamed := moves(r.Action) && len(r.Names) > 0 && !r.Selected // they move in that order, and an unknown one fails alone
	for i := 0; i < len(r.Names) && err == nil; i++ {
		var one client.ContainerStatus
		if one, err = c.Container(ctx, r.Names[i]); asNamed && client.Is(err, client.NotFound) {
			one.Name, err = r.Names[i], nil
		}
		all = append(all, one)
	}
	if err != nil || len(all) == 0 {
		return b, cmp.Or[error](err, cli.Errorf(client.NotFound, "no container matches; 'list -a -o ctid,name,node,tags' shows what there is"))
	}
	if !asNamed {
		slices.SortFunc(all, func(x, y client.ContainerStatus) int {
			order := actions[r.Action].stage * cmp.Compare(x.Spec.BootOrder, y.Spec.BootOrder)
			return cmp.Or(order, cmp.Compare(len(x.CTID), len(y.CTID)), cmp.Compare(x.CTID, y.CTID))
		})
		all = slices.CompactFunc(all, func(x, y client.ContainerStatus) bool { return x.CTID == y.CTID })
	}
	for i, one := range all {
		it := cluster.BatchItem{CTID: one.CTID, Name: one.Name, Created: one.Created, State: cluster.JobQueued}
		switch {
		case asNamed:
			it.Suffix = strconv.Itoa(i + 1)
		case moves(r.Action) && one.Node == r.Migrate.GetTo() && one.Migration == "":
			it.State, it.Node = cluster.JobDone, one.Node
		case !r.AtOnce:
			it.Stage = actions[r.Action].stage * int(one.Spec.BootOrder)
		}
		b.Items = append(b.Items, it)
	}
	b.Action, b.Key, b.AtOnce = r.Action, r.OpKey, r.AtOnce
	return planned(b, options)
}

func planned(b cluster.Batch, options proto.Message) (cluster.Batch, error) {
	request, err := protojson.Marshal(options)
	b.Request, b.Count = string(request), len(b.Items)
	Settle(&b)
	return b, err
}

// Settle derives the state of a batch from its items.
func Settle(b *cluster.Batch) {
	count := map[cluster.JobState]int{}
	b.Error = ""
	for _, it := range b.Items {
		count[it.State]++
		b.Error = cmp.Or(b.Error, it.Error)
	}
	switch b.Ready = count[cluster.JobDone]; {
	case count[cluster.JobQueued]+count[cluster.JobRunning] > 0:
		b.State = cluster.JobRunning
	case count[cluster.JobCancelled] > 0:
		b.State = cluster.JobCancelled
	case count[cluster.JobFailed] > 0:
		b.State = cluster.JobFailed
	default:
		b.State = cluster.JobDone
	}
}

// Shift changes the state of all items that have one, and reports whether there was such.
func Shift(b *cluster.Batch, from, to cluster.JobState) (found bool) {
	for i := range b.Items {
		if it := &b.Items[i]; it.State == from {
			it.State, it.Code, it.Error, it.Diagnostic, found = to, "", "", cluster.Diagnostic{}, true
		}
	}
	Settle(b)
	return found
}
