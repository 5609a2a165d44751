// Package dnsmasq answers for the names of the networks whose gateway this host is. Each network has a dnsmasq on its gateway addresses,
// which outlives the agent. The gateway's fence silences it, and the gateway's rules keep other networks from it.
package dnsmasq

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Servers are those of one host.
type Servers struct {
	dir      string
	upstream []string
	news     chan struct{} // of Problems

	mu   sync.Mutex
	byID map[uint64]*server
}

// server is the dnsmasq of one network.
type server struct {
	dir string

	mu      sync.Mutex // held while its process is changed
	network string
	want    *config           // nil: it is not to run
	loaded  map[string]string // the files that the process has read; nil: not known
	problem string
	failed  time.Time
	misses  int // probes in a row
}

// retryAfter is how long [Servers.Keep] leaves a server alone that has failed to start.
const retryAfter = 5 * time.Second

// New returns servers that keep their files beneath dir, and forward to upstream, or else to the host's own name servers.
func New(dir string, upstream []string) *Servers {
	return &Servers{dir: dir, upstream: upstream, news: make(chan struct{}, 1), byID: map[uint64]*server{}}
}

func (s *Servers) of(id uint64) *server {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byID[id] == nil {
		s.byID[id] = &server{dir: filepath.Join(s.dir, strconv.FormatUint(id, 10))}
	}
	return s.byID[id]
}

func (s *Servers) all() []*server {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.byID))
}

// Serve starts, updates or stops a network's server, as n says. The host must have the gateway's addresses. A failure is one of the Problems.
func (s *Servers) Serve(n cluster.NodeNetwork) {
	if !n.ServesDNS() {
		s.Stop(n.ID)
		return
	}
	one := s.of(n.ID)
	one.mu.Lock()
	defer one.mu.Unlock()
	one.network, one.want = n.Name, new(configOf(one.dir, n, s.upstream))
	s.note(one, one.run())
}

// Stop ends a network's server, also one that an earlier agent has left.
func (s *Servers) Stop(id uint64) {
	one := s.of(id)
	one.mu.Lock()
	defer one.mu.Unlock()
	one.want = nil
	s.note(one, nil)
	if p := find(one.dir); p != nil {
		defer p.close()
		if err := p.end(); err != nil { // without the gateway's addresses it hears nothing
			slog.Warn("stop answering for names", "network", one.network, "err", err)
			return
		}
	}
	_ = os.RemoveAll(one.dir) // nothing reads what is left
}

// run brings the process in line with want.
func (one *server) run() error {
	p := find(one.dir)
	defer p.close()
	fits := p != nil && slices.Equal(p.args, one.want.args)
	if fits && maps.Equal(one.loaded, one.want.files) {
		return nil
	}
	one.loaded = nil
	err := one.want.write(one.dir)
	switch {
	case err != nil:
	case fits:
		err = p.signal(unix.SIGHUP)
	default:
		if p != nil {
			err = p.end()
		} else if _, left := os.Stat(pidFile(one.dir)); left == nil {
			endOrphans(one.dir)
			err = os.Remove(pidFile(one.dir))
		}
		if err == nil {
			err = start(one.want.args)
		}
	}
	if err == nil {
		one.loaded = one.want.files
	}
	return err
}

// note records how a server stands.
func (s *Servers) note(one *server, err error) {
	var problem string
	if err != nil {
		problem, one.failed = fmt.Sprintf("%.200s", err), time.Now()
	}
	if problem != one.problem {
		if one.problem = problem; err != nil {
			slog.Error("answer for names", "network", one.network, "err", err)
		}
		wait.TrySend(s.news, struct{}{})
	}
}

// Problems says, by network or for [cluster.AnyNetwork], why the host does not answer or would not.
func (s *Servers) Problems() map[string]string {
	all := map[string]string{}
	if err := Check(); err != nil {
		all[cluster.AnyNetwork] = err.Error()
	}
	for _, one := range s.all() {
		one.mu.Lock()
		if one.problem != "" {
			all[one.network] = one.problem
		}
		one.mu.Unlock()
	}
	return all
}

// Keep starts servers again that have died or hang, and calls changed after a change of the Problems, until ctx ends.
func (s *Servers) Keep(ctx context.Context, changed func()) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.news:
			changed()
		case <-tick.C:
			var wg sync.WaitGroup
			for _, one := range s.all() {
				wg.Go(func() { s.keep(one) })
			}
			wg.Wait()
		}
	}
}
