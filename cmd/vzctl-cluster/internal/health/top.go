package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// topDoc is one look at everything.
type topDoc struct {
	Nodes      []client.NodeStatus   `json:"nodes"`
	Containers []lookup.ContainerDoc `json:"containers"`
}

func TopCommand(a *app.Invocation) *cobra.Command {
	every := 2 * time.Second
	var once bool
	most := uint64(30)
	cmd := &cobra.Command{
		Use:   "top",
		Short: "nodes and containers by actual resource use, live",
		Long: `show nodes and containers by actual resource use: the 95th percentile over the last five minutes, the busiest first. It is refreshed until
Ctrl-C; without a terminal, with -j or --once it is written once.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return top(cmd.Context(), a, every, int(most), once || a.JSON || !app.IsTerminal(a.Out))
		},
	}
	f := cmd.Flags()
	f.BoolVar(&once, "once", false, "write it once")
	f.Var(app.DurationFlag(&every), "interval", "refresh interval (default 2s)")
	f.Var(app.Parsed("N", &most, cli.ParseCount), "most", "show at most this many containers (default 30); 0: all")
	return cmd
}

func top(ctx context.Context, a *app.Invocation, every time.Duration, most int, once bool) error {
	for {
		var d topDoc
		var err error
		if d.Nodes, err = client.Collect(a.API().Nodes(ctx)); err != nil {
			return err
		}
		if d.Containers, err = lookup.Containers(ctx, a, "", ""); err != nil {
			return err
		}
		d.sort()
		if once {
			a.Print("%s", d.screen(most))
			return a.Answer(d)
		}
		// Home, the lines with the rest of each cleared, then everything below cleared: nothing flickers.
		text := strings.ReplaceAll(d.screen(most), "\n", "\x1b[K\n")
		if _, err := fmt.Fprintf(a.Out, "\x1b[H%s\x1b[J", text); err != nil {
			return err
		}
		if wait.Sleep(ctx, every) != nil {
			return nil // Ctrl-C is how it ends
		}
	}
}

// share is the load of a node as a part of what it has.
func share(d client.NodeStatus) float64 {
	if d.Live == nil || d.Live.Load == nil || d.Info.Capacity.CPUMilli == 0 {
		return 0
	}
	return float64(d.Live.Load.CPUMilli) / float64(d.Info.Capacity.CPUMilli)
}

func (d *topDoc) sort() {
	slices.SortStableFunc(d.Nodes, func(a, b client.NodeStatus) int { return cmp.Compare(share(b), share(a)) })
	slices.SortStableFunc(d.Containers, func(a, b lookup.ContainerDoc) int {
		x, y := app.OrZero(a.Load), app.OrZero(b.Load)
		return cmp.Or(cmp.Compare(y.CPUMilli, x.CPUMilli), cmp.Compare(y.MemoryBytes, x.MemoryBytes))
	})
}

// screen leaves the figures of a row blank while its load is not known.
func (d *topDoc) screen(most int) string {
	percent := func(part float64) string { return fmt.Sprintf("%.0f%%", 100*part) }
	size := cli.HumanSize
	nodes := app.NewGrid("NODE", "STATUS", ">CPU", ">WAITING", ">RAM", ">RAM_WAITING", ">DISK/S", ">NET/S", ">RUNNING")
	for _, n := range d.Nodes {
		running := app.When(lookup.Measured(n), fmt.Sprint(app.OrZero(n.Live).Running))
		if l := app.OrZero(n.Live).Load; l != nil {
			ram := size(l.MemoryBytes) + "/" + size(n.Info.Capacity.MemoryBytes)
			nodes.Add(n.Name, n.State, percent(share(n)), percent(l.Pressure), ram, app.When(n.Live.Used != nil, percent(app.OrZero(n.Live.Used).MemoryPressure)), size(l.DiskBps), size(l.NetBps), running)
		} else {
			nodes.Add(n.Name, n.State, "", "", "", "", "", "", running)
		}
	}
	shown := slices.DeleteFunc(slices.Clone(d.Containers), func(c lookup.ContainerDoc) bool { return c.Status != cluster.ContainerRunning })
	more := ""
	if most > 0 && len(shown) > most {
		shown, more = shown[:most], fmt.Sprintf("and %d more\n", len(shown)-most)
	}
	containers := app.NewGrid(">CTID", "NAME", "NODE", ">CPUS", ">RAM", ">DISK/S", ">NET/S")
	for _, c := range shown {
		if l := c.Load; l != nil {
			containers.Add(c.CTID, c.Name, c.Node, fmt.Sprintf("%.2f", float64(l.CPUMilli)/1000), size(l.MemoryBytes), size(l.DiskBps), size(l.NetBps))
		} else {
			containers.Add(c.CTID, c.Name, c.Node, "", "", "", "")
		}
	}
	return fmt.Sprintf("%s\n%s%s", nodes, containers, more)
}
