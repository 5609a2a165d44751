package containers

import (
	"context"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// anyNode is the value of start --on for the scheduler's choice.
const anyNode = "auto"

// startOn moves a stopped container to a node, and starts it there. It waits for the move also with --detach.
func startOn(ctx context.Context, a *app.Invocation, o *app.Order, req *vzpb.ContainerOpRequest, on string) (lookup.ContainerDoc, error) {
	d, err := lookup.Container(ctx, a, req.Name)
	if err != nil {
		return d, err
	}
	if d.Want == cluster.WantRunning && !d.StartFailed() {
		if on != anyNode && on != d.Node {
			return d, cli.Errorf(cli.Conflict, "container %s runs on %s; 'migrate %s --to %s' moves it", cli.Title(&d.Container), d.Node, d.CTID, on)
		}
		return start(ctx, a, o, req)
	}
	nodes := []string{on}
	if on == anyNode {
		if nodes, err = bestNodes(ctx, a, d); err != nil {
			return d, err
		}
	}
	var move cluster.Migration
	for _, node := range nodes {
		if node == d.Node {
			return start(ctx, a, o, req)
		}
		var resp *vzpb.MigrationResponse
		resp, err = client.Submit(ctx, a.API(), vzpb.ClusterClient.Migrate, &vzpb.MigrateRequest{OpKey: o.Key() + ".move", Name: d.CTID, To: node, ToStart: true, DryRun: o.DryRun})
		if move, err = client.Record[cluster.Migration](resp, err); !client.Is(err, cli.Conflict) {
			a.WarnAll(resp.GetWarnings())
			break
		}
	}
	if d.Node = move.Target; err != nil || o.DryRun {
		return d, err
	}
	if err := awaitMove(ctx, a, o, move); err != nil {
		return d, err
	}
	if d, err = start(ctx, a, o, req); err != nil {
		return d, cli.Partly(err, "container "+move.CTID+" was moved to "+move.Target+" but not started", o.Key())
	}
	return d, nil
}

// bestNodes are those that could start a container now, the best first.
func bestNodes(ctx context.Context, a *app.Invocation, d lookup.ContainerDoc) ([]string, error) {
	p, err := client.QueryRecord[cluster.Placement](ctx, a.API(), vzpb.ClusterClient.ExplainPlacement, &vzpb.ExplainPlacementRequest{Name: d.CTID})
	if err == nil && len(p.Scores) == 0 {
		e := cli.Errorf(cli.Conflict, "container %s: no node can start it: %s", cli.Title(&d.Container), p.Text)
		e.Diagnostic = cluster.Diagnose(cluster.CodeNoRoom, cluster.ContainerRef(d.CTID))
		return nil, e
	}
	return app.Texts(p.Scores, func(s cluster.NodeScore) string { return s.Node }), err
}

func awaitMove(ctx context.Context, a *app.Invocation, o *app.Order, m cluster.Migration) error {
	meter := a.NewMeter()
	defer meter.Close()
	_, err := follow.Await(ctx, o, "the move of container "+m.CTID+", which is not started yet", func(ctx context.Context) (_ client.ContainerStatus, err error) {
		if m, err = a.API().AwaitMigration(ctx, m.ID, func(_ cluster.Migration, p *vzpb.Progress) { meter.Show(p) }); err == nil {
			err = client.MigrationError(m)
		}
		return client.ContainerStatus{}, err
	})
	return err
}
