package containers

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/internal/frontend/openvz"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func ListCommand(a *app.Invocation) *cobra.Command {
	var all, stopped bool
	var node string
	var tags []string
	var filter patterns
	columns := append(containerColumns(), openvz.Columns(func(d lookup.ContainerDoc) (cluster.Container, cluster.NodeState, *cluster.Usage) {
		return d.Container, d.NodeState, d.Usage
	})...)
	cmd := &cobra.Command{
		Use:   "list [CTID...]",
		Short: "list containers, as vzlist does: running ones unless -a",
		Long: `list containers, as vzlist does. Without -a, -S or operands only running ones are shown, and those that ran when their
node stopped reporting: their status is unknown.
With -j the document is an array of records, or with -o of objects with just these fields.
-o and -s also take the fields of vzlist, and a column's header, in upper or lower case.`,
		Example:           "  vzctl-cluster list -a -o ctid,node,status,ram -s -ram -H",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: lookup.CompleteContainers(a),
	}
	f := cmd.Flags()
	f.BoolVarP(&all, "all", "a", false, "all containers")
	f.BoolVarP(&stopped, "stopped", "S", false, "only stopped ones")
	f.StringVarP(&node, "node", "n", "", "only those of a `NODE`")
	follow.RegisterTags(f, &tags)
	filter.register(cmd)
	return app.Listing(a, cmd, columns, "ctid,name,node,status,nproc,ram,ip,hostname",
		func(ctx context.Context, args []string, l *app.ListFlags) ([]lookup.ContainerDoc, error) {
			if err := filter.validate(); err != nil {
				return nil, err
			}
			docs, err := listed(ctx, a, args, node)
			docs = slices.DeleteFunc(docs, func(d lookup.ContainerDoc) bool {
				running := d.State == cluster.ContainerRunning || d.Transition() == "stopping"
				switch {
				case !filter.match(d) || !d.Spec.HasTags(tags):
					return true
				case stopped:
					return running || d.State != cluster.ContainerStopped
				case all || len(args) > 0:
					return false
				}
				return !running
			})
			if slices.ContainsFunc(docs, lookup.ContainerDoc.Replicated) {
				l.Standard += ",replica,replicaage"
			}
			if slices.ContainsFunc(docs, func(d lookup.ContainerDoc) bool { return d.Status == cluster.ContainerFailed }) {
				l.Standard += ",reason"
			}
			return docs, err
		})
}

// listed returns all containers (of a node), or those named.
func listed(ctx context.Context, a *app.Invocation, names []string, node string) ([]lookup.ContainerDoc, error) {
	if len(names) == 0 {
		return lookup.Containers(ctx, a, "", node)
	}
	var docs []lookup.ContainerDoc
	for _, n := range names {
		d, err := lookup.Container(ctx, a, n)
		if err != nil {
			return nil, err
		}
		if node == "" || d.Node == node {
			docs = append(docs, d)
		}
	}
	return docs, nil
}

// containerColumns are vzlist's columns as far as they make sense here, and those of a cluster.
func containerColumns() []cli.Column[lookup.ContainerDoc] {
	type d = lookup.ContainerDoc
	num, flag := app.NumberColumn[d], app.FlagColumn[d]
	// used is a figure of the last report; there is none for a container that does not run.
	used := func(name, title, help string, f func(*cluster.Usage) uint64, show func(uint64) string) cli.Column[d] {
		c := num(name, title, help, func(r d) uint64 { return f(cmp.Or(r.Usage, &cluster.Usage{})) }, show)
		return app.Known(func(r d) bool { return r.Usage != nil }, c)
	}
	return []cli.Column[d]{
		num("ctid", "CTID", "number", func(r d) uint64 { n, _ := cli.ParseCount(r.CTID); return n }, nil),
		app.TextColumn("name", "NAME", "name", func(r d) string { return r.Name }),
		app.TextColumn("node", "NODE", "the node that owns it", func(r d) string { return r.Node }),
		app.TextColumn("status", "STATUS", "creating, stopped, running or destroying; failed if it could not be created or started, or awaits a restart; frozen during a switchover; unknown if its node does not report", lookup.ContainerDoc.StatusText),
		app.TextColumn("want", "WANT", "desired state: stopped or running", func(r d) string { return string(r.Want) }),
		used("nproc", "NPROC", "processes and threads now", func(u *cluster.Usage) uint64 { return u.Pids }, nil),
		app.TextColumn("ip", "IP_ADDR", "addresses", func(r d) string { return app.Joined(r.Addresses()) }),
		app.TextColumn("hostname", "HOSTNAME", "host name inside", func(r d) string { return r.Spec.Hostname }),
		app.TextColumn("ostemplate", "OSTEMPLATE", "the template that it was created from", func(r d) string { return r.Spec.Template }),
		num("ram", "RAM", "limit of memory", func(r d) uint64 { return r.Spec.Resources.MemoryBytes }, cli.FormatSize),
		num("swap", "SWAP", "swap in addition to memory", func(r d) uint64 { return r.Spec.SwapBytes }, cli.FormatSize),
		num("diskspace", "DISKSPACE", "disk space reserved", func(r d) uint64 { return r.Spec.Resources.DiskBytes }, cli.FormatSize),
		{Name: "cpus", Title: "CPUS", Help: "CPUs reserved", Right: true,
			Value: func(r d) any { return float64(r.Spec.Resources.CPUMilli) / 1000 },
			Text:  func(r d) string { return cli.FormatThousandths(r.Spec.Resources.CPUMilli) }},
		num("cpuunits", "CPUUNITS", "CPU weight", func(r d) uint64 { return r.Spec.CPUUnits }, nil),
		num("cpulimit", "CPULIMIT", "per cent of one CPU", func(r d) uint64 { return r.Spec.CPULimit }, nil),
		num("numproc", "NUMPROC", "limit of processes and threads; vzlist's numproc is nproc here", func(r d) uint64 { return r.Spec.NumProc }, nil),
		used("ramused", "RAM_USED", "memory in use", func(u *cluster.Usage) uint64 { return u.MemoryBytes }, cli.HumanSize),
		used("diskused", "DISK_USED", "disk space in use", func(u *cluster.Usage) uint64 { return u.DiskBytes }, cli.HumanSize),
		used("cputime", "CPU_TIME", "CPU time used since start; ns in JSON", func(u *cluster.Usage) uint64 { return u.CPUNanos }, seconds),
		used("rx", "RX", "bytes received", func(u *cluster.Usage) uint64 { return u.NetRxBytes }, cli.HumanSize),
		used("tx", "TX", "bytes sent", func(u *cluster.Usage) uint64 { return u.NetTxBytes }, cli.HumanSize),
		flag("onboot", "ONBOOT", "start again after the node was booted", func(r d) bool { return r.Spec.OnBoot }),
		app.TextColumn("restart", "RESTART", "its restart policy", func(r d) string { return string(r.Spec.RestartPolicy()) }),
		num("crashes", "CRASHES", "how often its init has crashed", func(r d) uint64 { return r.Restarts.Crashes }, nil),
		num("restarts", "RESTARTS", "how often its restart policy has started it", func(r d) uint64 { return r.Restarts.Total }, nil),
		num("bootorder", "BOOTORDER", "higher ones start first", func(r d) uint64 { return r.Spec.BootOrder }, nil),
		app.TextColumn("description", "DESCRIPTION", "the operator's note", func(r d) string { return r.Spec.Description }),
		app.TextColumn("tags", "TAGS", "its tags", func(r d) string { return app.Joined(r.Spec.Tags) }),
		flag("ha", "HA", "started on another node when its own has died", func(r d) bool { return r.Spec.HA }),
		app.TextColumn("storage", "STORAGE", "the shared storage that it is on", func(r d) string { return r.Spec.Storage }),
		app.TextColumn("replica", "REPLICA", "the node that has its replica", func(r d) string { return r.Replica.Node }),
		replicaAgeColumn(),
		app.TextColumn("volumes", "VOLUMES", "names of its volumes", func(r d) string { return app.Joined(lookup.VolumeNames(r)) }),
		app.TextColumn("devices", "DEVICES", "its further devices", func(r d) string { return app.Joined(r.Spec.Devices) }),
		flag("pinned", "PINNED", "a bind mount or device keeps it on its node", func(r d) bool { return len(r.Pins()) > 0 }),
		flag("nesting", "NESTING", "it may run containers itself", func(r d) bool { return r.Spec.Nesting }),
		flag("protect", "PROTECT", "it cannot be destroyed or rolled back", func(r d) bool { return r.Spec.Protect }),
		flag("privileged", "PRIVILEGED", "without a user namespace", func(r d) bool { return r.Spec.Privileged }),
		app.TextColumn("bridge", "BRIDGE", "the node's bridge", func(r d) string { return r.Spec.Net.Bridge }),
		app.TextColumn("network", "NETWORK", "the network of eth0; empty: the node's bridge", func(r d) string { return r.Spec.Net.Name }),
		app.TextColumn("rate", "RATE", "limit of each interface", func(r d) string { return cluster.FormatRate(r.Spec.Net.Rate) }),
		app.TextColumn("searchdomain", "SEARCHDOMAIN", "DNS search domains", func(r d) string { return app.Joined(r.Spec.Net.Search) }),
		app.TextColumn("mac", "MAC", "Ethernet address", func(r d) string { return r.Spec.Net.MAC }),
		app.TextColumn("gateway", "GATEWAY", "default gateway", func(r d) string { return r.Spec.Net.Gateway }),
		app.TextColumn("nameserver", "NAMESERVER", "name servers", func(r d) string { return app.Joined(r.Spec.Net.Nameserver) }),
		num("epoch", "EPOCH", "ownership generation; it increases when another node takes the container over", func(r d) uint64 { return uint64(r.Epoch) }, nil),
		app.TextColumn("migration", "MIGRATION", "its open migration", func(r d) string { return r.Migration }),
		app.TextColumn("created", "CREATED", "when it was created", func(r d) string { return app.Stamp(r.Created) }),
		app.TextColumn("changed", "CHANGED", "when its record changed last", func(r d) string { return app.Stamp(r.Changed) }),
		app.TextColumn("reason", "REASON", "why the last request failed", func(r d) string { return r.Reason }),
	}
}

// patterns are vzlist's filters.
type patterns struct{ hostname, name, description string }

func (p *patterns) register(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&p.hostname, "hostname", "", "only host names that match a shell `PATTERN`")
	f.StringVarP(&p.name, "name_filter", "N", "", "only names that match a shell `PATTERN`")
	f.StringVarP(&p.description, "description", "d", "", "only descriptions that match a shell `PATTERN`")
	f.BoolP("no-trim", "t", false, "accepted for compatibility with vzlist: values are never trimmed")
}

func (p *patterns) validate() error {
	for _, pattern := range []string{p.hostname, p.name, p.description} {
		if _, err := path.Match(pattern, ""); err != nil {
			return cli.Errorf(cli.Usage, "pattern %q: a bracket is not closed; use *, ? and [a-z]", pattern)
		}
	}
	return nil
}

func (p *patterns) match(d lookup.ContainerDoc) bool {
	plain := strings.NewReplacer("/", "\x00", "[!", "[^") // a slash is a character like any other
	match := func(pattern, text string) bool {
		ok, _ := path.Match(plain.Replace(pattern), strings.ReplaceAll(text, "/", "\x00"))
		return ok || pattern == ""
	}
	return match(p.hostname, d.Spec.Hostname) && match(p.name, d.Name) && match(p.description, d.Spec.Description)
}
