package sim

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/zeebo/blake3"

	"github.com/vzcluster/vzcluster/internal/health"
	"github.com/vzcluster/vzcluster/internal/inventory"
	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/pkg/master"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/pkg/store/memlog"
)

// Topology says of what a world is made.
type Topology struct {
	Masters, Nodes int
	Shared         bool // all nodes reach a shared storage
	Overlay        bool // there is a network with a gateway
	Replicas       bool // the runtime keeps replicas
	Tasks          bool // it also runs tasks, and faults may last for good
	Web            bool // the masters serve the REST API, and keep audit logs
	Seed           uint64
}

// World is a cluster in a bubble of testing/synctest.
type World struct {
	t        testing.TB
	seed     uint64
	started  time.Time
	dir      string
	net      *network
	log      *memlog.Cluster
	records  *store.Store // what the masters have agreed on
	storage  *storage     // nil: there is none
	overlay  *overlay     // nil: there is none
	replicas bool
	web      bool
	truth    *truth
	lineage  *lineage // nil without Topology.Tasks
	vault    vault

	finishing atomic.Bool

	saved    map[string]store.KV // the masters' snapshot
	events   *events
	illusion time.Duration // for how long a deposed leader takes itself for one

	masters  []*masterHost
	machines []*machine                 // without those that the test has given up; only for its goroutine
	built    atomic.Pointer[[]*machine] // all, for any goroutine

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu       sync.Mutex
	violated []string
	names    map[string]string // of containers, by CTID
	traps    []*trap
	keys     int
	client   *client
	clocks   map[string]time.Duration // by master's host: how far its wall clock is ahead
}

// masterHost is a host with a master on it. What the master keeps is in the log.
type masterHost struct {
	name  string
	index int
	audit *audit.Log // nil without Topology.Web
	service
}

// the template that containers are made from is on every machine from the beginning.
var (
	templateTar    = make([]byte, 1024) // the end of an archive
	templateDigest = func() string { s := blake3.Sum256(templateTar); return hex.EncodeToString(s[:]) }()
)

// New brings a cluster up in the bubble that it is called in. Its files are below dir. Close it before the bubble ends.
func New(t testing.TB, dir string, top Topology) *World {
	w := &World{t: t, seed: top.Seed, started: time.Now(), dir: dir, net: newNetwork(top.Seed), log: memlog.New(top.Masters), events: &events{begin: time.Now()},
		illusion: leaderFor, names: map[string]string{}, clocks: map[string]time.Duration{}}
	w.truth, w.replicas = newTruth(w), top.Replicas || top.Tasks
	if w.web = top.Web; top.Tasks {
		w.lineage = newLineage(w)
	}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	if top.Shared {
		w.storage = &storage{dir: filepath.Join(dir, storageName), owners: map[string]owner{}}
	}
	if top.Overlay {
		w.overlay = &overlay{w: w, gates: map[*machine]*gate{}}
	}
	w.plant()
	w.records = store.New(w.log.Observer())
	w.wg.Go(func() { _ = w.records.Run(w.ctx) })
	w.wg.Go(w.watchRecords)
	for i := range top.Masters {
		h := &masterHost{name: fmt.Sprintf("m%d", i+1), index: i}
		w.log.SetAddr(i, h.addr())
		w.masters = append(w.masters, h)
	}
	for i := range top.Nodes {
		w.addMachine(fmt.Sprintf("n%d", i+1))
	}
	for _, h := range w.masters {
		w.bootMaster(h)
		w.apart()
	}
	for _, m := range w.machines {
		w.boot(m)
		w.apart()
	}
	w.client = newClient(w)
	return w
}

// addMachine adds a host for an agent, switched off.
func (w *World) addMachine(name string) *machine {
	m := &machine{w: w, name: name, dir: filepath.Join(w.dir, name), disk: map[string]*record{}, staged: map[string]*record{}, tasks: map[string]*tasks{},
		held: map[string]*tasks{}, dumps: map[string]bool{}, standby: map[string]standby{}, kept: map[cluster.CopyName]uint64{}}
	m.guard, m.rootless, m.keptWith = newGuard(m), map[string]*record{}, map[cluster.CopyName]keptRecord{}
	templates := filepath.Join(m.dir, "vz", "template")
	w.must(os.MkdirAll(templates, 0o755), os.MkdirAll(filepath.Join(m.dir, "nothing"), 0o755), os.WriteFile(filepath.Join(templates, templateDigest+".tar"), templateTar, 0o600))
	w.machines = append(w.machines, m)
	w.built.Store(new(append(w.allMachines(), m)))
	return m
}

func (w *World) allMachines() []*machine {
	if all := w.built.Load(); all != nil {
		return slices.Clip(*all)
	}
	return nil
}

// plant puts into the records what every scenario begins with.
func (w *World) plant() {
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	s := store.New(w.log.Member(0))
	var wg sync.WaitGroup
	wg.Go(func() { _ = s.Run(ctx) })
	w.must(s.Lead(ctx, func(ctx context.Context, _ uint64) error {
		defer cancel()
		_, err := s.Update(ctx, func(tx *store.Tx) error {
			tx.Templates().Put(cluster.Template{Name: "t", Digest: templateDigest, Size: uint64(len(templateTar))})
			return nil
		})
		return err
	}))
	wg.Wait()
}

// Close ends everything, as an orderly end of every process.
func (w *World) Close() {
	w.client.close()
	for _, m := range w.machines {
		w.kill(m)
	}
	w.cancel()
	w.wg.Wait()
}

func (w *World) must(errs ...error) {
	if err := errors.Join(errs...); err != nil {
		panic(fmt.Sprintf("the simulation itself: %v", err))
	}
}

// broken notes that a promise of the product does not hold.
func (w *World) broken(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	w.events.add("BROKEN: %s", text)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.violated = append(w.violated, text)
}

func (w *World) nameOf(ctid string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return cmp.Or(w.names[ctid], ctid)
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

func (h *masterHost) addr() string { return h.name + ":7700" }

func (w *World) masterAddrs() []string {
	var out []string
	for _, h := range w.masters {
		out = append(out, h.addr())
	}
	return out
}

// bootMaster starts a host's master, if none runs.
func (w *World) bootMaster(h *masterHost) {
	if h.proc() != nil && !h.proc().isDead() || w.ctx.Err() != nil {
		return
	}
	p := newProcess(h.name)
	cfg := master.Config{ID: h.name, Identity: identitytest.Master(h.name), Seal: identitytest.Seal, Founding: identitytest.Founding(),
		Advertise: h.addr(), RaftAdvertise: h.name + ":7701"}
	if w.web {
		w.serveWeb(h, p, &cfg)
	}
	m, err := master.New(cfg, &masterLog{w.log.Member(h.index), w, p, h.index}, nil, w.net.listen(p, h.addr()), master.WithDialer(w.net.dialer(p)))
	w.must(err)
	h.setProc(p)
	w.quorum()
	h.setStopper(w.life(p, m.Run, func() { w.bootMaster(h) }))
}

// boot starts a machine's agent, if none runs, and the machine if it is off.
func (w *World) boot(m *machine) {
	if m.proc() != nil && !m.proc().isDead() || m.lost.Load() || w.ctx.Err() != nil {
		return
	}
	m.mu.Lock()
	if !m.on {
		m.on = true
		m.boots++
		w.must(os.MkdirAll(m.runDir(), 0o755), os.WriteFile(filepath.Join(m.runDir(), "boot-id"), fmt.Appendf(nil, "%s-%d\n", m.name, m.boots), 0o600))
	}
	prober := m.prober
	m.mu.Unlock()
	p := newProcess(m.name)
	e := &engine{m, p}
	addr := m.name + ":7710"
	cfg := node.Config{Name: m.name, Identity: identitytest.Node(m.name), Masters: w.masterAddrs(), Listener: w.net.listen(p, addr), Advertise: addr,
		DataDir: filepath.Join(m.dir, "vz"), RunDir: m.runDir(), Runtime: e, Dial: w.net.dialer(p), Clock: m.bootClock, Streams: 1, SharedHost: true,
		Load: func() cluster.Busy { return cluster.Busy{Disk: uint8(m.diskPercent.Load())} }, Log: slog.Default(),
		Jitter: func(d time.Duration) time.Duration {
			return time.Duration(luck(w.seed, m.name) % uint64(d))
		}}
	if prober != nil {
		cfg.Runtime = struct {
			*engine
			health.Provider
		}{e, health.Provide(prober)}
	}
	if w.replicas && !m.oldAgent {
		cfg.Runtime = struct {
			replicator
			health.Provider
		}{replicator{e}, health.Provide(prober)}
	}
	if w.lineage != nil {
		cfg.Runtime = tasker{replicator{e}, inventory.Provide(keeper{m})}
	}
	if w.storage != nil || w.replicas {
		cfg.Guard = guardClient{e}
	}
	if w.overlay != nil {
		cfg.Runtime, cfg.HostShutdown, cfg.EvacuateDeadline = &overlayEngine{engine: e}, m.shuttingDown, w.overlay.evacuateFor
	}
	a, err := node.New(cfg)
	w.must(err)
	m.setProc(p)
	m.setStopper(w.life(p, a.Run, func() { w.boot(m) }))
}

// restartPause is how long systemd waits before it starts a service again.
const restartPause = 2 * time.Second

// life runs a process. The returned function has it unwind, and waits for that. One that ends by itself is started again.
func (w *World) life(p *process, run func(context.Context) error, again func()) (stop func()) {
	ctx, cancel := context.WithCancel(failpoint.With(w.ctx, func(ctx context.Context, at failpoint.Point) error { return w.reach(ctx, p, string(at)) }))
	done := make(chan struct{})
	w.wg.Go(func() {
		defer close(done)
		if err := run(ctx); err != nil && p.kill() {
			w.events.add("%s: its process ended: %v", p.host, err)
			w.net.ended(p, false)
			if m := w.machine(p.host); m != nil {
				m.agentDied()
			}
			w.later(restartPause, again)
		}
	})
	return func() { cancel(); <-done }
}

// kill ends a machine's agent as SIGKILL does; its containers run on.
func (w *World) kill(m *machine) { w.end(m, false) }

func (w *World) end(m *machine, silent bool) {
	if m.proc().kill() {
		w.net.ended(m.proc(), silent)
		m.agentDied()
	}
	go m.stopper()()
}

// powerOff is a loss of power.
func (w *World) powerOff(m *machine) {
	w.end(m, true)
	m.powerOff()
	w.overlay.powerOff(m)
}

// killMaster ends a host's master.
func (w *World) killMaster(h *masterHost) {
	if h.proc().kill() {
		w.net.ended(h.proc(), false)
	}
	w.quorum()
	go h.stopper()()
}

// quorum tells the log which masters reach a majority.
func (w *World) quorum() {
	for _, h := range w.masters {
		reached := 0
		for _, o := range w.masters {
			if h.proc() != nil && o.proc() != nil && !h.proc().isDead() && !o.proc().isDead() && !w.net.isCut(h.name, o.name) && !w.net.isCut(o.name, h.name) {
				reached++
			}
		}
		if reached > len(w.masters)/2 {
			w.log.Heal(h.index)
		} else {
			w.log.Cut(h.index)
		}
	}
}

// cut cuts or heals one direction between two hosts.
func (w *World) cut(from, to string, yes bool) {
	w.net.setCut(link{from, to}, yes)
	w.quorum()
}

// host finds a process by its host's name.
func (w *World) machine(name string) *machine {
	i := slices.IndexFunc(w.allMachines(), func(m *machine) bool { return m.name == name })
	if i < 0 {
		return nil
	}
	return w.allMachines()[i]
}

func (w *World) master(name string) *masterHost {
	i := slices.IndexFunc(w.masters, func(h *masterHost) bool { return h.name == name })
	if i < 0 {
		return nil
	}
	return w.masters[i]
}

// hosts are the names of all.
func (w *World) hosts() []string {
	var out []string
	for _, h := range w.masters {
		out = append(out, h.name)
	}
	for _, m := range w.allMachines() {
		out = append(out, m.name)
	}
	return out
}

// trap is an action that waits for something to happen.
type trap struct {
	host, point string
	do          func() error
}

// at has do called, once, when host comes to a point.
func (w *World) at(host, point string, do func() error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.traps = append(w.traps, &trap{host, point, do})
}

// reach is called by a process that comes to a point, and springs its trap.
func (w *World) reach(ctx context.Context, p *process, point string) error {
	if err := p.gate(ctx); err != nil {
		return err
	}
	if point == "target.sync.after" {
		w.machine(p.host).noteSynced()
	}
	w.mu.Lock()
	i := slices.IndexFunc(w.traps, func(t *trap) bool {
		return t.point == point && (t.host == p.host || t.host == "leader" && strings.HasPrefix(point, "leader."))
	})
	if i < 0 {
		w.mu.Unlock()
		return nil
	}
	t := w.traps[i]
	w.traps = slices.Delete(w.traps, i, i+1)
	w.mu.Unlock()
	w.apart()
	if err := t.do(); err != nil {
		return err
	}
	return p.gate(ctx)
}

// later calls f after d, unless the world ends before.
func (w *World) later(d time.Duration, f func()) {
	w.wg.Go(func() {
		t := time.NewTimer(d)
		defer t.Stop()
		select {
		case <-t.C:
			f()
		case <-w.ctx.Done():
		}
	})
}

// apart lets everything happen that happens at this instant. Whoever does two things, or one that may meet another, does this in between.
func (w *World) apart() { time.Sleep(time.Microsecond) }
