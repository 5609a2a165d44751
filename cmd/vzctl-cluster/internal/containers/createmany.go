package containers

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// manyDoc is what create --count made.
type manyDoc struct {
	Containers []lookup.ContainerDoc `json:"containers"`
	Op         string                `json:"op"`
	DryRun     bool                  `json:"dry_run,omitempty"`
	Job        string                `json:"job,omitempty"`
	Nodes      map[string]uint32     `json:"nodes,omitempty"` // replaces Containers in the dry run of a large batch
}

// createMany makes containers with one call, and says where they are.
func createMany(ctx context.Context, a *app.Invocation, o *app.Order, s *specflags.Flags, name, on string, start bool, count int) error {
	body, err := json.Marshal(s.Spec)
	if err != nil {
		return fmt.Errorf("encode parameters: %w", err)
	}
	batch, err := useBatch(ctx, a, o, start, count)
	if err != nil {
		return err
	}
	doc, run := manyDoc{Containers: []lookup.ContainerDoc{}, Op: o.Key(), DryRun: o.DryRun}, createAtOnce
	if batch {
		run = createBatch
	}
	req := &vzpb.CreateBatchRequest{OpKey: o.Key(), Name: name, On: on, SpecJson: body, Count: uint32(count), Start: start, DryRun: o.DryRun}
	switch err := run(ctx, a, o, req, &doc); {
	case err != nil:
		return err
	case o.DryRun:
		return a.Result(doc, "%d containers would be created: %s; nothing was changed", count, doc.perNode())
	case o.Detach && batch:
		return a.Result(doc, "job %s creates %d containers; follow it with 'vzctl-cluster job wait %[1]s'", doc.Job, count)
	}
	return a.Result(doc, "%d containers were created%s: %s", len(doc.Containers), app.When(start, " and started"), doc.perNode())
}

// perNode counts containers by node: "n1 4, n2 3".
func (doc manyDoc) perNode() string {
	n := map[string]uint32{}
	if doc.DryRun {
		maps.Copy(n, doc.Nodes)
	}
	for _, d := range doc.Containers {
		n[d.Node]++
	}
	return strings.Join(app.Entries(n, "%s %d"), ", ")
}

// createAtOnce makes the containers in one transaction, and waits for each of them.
func createAtOnce(ctx context.Context, a *app.Invocation, o *app.Order, r *vzpb.CreateBatchRequest, doc *manyDoc) error {
	resp, err := client.Submit(ctx, a.API(), vzpb.ClusterClient.CreateContainers,
		&vzpb.CreateContainerRequest{OpKey: r.OpKey, Name: r.Name, On: r.On, SpecJson: r.SpecJson, DryRun: r.DryRun, Count: r.Count, Start: r.Start && r.DryRun})
	if err != nil {
		return err
	}
	for i, placed := range resp.Containers {
		d, err := lookup.ContainerOf(placed)
		a.WarnAll(d.Warnings)
		if err == nil && !o.DryRun && (!o.Detach || r.Start) {
			d, err = follow.Container(ctx, a, o, d.CTID, "the creation of "+cli.Title(&d.Container), client.Created)
		}
		if err != nil {
			return cli.Partly(err, fmt.Sprintf("%d containers were placed, %d of them are created", r.Count, i), o.Key())
		}
		follow.WarnOmitted(a, d)
		doc.Containers = append(doc.Containers, d)
	}
	if !r.Start || o.DryRun {
		return nil
	}
	for i, d := range doc.Containers {
		so := app.Order{Op: fmt.Sprintf("%s.Start.%d", o.Key(), i+1), Detach: o.Detach, Wait: o.Wait}
		if doc.Containers[i], err = Start(ctx, a, &so, d.CTID); err != nil {
			return cli.Partly(err, fmt.Sprintf("%d containers were created, %d of them started", r.Count, i), so.Op)
		}
	}
	return nil
}

// maxAtomic is how many containers the masters create in one transaction.
const maxAtomic = 100

// useBatch reports whether create --count runs as a job. A small one does not if it only creates, or while older masters take part.
func useBatch(ctx context.Context, a *app.Invocation, o *app.Order, start bool, count int) (bool, error) {
	if count <= maxAtomic && (!start || o.DryRun) {
		return false, nil
	}
	s, err := a.API().Status(ctx)
	if err != nil {
		return false, err
	}
	if s.Format < cluster.Format4 && count > maxAtomic {
		return false, cli.Errorf(cli.Conflict, "--count above %d: not all masters support this yet; upgrade all masters first", maxAtomic)
	}
	return s.Format >= cluster.Format4, nil
}

// createBatch starts a job that the cluster finishes, and waits for it.
func createBatch(ctx context.Context, a *app.Invocation, o *app.Order, req *vzpb.CreateBatchRequest, doc *manyDoc) error {
	resp, err := client.Submit(ctx, a.API(), vzpb.ClusterClient.CreateBatch, req)
	a.WarnAll(resp.GetWarnings())
	if doc.Job, doc.Nodes = resp.GetJob(), resp.GetNodes(); err != nil || o.DryRun {
		return err
	}
	if !o.Detach {
		if _, err := follow.JobDone(ctx, a, o, resp.Job); err != nil {
			return err
		}
	}
	if doc.Containers, err = members(ctx, a, cluster.Batch{Name: req.Name, Count: int(req.Count)}); err != nil {
		return app.Reattach(o.Key(), fmt.Sprintf("job %s was accepted, but its containers could not be listed (%v)", resp.Job, err))
	}
	return nil
}

// members returns the containers of a batch that exist, in its order.
func members(ctx context.Context, a *app.Invocation, b cluster.Batch) ([]lookup.ContainerDoc, error) {
	all, err := lookup.Containers(ctx, a, "", "")
	byName, out := map[string]lookup.ContainerDoc{}, []lookup.ContainerDoc{}
	for _, d := range all {
		byName[d.Name] = d
	}
	for i := range b.Count {
		if d, ok := byName[b.Member(i+1)]; ok {
			out = append(out, d)
		}
	}
	return out, err
}
