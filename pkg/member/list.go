package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
)

// Default ports, UDP and TCP. A host may be a master and a node.
const (
	MasterPort = "7702"
	NodePort   = "7711"
)

const (
	tendPeriod    = 5 * time.Second
	streamTimeout = 3 * time.Second
	// reclaimAfter is when a suspected member's name may come back at another address.
	reclaimAfter = 10 * time.Second
	// meetAtOnce is how many addresses are tried each time when somebody is missing.
	meetAtOnce = 3
	// loadStep is by how many per cent a load must change to be worth telling everybody.
	loadStep = 5
)

// Config says who this member is.
type Config struct {
	Kind      identity.Kind // Master or Node
	Name      string
	Listen    string   // host:port, UDP and TCP; without a host: everywhere
	Advertise string   // host:port as the others reach it; empty: the host of API with the port of Listen
	API       string   // host:port of this member's own service
	Allow     []string // networks (CIDR) that members may be in; empty: any
	Version   string

	File  string                         // where keys and members are kept for the next start; empty: nowhere
	Load  func() cluster.Busy            // nil: none is told
	Seeds func(context.Context) []string // more members to begin with, as in cluster.GossipSetup; asked when somebody is missing
	Told  func(cluster.Gossip)           // called when a member comes, is suspected, or returns; must not block

	// Transport takes the place of the network, for tests.
	Transport func() (memberlist.NodeAwareTransport, error)
	Log       *slog.Logger
}

// List is one member, and what it hears of the others. Nothing happens before Run.
type List struct {
	cfg   Config
	log   *logs
	allow []net.IPNet
	table *table

	mu     sync.Mutex
	setup  cluster.GossipSetup
	ring   *memberlist.Keyring // nil: no keys so far
	self   string              // NAME.KIND/IP:PORT, while it takes part
	change chan struct{}       // closed and replaced when there is another setup
}

// New checks cfg and reads what was kept of the last life.
func New(cfg Config) (*List, error) {
	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}
	l := &List{cfg: cfg, log: &logs{to: cfg.Log}, table: &table{told: cfg.Told, members: map[string]entry{}}, change: make(chan struct{})}
	if cfg.Kind != identity.Master && cfg.Kind != identity.Node {
		return nil, fmt.Errorf("gossip: %q takes no part in it", cfg.Kind)
	}
	if err := cluster.ValidateNodeName(cfg.Name); err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	for _, a := range []string{cfg.Listen, cmp.Or(cfg.Advertise, cfg.Listen)} {
		if _, _, err := net.SplitHostPort(a); err != nil {
			return nil, fmt.Errorf("gossip: address %q: %w", a, err)
		}
	}
	if len(cfg.Allow) > 0 {
		var err error
		if l.allow, err = memberlist.ParseCIDRs(cfg.Allow); err != nil {
			return nil, fmt.Errorf("gossip: allowed networks: %w", err)
		}
	}
	b, err := l.meta(cluster.Busy{CPU: 100, Memory: 100, Disk: 100})
	if err == nil {
		_, err = decodeMeta(b)
	}
	if err != nil {
		return nil, fmt.Errorf("gossip: this member's metadata: %w", err)
	}
	s, ok, err := recall(cfg.File)
	if err != nil {
		// It has no more than what the next session brings again.
		cfg.Log.Warn("gossip: the saved state cannot be read", "file", cfg.File, "err", err)
	} else if ok {
		if err := l.Use(s); err != nil {
			cfg.Log.Warn("gossip: the saved state is unusable", "file", cfg.File, "err", err)
		}
	}
	return l, nil
}

// Use takes over the keys, and members to begin with. An error means that they are not in use, or would be forgotten at a restart:
// then they must not be confirmed. Older keys than those in use are left alone.
func (l *List) Use(s cluster.GossipSetup) error {
	keys, err := secrets(s.Keyring)
	if err != nil {
		return err
	}
	if s.Cluster == "" {
		return errors.New("gossip: keys of no cluster")
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	same := s.Cluster == l.setup.Cluster
	if same {
		s.Seeds = merge(s.Seeds, l.setup.Seeds)
	}
	if same && s.Keyring.Gen <= l.setup.Keyring.Gen {
		l.setup.Seeds = s.Seeds
		return nil
	}
	if err := keep(l.cfg.File, s); err != nil {
		return fmt.Errorf("gossip: keep the keys: %w", err)
	}
	if same {
		err = install(l.ring, keys)
	} else {
		l.ring, err = memberlist.NewKeyring(keys, keys[0])
	}
	if err != nil {
		return fmt.Errorf("gossip: %w", err)
	}
	l.setup = s
	close(l.change)
	l.change = make(chan struct{})
	return nil
}

// merge puts the newer seeds before the older ones.
func merge(newer, older []string) []string {
	out := slices.Clone(newer)
	for _, s := range older {
		if !slices.Contains(out, s) {
			out = append(out, s)
		}
	}
	return out[:min(len(out), maxKept)]
}

// Generation is that of the keys in use, which will also be there after a restart; 0: none.
func (l *List) Generation() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.setup.Keyring.Gen
}

// Self is this member as a seed for others, empty while it takes no part.
func (l *List) Self() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.self
}

// Members lists everybody that was heard of, this member included.
func (l *List) Members() []cluster.Gossip { return l.table.list() }

// Find returns what was heard of one member.
func (l *List) Find(kind identity.Kind, name string) (cluster.Gossip, bool) {
	l.table.mu.Lock()
	defer l.table.mu.Unlock()
	e, ok := l.table.members[fullName(kind, name)]
	return e.Gossip, ok
}

// Masters lists the APIs of the masters that were heard of, those that are alive first.
func (l *List) Masters() []string {
	var alive, missed []string
	for _, g := range l.table.list() {
		switch {
		case g.Kind != string(identity.Master):
		case g.State == cluster.GossipAlive:
			alive = append(alive, g.API)
		default:
			missed = append(missed, g.API)
		}
	}
	return append(alive, missed...)
}

// Run takes part until ctx ends, which is no error. It fails if the address can't be used.
func (l *List) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		t, err := l.open(ctx)
		if err != nil {
			return fmt.Errorf("gossip: %w", err)
		}
		s, ring, change := l.await(ctx, t)
		if ring == nil {
			return nil
		}
		err = l.take(ctx, t, s, ring, change)
		l.table.clear()
		if err != nil {
			return fmt.Errorf("gossip: %w", err)
		}
	}
	return nil
}

// open binds the address, before there are keys: that it can't be used should be known at once.
func (l *List) open(ctx context.Context) (memberlist.NodeAwareTransport, error) {
	if l.cfg.Transport != nil {
		return l.cfg.Transport()
	}
	host, port, err := hostPort(l.cfg.Listen)
	if err != nil {
		return nil, err
	}
	t, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{host}, BindPort: port, Logger: l.log.logger()})
	if err != nil {
		return nil, err
	}
	return newTransport(ctx, t), nil
}

// hostPort resolves an address; without a host it is everywhere.
func hostPort(addr string) (ip string, port int, err error) {
	host, p, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, err
	}
	if port, err = strconv.Atoi(p); err != nil {
		return "", 0, fmt.Errorf("%s: a port is a number", addr)
	}
	if host == "" {
		return "0.0.0.0", port, nil
	}
	a, err := net.ResolveIPAddr("ip", host)
	if err != nil {
		return "", 0, err
	}
	return a.String(), port, nil
}

// await returns the first setup; no ring: ctx has ended. Until then nobody is answered.
func (l *List) await(ctx context.Context, t memberlist.Transport) (cluster.GossipSetup, *memberlist.Keyring, <-chan struct{}) {
	for {
		l.mu.Lock()
		s, ring, change := l.setup, l.ring, l.change
		l.mu.Unlock()
		if ring != nil {
			return s, ring, change
		}
		select {
		case <-change:
		case <-t.PacketCh():
		case c := <-t.StreamCh():
			c.Close()
		case <-ctx.Done():
			closed := make(chan struct{})
			go func() {
				defer close(closed)
				if err := t.Shutdown(); err != nil {
					l.cfg.Log.Warn("gossip: close", "err", err)
				}
			}()
			for { // it waits for whom it has something to hand over to
				select {
				case <-t.PacketCh():
				case c := <-t.StreamCh():
					c.Close()
				case <-closed:
					return s, nil, nil
				}
			}
		}
	}
}

// take takes part in the gossip of one cluster, until ctx ends or the keys are of another one.
func (l *List) take(ctx context.Context, t memberlist.NodeAwareTransport, s cluster.GossipSetup, ring *memberlist.Keyring, change <-chan struct{}) error {
	conf, err := l.config(t, s.Cluster, ring)
	if err != nil {
		return errors.Join(err, t.Shutdown())
	}
	ml, err := memberlist.Create(conf)
	if err != nil {
		return errors.Join(err, t.Shutdown())
	}
	defer func() {
		l.setSelf("")
		_ = ml.Shutdown() // never fails
	}()
	self := ml.LocalNode()
	l.setSelf(self.Name + "/" + self.Address())
	l.cfg.Log.Info("gossip", "member", self.Name, "address", self.Address(), "keys", s.Keyring.Gen)

	told, synced := cluster.Busy{}, 0
	tick := time.NewTicker(tendPeriod)
	defer tick.Stop()
	for {
		_, moves := l.table.count()
		l.meet(ctx, ml, moves != synced)
		synced = moves
		if l.cfg.Load != nil {
			if now := l.cfg.Load(); differs(now, told) {
				told = now
				_ = ml.UpdateNode(time.Millisecond) // it goes out with the next packets; nobody has to wait for that
			}
		}
		l.keepSeeds()
		select {
		case <-tick.C:
		case <-change:
			l.mu.Lock()
			change = l.change
			same := l.setup.Cluster == s.Cluster
			l.mu.Unlock()
			if !same {
				return nil
			}
		case <-ctx.Done():
			return nil
		}
	}
}

func (l *List) setSelf(self string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.self = self
}

// config is memberlist's for a LAN, with everything on that keeps others out.
func (l *List) config(t memberlist.NodeAwareTransport, label string, ring *memberlist.Keyring) (*memberlist.Config, error) {
	c := memberlist.DefaultLANConfig()
	c.Name = fullName(l.cfg.Kind, l.cfg.Name)
	c.Transport = t
	c.Label = label
	c.Keyring = ring
	c.GossipVerifyIncoming, c.GossipVerifyOutgoing = true, true
	c.RequireNodeNames = true
	c.CIDRsAllowed = l.allow
	c.EnableCompression = false // the messages are small
	c.TCPTimeout = streamTimeout
	c.DeadNodeReclaimTime = reclaimAfter
	c.Logger = l.log.logger()
	c.Events, c.Alive = l.table, l.table
	c.Delegate = l
	if nt, ok := t.(transport); ok {
		addr := l.cfg.Advertise
		if addr == "" {
			host, _, _ := net.SplitHostPort(l.cfg.API) // New has checked it
			addr = net.JoinHostPort(host, strconv.Itoa(nt.GetAutoBindPort()))
		}
		var err error
		if c.AdvertiseAddr, c.AdvertisePort, err = hostPort(addr); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// meet joins some of those who are missing: after a partition both halves have given each other up, and would never try again. sync:
// compare notes with somebody who is there. When many come at the same time, packets about one of them may miss one of the others.
func (l *List) meet(ctx context.Context, ml *memberlist.Memberlist, sync bool) {
	alive := map[string]bool{}
	var missed, there []string
	for _, g := range l.table.list() {
		name := fullName(identity.Kind(g.Kind), g.Name)
		if alive[name] = g.State == cluster.GossipAlive; !alive[name] {
			missed = append(missed, name+"/"+g.Address)
		} else if name != fullName(l.cfg.Kind, l.cfg.Name) {
			there = append(there, name+"/"+g.Address)
		}
	}
	l.mu.Lock()
	known := slices.Clone(l.setup.Seeds)
	l.mu.Unlock()
	if l.cfg.Seeds != nil {
		known = append(known, l.cfg.Seeds(ctx)...)
	}
	for _, seed := range known {
		if name, _, ok := strings.Cut(seed, "/"); ok && !alive[name] && !slices.Contains(missed, seed) {
			missed = append(missed, seed)
		}
	}
	rand.Shuffle(len(missed), func(i, j int) { missed[i], missed[j] = missed[j], missed[i] })
	missed = missed[:min(len(missed), meetAtOnce)]
	if sync && len(there) > 0 {
		missed = append(missed, there[rand.IntN(len(there))])
	}
	for _, seed := range missed {
		if ctx.Err() != nil || !dialable(seed) {
			continue
		}
		if _, err := ml.Join([]string{seed}); err != nil {
			l.cfg.Log.Debug("gossip: not met", "member", seed, "err", err)
		}
	}
}

// dialable tells whether a seed is NAME.KIND/IP:PORT: memberlist would ask the name servers for anything else.
func dialable(seed string) bool {
	name, addr, _ := strings.Cut(seed, "/")
	_, _, err := splitName(name)
	host, _, addrErr := net.SplitHostPort(addr)
	return err == nil && addrErr == nil && net.ParseIP(host) != nil
}

func differs(a, b cluster.Busy) bool {
	far := func(x, y uint8) bool { return max(x, y)-min(x, y) >= loadStep }
	return far(a.CPU, b.CPU) || far(a.Memory, b.Memory) || far(a.Disk, b.Disk)
}

func (l *List) meta(load cluster.Busy) ([]byte, error) {
	return meta{API: l.cfg.API, Version: l.cfg.Version, Load: [3]uint8{load.CPU, load.Memory, load.Disk}}.encode()
}

var _ memberlist.Delegate = (*List)(nil)

// NodeMeta implements memberlist.Delegate; the other methods are for messages of our own, of which there are none.
func (l *List) NodeMeta(int) []byte {
	var load cluster.Busy
	if l.cfg.Load != nil {
		load = l.cfg.Load()
	}
	b, err := l.meta(load)
	if err != nil {
		return nil // New has tried it with the longest load
	}
	return b
}

// NotifyMsg ignores messages that nobody of this version sends.
func (l *List) NotifyMsg([]byte) {}

// GetBroadcasts has none.
func (l *List) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState is empty.
func (l *List) LocalState(bool) []byte { return nil }

// MergeRemoteState ignores what nobody of this version sends.
func (l *List) MergeRemoteState([]byte, bool) {}
