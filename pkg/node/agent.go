package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/member"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/rpc"
	"github.com/vzcluster/vzcluster/pkg/turn"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Config is what an agent needs to know. Zero values of the optional ones mean the default.
type Config struct {
	Name      string
	Masters   []string // host:port of the masters' API; those of other nodes will do, which know the masters
	Listen    string   // of the Node service
	Advertise string   // host:port under which others reach it; default: Listen, with the address towards the masters if it names none
	DataDir   string   // default /vz
	RunDir    string   // default /run/vzcluster, a tmpfs
	Runtime   Runtime
	Identity  *identity.Identity // of the node called Name
	Gossip    *member.Config     // where it takes part in the gossip; who it is, is filled in. nil: it does not
	Guard     Guard              // of the runtime's containers; nil: none of them may be started elsewhere
	// SharedHost: other nodes run on the same machine (a lab). What the machine uses as a whole is then not reported as this node's.
	SharedHost bool
	// Watchdog: the guard holds a watchdog device.
	Watchdog bool
	// HostShutdown is asked when Run's context ends. If the host is going down, the containers are stopped before Run returns. nil: they always keep running.
	HostShutdown func() bool
	// EvacuateDeadline is how long a host shutdown may spend on evacuating the node first; 0: it does not evacuate.
	EvacuateDeadline time.Duration

	// Listener takes the place of Listen.
	Listener net.Listener

	Dial   func(addr string, creds credentials.TransportCredentials, opts ...grpc.DialOption) (*grpc.ClientConn, error) // default rpc.Dial
	Clock  func() time.Duration                                                                                         // default BootTime
	Load   func() cluster.Busy                                                                                          // default: measured on this host
	Jitter func(d time.Duration) time.Duration                                                                          // at random below d; default [rand.N]
	// Streams is how many connections a migration's files take; 0: as many as this host has processors, 4 at most.
	Streams int

	Log *slog.Logger
}

// DefaultPeriod is the time between two reports until the leader says otherwise.
const DefaultPeriod = time.Second

// Agent is a host's agent. Make one with New, then Run it once.
type Agent struct {
	cfg   Config
	rt    optional
	log   *slog.Logger
	state *state
	lease *lease
	fence *fence
	boot  string
	info  cluster.NodeInfo
	news  chan struct{} // something to report at once

	reserved    []byte // cluster.Reserved as the runtime has it
	paths       pathWatch
	networkNews chan struct{} // the networks have changed

	firewall firewall
	gateways *gateways // nil: the runtime cannot be one

	guide    *identity.Guide // to the masters
	gossip   *member.List    // nil: it takes no part
	drift    atomic.Int64    // of the wall clock, from the leader's: a time.Duration
	diskFree atomic.Uint64
	usable   atomic.Uint64 // of the disk

	tasks *errgroup.Group
	ctx   context.Context // of Run

	refreshing turn.Turn // so that a later look is never overwritten by an earlier one
	nextLook   time.Time // that workers have agreed on; guarded by mu
	jobsSeen   uint64    // jobsEnded when the last successful look began; guarded by refreshing

	mu        sync.Mutex
	copies    map[string][]seenCopy // by CTID, as last looked at
	failures  map[string]failure    // by CTID: why the last order failed
	wanted    map[string]wanted     // by CTID
	discards  []*vzpb.Discard
	workers   workers
	jobsEnded uint64            // how many of their jobs have ended
	prunes    map[string]*prune // by repository: open prunes, until the masters have their result
	desired   map[string]desiredMigration
	templates map[string]*storedTemplate // by digest
	fetching  map[string]*fetch
	trial     chan struct{}         // is held while a new template is tried
	networks  []cluster.NodeNetwork // as last ordered
	host      *vzpb.HostUsage       // as last measured; nil: not

	templateOwner string          // see templateOwnerFile
	forgotten     map[string]bool // digests of the templates that were set aside

	placement     cluster.PlacementSettings // as far as a directive tells them
	replicaOrders cluster.ReplicaOrders
	initialCopies chan struct{} // a semaphore

	records  []cluster.CopyRecord // as last looked at
	looked   bool                 // the last look has succeeded
	directed bool                 // a directive was taken in

	shuttingDown bool // the host is going down: no new work begins
}

// seenCopy is a copy with its usage.
type seenCopy struct {
	Copy
	usage  *vzpb.Usage
	sample cluster.Usage // that usage was made from, while it runs
}

// failure is why an order failed.
type failure struct {
	kind orderKind
	gen  uint64
	text string
	code string
}

// wanted is the leader's word on a container that this node owns.
type wanted struct {
	c       cluster.Container
	destroy bool
	json    []byte // of c
}

// New checks the configuration and opens the agent's state.
func New(cfg Config) (*Agent, error) {
	if err := cluster.ValidateNodeName(cfg.Name); err != nil {
		return nil, err
	}
	if len(cfg.Masters) == 0 {
		return nil, errors.New("no masters given")
	}
	if cfg.Identity == nil {
		return nil, errors.New("no identity given")
	}
	if self := cfg.Identity.Self(); self.Kind != identity.Node || self.Name != cfg.Name {
		return nil, fmt.Errorf("this host joined the cluster as %s, not as node %s: give that --name, or a new join token", self, cfg.Name)
	}
	if cfg.Runtime == nil {
		return nil, errors.New("no runtime given")
	}
	cfg.DataDir = cmp.Or(cfg.DataDir, "/vz")
	cfg.RunDir = cmp.Or(cfg.RunDir, "/run/vzcluster")
	if cfg.Dial == nil {
		cfg.Dial = rpc.Dial
	}
	if cfg.Clock == nil {
		cfg.Clock = BootTime
	}
	if cfg.Load == nil {
		cfg.Load = member.NewProber(cfg.DataDir).Load
	}
	if cfg.Jitter == nil {
		cfg.Jitter = rand.N[time.Duration]
	}
	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}
	return &Agent{
		cfg: cfg, rt: optionalOf(cfg.Runtime), log: cfg.Log.With("node", cfg.Name), lease: newLease(cfg.Clock), fence: newFence(cfg.Guard), news: make(chan struct{}, 1),
		guide: identity.NewGuide(cfg.Masters), networkNews: make(chan struct{}, 1),
		copies: map[string][]seenCopy{}, failures: map[string]failure{}, wanted: map[string]wanted{}, workers: workers{},
		prunes: map[string]*prune{}, desired: map[string]desiredMigration{}, forgotten: map[string]bool{},
		templates: map[string]*storedTemplate{}, fetching: map[string]*fetch{}, trial: make(chan struct{}, 1), initialCopies: make(chan struct{}, initialCopies),
	}, nil
}

func (a *Agent) journalDir() string  { return filepath.Join(a.cfg.DataDir, "lib", "migrations") }
func (a *Agent) imagesDir() string   { return filepath.Join(a.cfg.RunDir, "images") }
func (a *Agent) templateDir() string { return filepath.Join(a.cfg.DataDir, "template") }

// Run is the agent's life. It returns when ctx ends, after which every container runs on, or with the reason why it can't go on.
func (a *Agent) Run(ctx context.Context) error {
	var err error
	if a.state, err = openState(filepath.Join(a.cfg.DataDir, "lib")); err != nil {
		return err
	}
	_ = os.MkdirAll(a.journalDir(), 0o700) // while there is room; a migration tries again
	if a.boot, err = BootID(a.cfg.RunDir); err != nil {
		return fmt.Errorf("boot id: %w", err)
	}
	if err := a.openTemplates(); err != nil {
		return fmt.Errorf("templates: %w", err)
	}
	guard, err := auth.New(auth.Guard{})
	if err != nil {
		return err
	}
	srv := rpc.NewServer(a.cfg.Identity.NodeServer(a.masters),
		append(migrate.TransferServerOptions(), grpc.ChainUnaryInterceptor(guard.Unary), grpc.ChainStreamInterceptor(guard.Stream))...)
	vzpb.RegisterNodeServer(srv, &server{a: a})
	if err := guard.Covers(srv); err != nil {
		return err
	}
	lis := a.cfg.Listener
	if lis == nil {
		if lis, err = (&net.ListenConfig{}).Listen(ctx, "tcp", a.cfg.Listen); err != nil {
			return err
		}
	}
	if a.info, err = a.cfg.Runtime.Info(ctx); err != nil {
		lis.Close()
		return fmt.Errorf("probe host: %w", err)
	}
	a.info.Address = a.advertise(lis.Addr())
	a.info.Version = cluster.Version
	a.info.Features.Format = cluster.Format6
	a.info.Tasks, a.info.Replicas = a.rt.tasks != nil, a.rt.replicator != nil
	a.info.Features.Transfer = []int32{int32(vzpb.TransferVersion_TRANSFER_VERSION_2)}
	a.findRepositories()
	a.syncNetworks(ctx)
	a.gateways = a.openGateways()
	if a.cfg.Gossip != nil {
		if a.gossip, err = a.newGossip(*a.cfg.Gossip); err != nil {
			lis.Close()
			return err
		}
	}

	// An agent that is to end tells the masters first.
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	defer context.AfterFunc(ctx, func() {
		a.prepareExit(life)
		end()
	})()
	group, ctx := errgroup.WithContext(life)
	a.ctx, a.tasks = ctx, group
	if err := a.recover(ctx); err != nil {
		group.Go(func() error { return err }) // ends those that have begun
		lis.Close()
		return group.Wait()
	}
	a.log.Info("agent runs", "address", a.info.Address, "boot", a.boot, "start", a.state.AgentStarts)
	parts := []func(context.Context) error{
		func(ctx context.Context) error { return rpc.Serve(ctx, srv, lis) },
		a.session, a.look, a.keepIdentity, a.reprobe, a.keepNetworks, a.watchNetworks, a.keepFirewall, a.gateways.run, a.keepRepositories,
	}
	if a.gossip != nil {
		parts = append(parts, a.gossip.Run)
	}
	// A runtime with a life of its own begins it after the sweep.
	if a.rt.background != nil {
		parts = append(parts, a.rt.background.Run)
	}
	for _, f := range parts {
		group.Go(func() error { return f(ctx) })
	}
	err = group.Wait()
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// recover finds out what a former life of the agent left to do.
func (a *Agent) recover(ctx context.Context) error {
	// A damaged journal stops the agent: it must not guess whether a container may run. The containers are not touched.
	found, err := migrate.Journals(a.journalDir())
	if err != nil {
		return err
	}
	keep := make(map[string]bool, len(found))
	for _, b := range found {
		keep[b.Attempt.ID] = true
	}
	if err := a.cfg.Runtime.Sweep(ctx, keep); err != nil {
		return err
	}
	a.refresh(ctx)
	for _, b := range found {
		a.log.Info("migration goes on", "migration", b.Attempt.ID, "role", b.Role, "epoch", b.Attempt.Epoch, "boot", a.boot)
		if err := a.resume(b); err != nil {
			return err
		}
	}
	return nil
}

// advertise is the address that others are told.
func (a *Agent) advertise(lis net.Addr) string {
	if a.cfg.Advertise != "" {
		return a.cfg.Advertise
	}
	tcp, ok := lis.(*net.TCPAddr)
	if !ok || !tcp.IP.IsUnspecified() {
		return lis.String()
	}
	for _, m := range a.cfg.Masters {
		// Sends nothing: it only asks the kernel which address it would use.
		c, err := net.Dial("udp", m)
		if err != nil {
			continue
		}
		defer c.Close()
		if local, ok := c.LocalAddr().(*net.UDPAddr); ok {
			return net.JoinHostPort(local.IP.String(), fmt.Sprint(tcp.Port))
		}
	}
	return lis.String()
}

// wake has a report sent at once.
func (a *Agent) wake() {
	wait.TrySend(a.news, struct{}{})
}

// report puts together everything that this agent holds. It looks at nothing: a vote must not wait.
func (a *Agent) report(seq uint64) (*vzpb.Report, error) {
	own := a.nodeInfo()
	own.Certificate = a.cfg.Identity.Info()
	gateways, err := a.gateways.report(&own.Net.Gateways)
	if err != nil {
		return nil, err
	}
	info, err := json.Marshal(own)
	if err != nil {
		return nil, err
	}
	host, err := a.hostNow()
	if err != nil {
		return nil, err
	}
	r := &vzpb.Report{
		Seq: seq, Node: a.cfg.Name, BootId: a.boot, AgentStarts: a.state.AgentStarts, InfoJson: info, MaxTerm: a.state.maxTerm(), HostJson: host,
		Parked: a.fence.asks(), Released: a.fence.parked(), GatewaysJson: gateways,
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	r.Host, r.ListsRemains = a.host, true
	if r.Tasks, err = a.taskReports(); err != nil {
		return nil, err
	}
	if r.Prunes, err = a.pruneReports(); err != nil {
		return nil, err
	}
	if r.FirewallJson, err = a.firewallReport(); err != nil {
		return nil, err
	}
	if r.ReplicasJson, err = a.replicaReports(); err != nil {
		return nil, err
	}
	if r.InventoryJson, err = a.inventoryReport(); err != nil {
		return nil, err
	}
	for ctid, list := range a.copies {
		for _, c := range list {
			cr := &vzpb.CopyReport{
				Ctid: ctid, Epoch: uint64(c.Epoch), State: string(c.State), RunGen: c.RunGen, SpecGen: c.SpecGen, Pid: int32(c.Pid), Usage: c.usage,
				Guarded: c.Guarded, Fenced: c.Fenced, Torn: c.Torn, Omitted: c.Omitted,
				Warning: c.Warning.Text, WarningCode: c.Warning.Diagnostic.Code, WarningGen: c.Warning.RunGen,
			}
			if c.State != cluster.CopyRetired && c.State != cluster.CopyStaged {
				cr.ExecSessions = int32(min(len(a.workers.of(ctid).sessions), math.MaxInt32))
				if f, ok := a.failures[ctid]; ok {
					cr.Error, cr.ErrorCode, cr.ErrorGen = f.text, f.code, f.gen
				}
			}
			r.Copies = append(r.Copies, cr)
		}
	}
	for ctid, f := range a.failures {
		if w, ok := a.wanted[ctid]; ok && len(a.copies[ctid]) == 0 {
			r.Copies = append(r.Copies, &vzpb.CopyReport{Ctid: ctid, Epoch: uint64(w.c.Epoch), State: string(cluster.CopyFailed), Error: f.text, ErrorCode: f.code, ErrorGen: f.gen})
		}
	}
	for m := range a.workers.migrations {
		mr, err := m.report()
		if err != nil {
			return nil, err
		}
		r.Migrations = append(r.Migrations, mr)
	}
	for d := range a.templates {
		r.Templates = append(r.Templates, d)
	}
	return r, nil
}
