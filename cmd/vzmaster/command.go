package main

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/internal/standing"
	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/enroll"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/load"
	"github.com/vzcluster/vzcluster/pkg/master"
	"github.com/vzcluster/vzcluster/pkg/member"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/pkg/store/raftlog"
	"github.com/vzcluster/vzcluster/pkg/telemetry"
)

// options are the command line.
type options struct {
	id, listen, advertise, raftListen, raftAdvertise, metricsListen, dataDir, auditDir, logLevel string

	bootstrap bool
	points    bool
	join      []string
	leases    master.Leases
	timeouts  migrate.Timeouts
	downtime  time.Duration
	cpu       float64
	window    time.Duration
	diskLimit time.Duration
	store     backend
	enroll    enroll.Options
	gossip    member.Config
	http      httpOptions
}

func command() *cobra.Command {
	var o options
	c := &cobra.Command{
		Use:   "vzmaster --id NAME --listen HOST:PORT --raft-listen HOST:PORT --data-dir DIR [--bootstrap] [--join HOST:PORT,...]",
		Short: "A master of the cluster: state, placement, migrations",
		Long: "A master of the cluster. The first one needs 'vzmaster init' and is started with --bootstrap; the others need --join with the API\n" +
			"addresses of existing masters (a node's address also works), and at their first start a join token ('vzctl-cluster master token').\n" +
			"It can be restarted with the same command line. Use 1, 3 or 5 masters; one that joins gets a vote when it has caught up\n" +
			"and an odd number of voters results. A master whose data directory is lost, a copy or an older state is refused by the others:\n" +
			"remove it with 'vzctl-cluster master remove', then start it again with an empty directory.\n\n" +
			"With --store etcd the state is in an existing etcd: masters need neither --join nor --data-dir, any number of them\n" +
			"will do, and the first one of a new cluster is started with --bootstrap.",
		Version:       cluster.Version,
		Args:          cobra.NoArgs,
		SilenceUsage:  true,
		SilenceErrors: true,
		RunE:          func(c *cobra.Command, _ []string) error { return o.run(c.Context()) },
	}
	c.AddCommand(initCommand(), enrollCommand(), resyncCommand(), recoverCommand())
	f := c.Flags()
	f.StringVar(&o.id, "id", "", "permanent name of this master (default: the host's name)")
	f.StringVar(&o.listen, "listen", ":"+master.DefaultPort, "address of the API")
	f.StringVar(&o.advertise, "advertise", "", "address of the API as clients, nodes and other masters reach it (default: --listen)")
	f.StringVar(&o.raftListen, "raft-listen", ":"+master.DefaultRaftPort, "address of raft; without --raft-advertise it must name a host that the other masters can dial")
	f.StringVar(&o.raftAdvertise, "raft-advertise", "", "address of raft as the other masters reach it (default: --raft-listen)")
	f.StringVar(&o.gossip.Listen, "gossip-listen", ":"+member.MasterPort, "address of the gossip among masters and nodes, UDP and TCP")
	f.StringVar(&o.gossip.Advertise, "gossip-advertise", "", "address of the gossip as the others reach it (default: the host of --advertise, the port of --gossip-listen)")
	f.StringSliceVar(&o.gossip.Allow, "gossip-allow", nil, "networks that members of the gossip may be in, as 10.0.0.0/8,... (default: any)")
	f.StringVar(&o.metricsListen, "metrics-listen", "", "HOST:PORT of /metrics for Prometheus: plain HTTP for anybody who reaches it, so give a loopback or private address (default: none)")
	f.StringVar(&o.dataDir, "data-dir", "/var/lib/vzmaster", "directory of the log and its snapshots")
	f.StringVar(&o.auditDir, "audit-dir", "", "directory of the audit log; it outlives --data-dir (default: --data-dir with .audit appended)")
	f.DurationVar(&o.diskLimit, "disk-limit", raftlog.DefaultDiskLimit, "the process exits when one write to --data-dir takes longer, so that another master leads")
	f.BoolVar(&o.bootstrap, "bootstrap", false, "create a new cluster if --data-dir (with etcd: --etcd-prefix) is empty")
	o.store.flags(f)
	o.http.flags(f)
	o.enroll.Flags(f, defaultIdentityDir)
	f.StringSliceVar(&o.join, "join", nil, "API addresses of other masters, or of nodes, which know them: to join, and to ask before --bootstrap creates a cluster")
	f.StringVar(&o.logLevel, "log-level", "info", "debug, info, warn or error; the log goes to stderr")
	f.DurationVar(&o.leases.Period, "report-period", master.DefaultLeases.Period, "how often nodes report")
	f.DurationVar(&o.leases.Lease, "lease", master.DefaultLeases.Lease, "how long a node may be silent before it counts as offline")
	f.DurationVar(&o.leases.Grace, "fence-grace", master.DefaultLeases.Grace, "how long a node without a lease keeps containers with high availability frozen before it kills them")
	f.DurationVar(&o.timeouts.Prepare, "prepare-timeout", migrate.DefaultTimeouts.Prepare, "a migration is aborted if its preparation takes longer")
	f.DurationVar(&o.timeouts.Copy, "copy-timeout", migrate.DefaultTimeouts.Copy, "a migration is aborted if its copy makes no progress for this long")
	f.DurationVar(&o.timeouts.Switch, "switch-timeout", migrate.DefaultTimeouts.Switch, "a migration is aborted if freeze, dump and restore take longer")
	f.DurationVar(&o.downtime, "migration-downtime", 500*time.Millisecond, "target downtime of live migrations; the result says when it was missed; 0: no target")
	f.DurationVar(&o.timeouts.Finish, "finish-timeout", migrate.DefaultTimeouts.Finish, "an alarm is raised if a committed or aborted migration takes longer to finish")
	f.Float64Var(&o.cpu, "cpu-overcommit", scheduler.DefaultCPUOvercommit, "CPU overcommit ratio: how many times a node's CPUs may be reserved")
	f.DurationVar(&o.window, "load-window", load.DefaultRecent, "how long the load of nodes is observed before automatic rebalancing treats it as sustained")
	f.BoolVar(&o.points, "list-failpoints", false, "list the failpoints, where tests can make the master crash, wait or fail, and exit")
	return c
}

// run is the master until ctx ends.
func (o *options) run(ctx context.Context) error {
	if o.points {
		return failpoint.List(os.Stdout, failpoint.Master)
	}
	var level slog.Level
	if err := level.UnmarshalText([]byte(o.logLevel)); err != nil {
		return fmt.Errorf("--log-level %q: use debug, info, warn or error", o.logLevel)
	}
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level})))
	if err := o.complete(); err != nil {
		return err
	}
	who, err := o.identity(ctx)
	if err != nil {
		return err
	}
	var m *master.Master
	log, members, err := o.openLog(who.id, func(ctx context.Context, p cluster.Presence, peers []string) (bool, error) {
		return m.Admit(ctx, p, peers) // asked when m runs
	})
	if err != nil {
		return err
	}
	records, err := audit.Open(o.auditDir, o.id)
	if err != nil {
		return err
	}
	defer records.Close()
	lis, err := net.Listen("tcp", o.listen)
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	defer lis.Close()
	o.http.UploadDir = filepath.Clean(o.dataDir) + ".uploads"
	web, err := o.http.open()
	if err != nil {
		return err
	}
	exporter, err := telemetry.New(o.id, o.metricsListen, func() (*store.State, bool) { return m.View() }) // asked when m runs
	if err != nil {
		return fmt.Errorf("--metrics-listen: %w", err)
	}
	o.gossip.Load = member.NewProber(o.dataDir).Load
	m, err = master.New(master.Config{ID: o.id, Advertise: o.advertise, RaftAdvertise: o.raftAdvertise, Join: o.join,
		Identity: who.id, Seal: who.seal, Founding: who.founding, Keep: func(f identity.Founding) error { return f.Write(o.enroll.Dir) },
		Gossip: &o.gossip, Audit: records, Closed: exporter.Closed, HTTP: web,
		Leases: o.leases, Timeouts: o.timeouts, Downtime: o.downtime, CPUOvercommit: o.cpu, LoadWindow: o.window}, log, members, lis)
	if err != nil {
		return err
	}
	exporter.ExportCounters(m.Counters)
	exporter.ExportReplicas(m.Replicas)
	slog.Info("vzmaster", "version", cluster.Version, "id", o.id, "api", o.advertise, "store", o.store.kind, "raft", o.raftAdvertise)
	return runObserved(ctx, m, exporter)
}

// runObserved runs m until ctx ends, and the exporter a moment longer: it is told of the last migrations that m closes, too.
func runObserved(ctx context.Context, m *master.Master, exporter *telemetry.Exporter) error {
	ctx = standing.With(ctx)
	beside, end := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	wg.Go(func() { exporter.Run(beside) })
	defer wg.Wait()
	defer end()
	return m.Run(ctx)
}

// complete fills in what follows from other flags.
func (o *options) complete() error {
	if err := o.store.check(); err != nil {
		return err
	}
	if t, least := o.store.election, raftlog.DefaultElectionTimeout; t != 0 && (t < least || t > max(least, o.leases.Lease/5)) {
		return fmt.Errorf("--election-timeout %v: use %v to a fifth of --lease, which must outlast an election", t, least)
	}
	if o.id == "" {
		host, err := os.Hostname()
		if err != nil {
			return fmt.Errorf("--id is not given and the host has no name: %w", err)
		}
		o.id, _, _ = strings.Cut(strings.ToLower(host), ".")
	}
	o.auditDir = cmp.Or(o.auditDir, filepath.Clean(o.dataDir)+".audit")
	o.advertise = cmp.Or(o.advertise, o.listen)
	switch {
	case !o.store.rafts():
		o.raftAdvertise = ""
	case o.raftAdvertise == "":
		o.raftAdvertise = o.raftListen
	}
	return nil
}
