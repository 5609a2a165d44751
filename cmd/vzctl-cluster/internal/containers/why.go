package containers

import (
	"context"
	"fmt"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// explain says why a container is where it is: what the scheduler would say if it were placed now.
func explain(ctx context.Context, a *app.Invocation, name string) error {
	p, err := client.QueryRecord[cluster.Placement](ctx, a.API(), vzpb.ClusterClient.ExplainPlacement, &vzpb.ExplainPlacementRequest{Name: name})
	if err != nil {
		return err
	}
	a.Say("container %s is on %s; if it were placed now: %s", app.Title(p.CTID, p.Name), p.Node, p.Text)
	a.PrintGrid(candidates(p))
	return a.Answer(p)
}

// candidates lists the nodes that could take a container, and why the others can't.
func candidates(p cluster.Placement) *app.Grid {
	g := app.NewGrid("NODE", ">SCORE", "WHY")
	for _, n := range p.Scores {
		why := app.When(n.Heat > 0, "it would be overloaded")
		if n.Uneven > 0 {
			why = fmt.Sprintf("%d of its group to spread are there", n.Uneven)
		}
		g.Add(n.Node, fmt.Sprintf("%+.4f", n.Score), why)
	}
	for _, r := range p.Refused {
		g.Add(fmt.Sprintf("%d node%s", r.Count, app.When(r.Count != 1, "s")), "refused", r.Why)
	}
	return g
}
