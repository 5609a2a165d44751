package sim

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vzcluster/vzcluster/internal/health"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
)

// machine is a host: a disk, and a kernel with tasks. Both outlive its agent; the disk outlives a loss of power.
type machine struct {
	w    *World
	name string
	dir  string // of the files that agents and transfers really write
	service

	mu     sync.Mutex
	on     bool
	boots  int
	clock  time.Duration      // how much the host has slept
	disk   map[string]*record // by CTID: what is durable of the live copy
	staged map[string]*record // by CTID.ATTEMPT
	tasks  map[string]*tasks  // by CTID: what the kernel has
	held   map[string]*tasks  // by attempt: restored, before their first instruction; they die with the agent
	dumps  map[string]bool    // by CTID: CRIU has its hands in it
	guard  *guard

	standby  map[string]standby          // by CTID
	kept     map[cluster.CopyName]uint64 // the workload's number in each
	oldAgent bool                        // its next agent knows no replicas
	refuses  map[string]error            // by call: "round", "promote" or "drop"

	keptWith map[cluster.CopyName]keptRecord
	rootless map[string]*record // by CTID: their roots have gone with a disk
	away     *rootsDisk         // while it is late
	lost     atomic.Bool        // it never boots again

	shutsDown bool // why its agent was last told to end

	alter    func(*cluster.NodeInfo) // makes it unlike the others
	prober   health.Prober           // of its next agent; nil: that runs no health checks
	diskUsed uint64                  // bytes, by each of its containers
	diskFree uint64                  // bytes; 0: plenty

	diskPercent atomic.Uint32 // how full it reports its disk
}

// record is what a host knows durably of a copy.
type record struct {
	ctid    string
	epoch   cluster.Epoch
	runGen  uint64
	specGen uint64
	storage string
	ha      bool
	fenced  bool // it ended because the guard killed it
	torn    bool // it ended because its memory was lost
	synced  bool // of a staged one: all of it is on the disk
	// before is the start order before one that is under way.
	before   uint64
	starting bool

	stored  cluster.Container // as of the last order
	journal cluster.Task      // the last that has begun
}

// tasks are a container's processes. They count, and make each number durable before they show it to anybody: it must never go back.
type tasks struct {
	epoch   cluster.Epoch
	count   uint64    // when it stood still last
	since   time.Time // since when it counts on; zero: it stands still
	frozen  bool      // by its agent
	fenced  bool      // frozen by the guard
	cut     bool      // off the network
	guarded bool
	late    *pagestore.Late // after a post-copy, until their memory has come; nil: they have it
}

// beat is how long the workload takes for a number.
const beat = 100 * time.Millisecond

func (t *tasks) now() uint64 {
	if t.since.IsZero() || t.late != nil {
		return t.count
	}
	return t.count + uint64(time.Since(t.since)/beat)
}

func (t *tasks) runs() bool { return !t.since.IsZero() }

// settle has tasks run or stand still, as they may. Called with the machine's mu held.
func (m *machine) settle(ctid string, t *tasks) {
	free := !t.frozen && !t.fenced
	switch {
	case free && !t.runs():
		t.since = time.Now()
		m.w.truth.starts(m, ctid, t)
	case !free && t.runs():
		m.w.truth.stops(m, ctid, t)
		t.count, t.since = t.now(), time.Time{}
		m.keep(ctid, t)
	}
}

// end takes tasks away; their last number is on the disk. Called with mu held.
func (m *machine) end(ctid string) {
	t := m.tasks[ctid]
	if t == nil {
		return
	}
	if t.runs() {
		m.w.truth.stops(m, ctid, t)
		t.count, t.since = t.now(), time.Time{}
		m.keep(ctid, t)
	}
	delete(m.tasks, ctid)
	delete(m.dumps, ctid)
}

// The workload's file in its root. It is a real one: a migration that loses the last round loses the number.
func (m *machine) root(ctid string) string {
	if r := m.disk[ctid]; r != nil && r.storage != "" {
		return m.w.storage.root(ctid)
	}
	return filepath.Join(m.dir, "vz", "private", ctid)
}

func (m *machine) stage(key string) string { return filepath.Join(m.dir, "vz", "staging", key) }

const countFile = "count"

func (m *machine) keep(ctid string, t *tasks) {
	m.w.must(writeCount(m.root(ctid), t.count))
}

func writeCount(root string, n uint64) error {
	return os.WriteFile(filepath.Join(root, countFile), []byte(strconv.FormatUint(n, 10)), 0o600)
}

func readCount(root string) (uint64, error) {
	raw, err := os.ReadFile(filepath.Join(root, countFile))
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseUint(strings.TrimSpace(string(raw)), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("the workload's file: %w", err)
	}
	return n, nil
}

// agentDied takes away what dies with an agent: what CRIU held for it, and CRIU itself. A container that was being dumped is then thawed as
// often as not, for CRIU thaws the tasks to get hold of them.
func (m *machine) agentDied() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.held)
	for ctid := range m.dumps {
		delete(m.dumps, ctid)
		if t := m.tasks[ctid]; t != nil && luck(m.w.seed, m.name, ctid)%2 == 0 {
			t.frozen = false
			m.settle(ctid, t)
		}
	}
}

// powerOff takes away what is not on a disk.
func (m *machine) powerOff() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.on {
		return
	}
	for _, ctid := range sortedKeys(m.tasks) {
		m.end(ctid)
	}
	clear(m.held)
	for _, r := range m.disk {
		r.starting = false
	}
	m.on, m.guard = false, newGuard(m)
	m.w.must(os.RemoveAll(m.runDir()), m.tear())
}

// tear leaves in each journal what a write leaves that the loss of power has cut short: the beginning of a record.
func (m *machine) tear() error {
	paths, err := filepath.Glob(filepath.Join(m.dir, "vz/lib/migrations/*"))
	for _, path := range paths {
		raw, readErr := os.ReadFile(path)
		const magic, header = 8, 12 // see pkg/migrate/journal
		if err = errors.Join(err, readErr); err != nil || len(raw) <= magic+header {
			continue
		}
		whole := raw[magic : magic+header+int(binary.LittleEndian.Uint32(raw[magic:]))]
		torn := whole[:luck(m.w.seed, path[len(m.dir):])%uint64(len(whole))]
		err = os.WriteFile(path, append(raw, torn...), 0o600)
	}
	return err
}

func (m *machine) runDir() string { return filepath.Join(m.dir, "run") }

func (m *machine) bootClock() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.w.started) + m.clock
}
