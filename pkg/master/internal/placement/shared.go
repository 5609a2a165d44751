package placement

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// shared is what an [Allocator] and its mirror know together, beside the records.
type shared struct {
	// Takeover is the cluster's [cluster.Takeover]. Set it before the first use.
	Takeover time.Duration

	fullDisks atomic.Uint64

	mu        sync.Mutex
	used      map[string]use   // by CTID
	checks    map[string]Check // by CTID
	witnesses map[question]*witness
	counted   map[string]map[question]amount // what they take, by node
	plans     map[string][]scheduler.Step    // by node: the standing answer's plan of its failover
	recent    [][]scheduler.Step             // the last plans of real failovers, the newest first
}

// Check is what an agent has found in a running container.
type Check struct {
	At       time.Time
	RunGen   uint64
	Blockers cluster.Blockers // those that last
}

// NoteCheck remembers the blockers of c until it is started anew.
func (s *shared) NoteCheck(c cluster.Container, found cluster.Blockers) {
	check := Check{At: time.Now(), RunGen: c.RunGen}
	for _, b := range found {
		if b.Code == cluster.BlockerSession || b.Code == cluster.CodeUnchecked { // the other findings may be the session's
			return
		}
		if !b.Transient {
			check.Blockers = append(check.Blockers, b)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checks[c.CTID] = check
}

// LastCheck is zero if this run of a container was not checked.
func (s *shared) LastCheck(ctid string, runGen uint64) Check {
	s.mu.Lock()
	defer s.mu.Unlock()
	if check := s.checks[ctid]; check.RunGen == runGen {
		return check
	}
	return Check{}
}

func (s *shared) forget(ctid string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.used, ctid)
	delete(s.checks, ctid)
}
