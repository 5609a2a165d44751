// Package hosts has the commands for nodes, masters and their gossip.
package hosts

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/access"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/recovery"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
)

func NodeCommand(a *app.Invocation) *cobra.Command {
	return app.Parent("node", "the hosts of the cluster",
		nodeListCommand(a), nodeShowCommand(a), cordonCommand(a, true), cordonCommand(a, false), labelCommand(a),
		access.NewTokenCommand(a, identity.Node), recovery.NodeRecoverCommand(a), nodeRemoveCommand(a))
}

// gossipText is what gossip says of a node, with a mark if the lease says something else.
func gossipText(d client.NodeStatus) string {
	switch {
	case d.Gossip == nil:
		return ""
	case cluster.Disagreement(d.State, d.Gossip.State) != "":
		return string(d.Gossip.State) + "!"
	}
	return string(d.Gossip.State)
}

func leaseText(d client.NodeStatus) string {
	switch {
	case d.Live == nil:
		return ""
	case d.Live.LeaseLeft <= 0:
		return "over"
	}
	return d.Live.LeaseLeft.Round(100 * time.Millisecond).String()
}

func nodeListCommand(a *app.Invocation) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "list the nodes, and which of them can exchange containers live"}
	return app.Listing(a, cmd, nodeColumns(), "name,status,lease,gossip,cordoned,running,cpus,ram,disk,criu,kernel,address",
		func(ctx context.Context, _ []string, l *app.ListFlags) ([]client.NodeStatus, error) {
			docs, err := client.Collect(a.API().Nodes(ctx))
			if slices.ContainsFunc(docs, func(d client.NodeStatus) bool { return d.Maintenance.State != "" }) {
				l.Standard += ",maintenance"
			}
			if slices.ContainsFunc(docs, func(d client.NodeStatus) bool { return d.Exchange != nil }) {
				l.Standard += ",live"
			}
			return docs, err
		})
}

func nodeColumns() []cli.Column[client.NodeStatus] {
	type d = client.NodeStatus
	live := func(r d) cluster.NodeLive { return app.OrZero(r.Live) }
	// figure shows nothing for a node that does not report.
	figure := func(c cli.Column[d]) cli.Column[d] { return app.Known(lookup.Measured, c) }
	return []cli.Column[d]{
		app.TextColumn("name", "NODE", "name", func(r d) string { return r.Name }),
		app.TextColumn("status", "STATUS", "online, unknown or offline", func(r d) string { return string(r.State) }),
		{Name: "lease", Title: "LEASE", Help: "how long its lease lasts if it is not renewed; over: it has expired", Right: true,
			Value: func(r d) any { return live(r).LeaseLeft.Seconds() }, Text: leaseText},
		app.TextColumn("gossip", "GOSSIP", "its gossip state: alive, suspect or absent; with ! if that disagrees with the lease, which takes precedence", gossipText),
		app.TextColumn("maintenance", "MAINTENANCE", "draining, drained, incomplete or restoring", func(r d) string { return string(r.Maintenance.State) }),
		app.FlagColumn("cordoned", "CORDONED", "takes no new containers", func(r d) bool { return r.Cordoned }),
		figure(cli.Column[d]{Name: "running", Title: "RUNNING", Help: "containers that run there", Right: true, Value: func(r d) any { return int64(live(r).Running) }}),
		{Name: "cpus", Title: "CPUS", Help: "CPUs", Right: true, Value: func(r d) any { return float64(r.Info.Capacity.CPUMilli) / 1000 },
			Text: func(r d) string { return cli.FormatThousandths(r.Info.Capacity.CPUMilli) }},
		app.NumberColumn("ram", "RAM", "memory", func(r d) uint64 { return r.Info.Capacity.MemoryBytes }, cli.HumanSize),
		app.NumberColumn("disk", "DISK", "disk space for containers", func(r d) uint64 { return r.Info.Capacity.DiskBytes }, cli.HumanSize),
		figure(app.NumberColumn("ramused", "RAM_USED", "memory in use", func(r d) uint64 { return live(r).Usage.MemoryBytes }, cli.HumanSize)),
		figure(app.NumberColumn("diskused", "DISK_USED", "disk space in use", func(r d) uint64 { return live(r).Usage.DiskBytes }, cli.HumanSize)),
		figure(cli.Column[d]{Name: "cpuload", Title: "CPU%", Help: "CPU in use on the host, per cent", Right: true, Value: func(r d) any { return uint64(live(r).Host.Load.CPU) }}),
		figure(cli.Column[d]{Name: "ramload", Title: "RAM%", Help: "memory in use on the host, per cent", Right: true, Value: func(r d) any { return uint64(live(r).Host.Load.Memory) }}),
		figure(cli.Column[d]{Name: "diskload", Title: "DISK%", Help: "disk for containers in use on the host, per cent", Right: true, Value: func(r d) any { return uint64(live(r).Host.Load.Disk) }}),
		app.TextColumn("criu", "CRIU", "version of CRIU; none: no live migration", func(r d) string { return r.Info.Features.CRIU }),
		app.TextColumn("kernel", "KERNEL", "kernel", func(r d) string { return r.Info.Features.Kernel }),
		app.TextColumn("cgroup", "CGROUP", "v1, hybrid or v2", func(r d) string { return r.Info.Features.Cgroup }),
		app.TextColumn("arch", "ARCH", "architecture", func(r d) string { return r.Info.Features.Arch }),
		app.TextColumn("live", "LIVE", "its group: nodes with one number exchange containers live; after ->, other groups that take its containers; no: none can move live", liveText),
		app.TextColumn("address", "ADDRESS", "of its agent", func(r d) string { return r.Info.Address }),
		app.TextColumn("version", "VERSION", "of its agent", func(r d) string { return r.Info.Version }),
		app.TextColumn("reason", "REASON", "why it is cordoned", func(r d) string { return r.CordonReason }),
		app.TextColumn("labels", "LABELS", "its labels, set with 'node label'", func(r d) string { return labelText(r.Labels) }),
	}
}

func nodeShowCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{
		Use:   "show NODE",
		Short: "show a node's details, with each copy of a container that it holds",
		RunE:  func(cmd *cobra.Command, args []string) error { return nodeShow(cmd.Context(), a, args[0]) },
	}
}

func nodeShow(ctx context.Context, a *app.Invocation, name string) error {
	d, err := a.API().Node(ctx, name)
	if err != nil {
		return err
	}
	rows := app.Rows{
		{"node", d.Name}, {"status", string(d.State)}, {"cordoned", cordonText(d)}, {"maintenance", string(d.Maintenance.State)}, {"labels", labelText(d.Labels)},
		{"address", d.Info.Address}, {"cpus", cli.FormatThousandths(d.Info.Capacity.CPUMilli)},
		{"ram", cli.HumanSize(d.Info.Capacity.MemoryBytes)}, {"disk", cli.HumanSize(d.Info.Capacity.DiskBytes)},
		{"kernel", d.Info.Features.Kernel}, {"criu", d.Info.Features.CRIU}, {"cgroup", d.Info.Features.Cgroup},
		{"arch", d.Info.Features.Arch}, {"version", d.Info.Version}, {"boot id", d.BootID},
		{"agent starts", fmt.Sprint(d.AgentStarts)}, {"changed", app.Stamp(d.Changed)},
	}
	rows = append(rows, exchangeRows(d)...)
	rows = append(rows, hostNetRows(d.Info.Net)...)
	for _, s := range d.Info.Storage {
		rows.Add("shared storage", s.Name+", id "+s.ID)
	}
	for _, p := range d.Info.Paths {
		rows.Add("host path", strings.TrimSpace(p.Path+": "+p.ID+" "+p.Options))
	}
	rows.AddIf(d.Parked, "parked", "yes: its containers run on without a lease, and are started nowhere else")
	if g := d.Gossip; g != nil {
		rows.Add("gossip", gossipLine(d))
		rows.Add("gossip address", g.Address)
	}
	if l := d.Live; l != nil {
		rows.Add("last report", app.Stamp(l.LastReport))
		rows.Add("lease left", l.LeaseLeft.Round(100*time.Millisecond).String())
		if !l.Silent {
			rows.Add("ram used", cli.HumanSize(l.Usage.MemoryBytes))
			rows.Add("disk used", cli.HumanSize(l.Usage.DiskBytes))
			rows.Add("running", fmt.Sprint(l.Running))
			rows.Add("host load", fmt.Sprintf("CPU %d %%, memory %d %%, disk %d %%", l.Host.Load.CPU, l.Host.Load.Memory, l.Host.Load.Disk))
			rows.Add("load", app.LoadText(l.Load))
		}
		rows.Add("copy", app.Texts(l.Copies, copyText)...)
	}
	return a.Details(d, rows)
}

// gossipLine says since when gossip has its opinion, and what the lease says against it.
func gossipLine(d client.NodeStatus) string {
	text := string(d.Gossip.State)
	if !d.Gossip.Since.IsZero() {
		text += " since " + app.Stamp(d.Gossip.Since)
	}
	if why := cluster.Disagreement(d.State, d.Gossip.State); why != "" {
		text += " (" + why + "; the lease counts)"
	}
	return text
}

func cordonText(d client.NodeStatus) string {
	if d.Cordoned && d.CordonReason != "" {
		return "yes: " + d.CordonReason
	}
	return app.YesNo(d.Cordoned)
}

func copyText(c cluster.CopyInfo) string {
	parts := []string{c.CTID, "epoch " + fmt.Sprint(c.Epoch), string(c.State)}
	if c.Pid != 0 {
		parts = append(parts, fmt.Sprintf("pid %d", c.Pid))
	}
	if c.Error != "" {
		parts = append(parts, c.Error)
	}
	return strings.Join(parts, ", ")
}

// hostNetRows are the lines of node show about the host's bridges and firewall.
func hostNetRows(n cluster.NodeNet) (rows app.Rows) {
	h := n.Host
	if h.DefaultBridge == "" {
		return nil
	}
	created := slices.DeleteFunc(slices.Clone(n.Networks), func(name string) bool { return name == cluster.DefaultNetwork })
	rows = app.Rows{{"default bridge", h.DefaultBridge}, {"bridges", strings.Join(h.Bridges, " ")}, {"networks", strings.Join(created, " ")}}
	rows.AddIf(h.Gateway.IsValid(), "fixed gateway", "%s is on its default bridge; the cluster cannot move it", h.Gateway)
	rows.Add("network problem", h.Problems()...)
	rows.AddIf(h.Untested != "", "firewall", "not tested in full: %s", h.Untested)
	return rows
}
