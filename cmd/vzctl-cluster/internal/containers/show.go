package containers

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func ShowCommand(a *app.Invocation) *cobra.Command {
	var why, resources bool
	cmd := &cobra.Command{
		Use:   "show CTID [--why | --resources]",
		Short: "show a container's details",
		RunE: func(cmd *cobra.Command, args []string) error {
			if why {
				return explain(cmd.Context(), a, args[0])
			}
			if resources {
				return showResources(cmd.Context(), a, args[0])
			}
			return show(cmd.Context(), a, args[0])
		},
	}
	cmd.Flags().BoolVar(&why, "why", false, "why it is where it is: the nodes that could take it with their scores (less is better), and why others can't")
	cmd.Flags().BoolVar(&resources, "resources", false, "what it holds of each resource, the peak, the limit and how often it hit the limit")
	cmd.MarkFlagsMutuallyExclusive("why", "resources")
	return cmd
}

func show(ctx context.Context, a *app.Invocation, name string) error {
	d, err := lookup.Container(ctx, a, name)
	if err != nil {
		return err
	}
	if a.JSON {
		return a.Document(d)
	}
	status := d.StatusText()
	if d.Status == cluster.ContainerUnknown {
		status += fmt.Sprintf(": node %s does not report; it was %s", d.Node, d.State)
	}
	if u := d.Usage; u != nil && u.Counters != nil && u.Counters.RootReadOnly {
		status += ", but its root" + app.When(len(d.Spec.Volumes) > 0, " or a volume") + " is read-only; 'verify' says what to do"
	}
	if g := d.GuestNetwork(); g != nil && len(g.Missing) > 0 {
		status += ", but part of its network is missing; 'verify' says what to do"
	}
	rows := app.Rows{
		{"ctid", d.CTID}, {"name", d.Name}, {"node", d.Node}, {"status", status}, {"wanted", string(d.Want)},
		{"reason", d.Reason}, {"warning", d.CurrentWarning()}, {"migration", d.Migration}, {"epoch", fmt.Sprint(d.Epoch)},
	}
	rows = append(rows, paramRows(d)...)
	rows.AddIf(d.IDBase != 0, "id range", "%d-%d", d.IDBase, d.IDBase+65535) // its user ids on the host
	rows.Add("created", app.Stamp(d.Created))
	rows.Add("changed", app.Stamp(d.Changed))
	if g := d.GuestNetwork(); g != nil {
		for _, l := range g.Leases {
			rows.Add("lease", l.Address+" on "+l.Interface+", as the guest says")
		}
		for _, l := range g.Disputed {
			rows.Add("disputed", l.Address+" on "+l.Interface+", which "+l.Holder+" has too")
		}
		rows.Add("missing", g.Missing...)
	}
	rows.AddIf(len(d.Spec.UserData) > 0, "user-data", "%s", cli.HumanSize(uint64(len(d.Spec.UserData))))
	rows.Add("omitted", d.Omitted)
	if found := d.Remembered(); len(found) > 0 {
		rows.Add("blocker", found.Error())
	}
	rows = slices.Concat(rows, attachmentRows(ctx, a, d.Container), restartRows(d.Container), replicaRows(d), taskRows(d.Container))
	if u := d.Usage; u != nil {
		if c := u.Counters; c != nil { // over all nodes
			u.CPUNanos, u.NetRxBytes, u.NetTxBytes = c.CPUNanos, c.NetRxBytes, c.NetTxBytes
		}
		rows = append(rows, app.Rows{
			{"processes", fmt.Sprint(u.Pids)}, {"ram used", cli.HumanSize(u.MemoryBytes)}, {"disk used", cli.HumanSize(u.DiskBytes)},
			{"cpu time", seconds(u.CPUNanos)}, {"received", cli.HumanSize(u.NetRxBytes)}, {"sent", cli.HumanSize(u.NetTxBytes)},
		}...)
		if u.Dropped != nil {
			rows.Add("dropped", u.Dropped.String())
		}
	}
	rows.Add("load", app.LoadText(d.Load))
	return a.Details(d, rows)
}

// seconds writes nanoseconds as a duration for people.
func seconds(ns uint64) string {
	return time.Duration(ns).Round(10 * time.Millisecond).String()
}

// haText says whether a container is started elsewhere when its node dies, and when that has happened last.
func haText(c cluster.Container) string {
	switch {
	case !c.Spec.HA:
		return ""
	case c.HAPending && c.Spec.Replica != "":
		return "yes, " + pendingGuard
	case c.HAPending:
		return "yes, as soon as its node has confirmed it"
	}
	text := fmt.Sprintf("yes, priority %d", c.Spec.HAPriority)
	if f := c.Failover; f.From != "" {
		text += fmt.Sprintf("; taken over from %s at %s", f.From, app.Stamp(f.At))
	}
	return text
}

// restartRows are the lines of 'show' about crashes and automatic restarts.
func restartRows(c cluster.Container) (rows app.Rows) {
	r := c.Restarts
	rows.AddIf(r.Crashes > 0, "crashes", "%d, the last at %s on %s: %s", r.Crashes, app.Stamp(r.LastCrash.At), r.LastCrash.Node, r.LastCrash.How)
	rows.AddIf(r.Total > 0, "restarts", "%d, the last at %s", r.Total, app.Stamp(r.Last))
	rows.AddIf(c.AwaitsRestart(), "next restart", "%s", app.Stamp(r.Next))
	return rows
}

// taskRows are the lines of 'show' about tasks, snapshots and scheduled backups.
func taskRows(c cluster.Container) (rows app.Rows) {
	t, b, last := c.Task, c.Backups, c.LastBackup
	rows.AddIf(t.Open, "task", "%s, since %s", t.Title(), app.Stamp(t.Began))
	rows.AddIf(!t.Open && t.Error != "", "last task", "%s failed at %s: %s", t.Title(), app.Stamp(t.Ended), t.Error)
	rows.AddIf(c.IsSuspended(), "suspended", "%s, %s", app.Stamp(c.Suspended.Created), cli.HumanSize(c.Suspended.Bytes))
	rows.AddIf(len(c.Snapshots) > 0, "snapshots", "%d", len(c.Snapshots))
	rows.AddIf(b.Schedule != "", "backups", "%s to %s, next at %s", b.Schedule, b.Repository, app.Stamp(b.Next))
	rows.AddIf(b.Schedule == "" && b.Skipped, "backups", "skipped")
	rows.AddIf(last.ID != "", "last backup", "%s, %.8s in %s", app.Stamp(last.Taken), last.ID, last.Repository)
	return rows
}

// attachmentRows are the lines of 'show' about volumes, bind mounts and devices, and about what the node lacks for them.
func attachmentRows(ctx context.Context, a *app.Invocation, c cluster.Container) (rows app.Rows) {
	if len(c.HostPaths()) > 0 {
		for _, p := range c.Directories {
			rows.AddIf(slices.Contains(c.Spec.SharedDirectories(), p.Path), "shared directory", "%s, id %s", p.Path, p.ID)
		}
		n, err := a.API().Node(ctx, c.Node) // the record is worth showing without
		if found := c.PathBlockers(n.Info.Paths...); err == nil && len(found) > 0 {
			rows.Add("cannot start", found.Error())
		}
	}
	rows.Add("volume", app.Texts(c.Spec.Volumes, cluster.Volume.String)...)
	rows.Add("bind", app.Texts(c.Spec.Binds, cluster.Bind.String)...)
	rows.AddIf(c.AttachmentsBefore != nil, "mounts", "being changed")
	for _, pin := range c.Pins() {
		rows.Add("pinned", pin.Reason)
	}
	return rows
}
