package migrate

import (
	"cmp"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/census"
)

// Census counts what has to be dumped and restored one by one.
type Census struct {
	Processes, Threads, Mappings int
	Descriptors                  int
	Sockets                      int // each once, however many descriptors it has
	MountNamespaces, Mounts      int
	//lint:ignore U1000 package census reaches it by its methods
	allCounts
}

//lint:ignore U1000 it keeps the field unexported
type allCounts = census.Carried

// CensusTaker is an optional interface of a source's engine. Without it the masters' prediction of the fixed work stands.
type CensusTaker interface {
	// Census looks at the running container.
	Census(a Attempt) (Census, error)
}

func (c Census) String() string {
	return c.all().Costly(census.Processes, census.Threads, census.Mappings, census.Descriptors, census.Sockets, census.Mounts)
}

// What the work on memory takes under the freeze where both hosts share two processors. Only the proportions matter once a cluster has moved
// something: [cluster.Prediction.Factor] scales them.
const (
	// Bytes per second.
	placeRate   = 700 << 20  // the target puts files into a tmpfs, and fills shared memory
	dumpRate    = 3000 << 20 // CRIU reads memory, which is then compared with what was sent
	compareRate = 4000 << 20 // shared memory is compared
	scanRate    = 40 << 30   // page tables are searched for written pages

	// maxMemoryFactor bounds the factor for those rates. A busy host delays each of CRIU's many small steps, and bulk work far less.
	maxMemoryFactor = 2
)

// all has the named counts too, which are all that another engine takes.
func (c Census) all() *census.Counts {
	all := census.In(&c)
	for kind, n := range map[census.Kind]int{census.Processes: c.Processes, census.Threads: c.Threads, census.Mappings: c.Mappings,
		census.Descriptors: c.Descriptors, census.Sockets: c.Sockets, census.MountNamespaces: c.MountNamespaces, census.Mounts: c.Mounts} {
		_ = all.AtLeast(kind, n) // limits are the engine's business
	}
	return all
}

func (c Census) cost() time.Duration { return c.all().Cost() }

// takeCensus keeps the last one if it fails: an estimate is no reason to abort.
func (s *Source) takeCensus() {
	taker, ok := optional[CensusTaker](s.cfg.Engine)
	if !ok {
		return
	}
	c, err := taker.Census(s.attempt)
	if err != nil {
		s.log.Warn("the container's processes cannot be counted", "err", err)
		return
	}
	s.census = c
	s.log.Info("census", "found", c, "work", c.cost())
}

// memoryWork is what the freeze does with memory that nothing writes to.
func (s *Source) memoryWork(m cluster.Migration) time.Duration {
	sent := s.mem.sent
	placed := sent.FileBytes
	if 2*sent.SharedBytes > m.Reserved.MemoryBytes { // there is no room to make it beforehand: see sharedmem.Make
		placed += sent.SharedBytes
	}
	var all uint64
	if len(s.mem.rounds) > 0 {
		all = s.mem.rounds[0].Bytes
	}
	return seconds(all, scanRate) + seconds(placed, placeRate) + seconds(sent.FileBytes+sent.SharedBytes+sent.ComparedBytes, compareRate) + seconds(sent.DumpBytes, dumpRate)
}

// work is what a freeze has to do in which the last changes take so long.
func (s *Source) work(m cluster.Migration, transfer time.Duration) cluster.FreezeWork {
	if s.census.Processes == 0 {
		return cluster.FreezeWork{}
	}
	w := cluster.FreezeWork{Tasks: uint64(s.census.Threads), State: s.census.cost(), Memory: s.memoryWork(m), Transfer: transfer + s.unlinkedDowntime()}
	if s.twins.awake != nil {
		w.Twinned = s.census.all().CostWithTwins(s.twins.awake)
	}
	return w
}

// base is the part of the coming freeze that does not depend on what the container writes.
func (s *Source) base(m cluster.Migration) time.Duration { return s.baseOf(m, s.twinned()) }

// baseOf is base with or without twins. With them it is that of the last freeze: an early one dumps no more, and waits for no target.
func (s *Source) baseOf(m cluster.Migration, twins bool) time.Duration {
	factor, state := cmp.Or(m.Predicted.Factor, 1), m.Predicted.Base
	if w := s.work(m, 0); w.State > 0 {
		if twins {
			factor, w.State = cmp.Or(m.Predicted.Twins.Factor, factor), w.Twinned
		}
		state = time.Duration(factor * float64(w.State))
	}
	return state + time.Duration(min(factor, maxMemoryFactor)*float64(s.memoryWork(m))) + s.unlinkedDowntime()
}

// expect notes the estimate of a freeze in which the last changes take so long, and its parts for the masters to learn from.
func (s *Source) expect(m cluster.Migration, transfer time.Duration) {
	s.stats.Expected, s.stats.Work = s.base(m)+transfer, s.work(m, transfer)
}
