package containers

import (
	"cmp"
	"context"
	"fmt"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
)

const notEnforced = "not enforced"

// showResources prints a container's counters.
func showResources(ctx context.Context, a *app.Invocation, name string) error {
	d, err := lookup.Container(ctx, a, name)
	if err != nil {
		return err
	}
	if d.Usage == nil || d.Usage.Counters == nil {
		return cli.Errorf(cli.Conflict, "container %s: node %s reports no counters for it; the container is being created or moved, or the agent is offline or too old",
			cli.Title(&d.Container), d.Node)
	}
	c := d.Usage.Counters
	g := app.NewGrid("RESOURCE", ">HELD", ">PEAK", ">LIMIT", ">FAILCNT", "NOTE")
	for _, r := range c.Resources() {
		limit := quantity(r.Name, r.Limit)
		if r.Limit == 0 && (r.Name != "swap" || d.Spec.SwapBytes > 0 || d.Spec.Unlimited.Memory) {
			limit = specflags.Unlimited
		}
		kills := app.When(r.Counter == &c.Memory, app.Nonzero(c.OOMKills, " OOM kill(s)"))
		g.Add(r.Name, quantity(r.Name, r.Held), quantity(r.Name, r.Peak), limit, r.Failures, cmp.Or(app.When(r.Unenforced, notEnforced), kills))
	}
	a.PrintGrid(g)
	return a.Answer(c)
}

// quantity formats an amount of a resource.
func quantity(resource string, n uint64) string {
	switch resource {
	case "cpus":
		return cli.FormatThousandths(n)
	case "ram", "swap", "diskspace":
		return cli.HumanSize(n)
	case "iolimit":
		return cli.HumanSize(n) + "/s"
	case "iopslimit":
		return fmt.Sprint(n, "/s")
	}
	return fmt.Sprint(n)
}
