package container

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/internal/usage"
)

// steadyCache remembers running containers, so that the agent's poll does not parse their record and state every second. An entry is validated against the
// disk and the kernel at each poll; nobody has to invalidate it.
type steadyCache struct {
	mu      sync.Mutex
	entries map[string]*steadyEntry
}

type steadyEntry struct {
	stamp  fileStamp // of the record
	copy   node.Copy // without what the guard knows
	record Record
	meter  *usage.Meter // with a poller, which the cache closes

	records atomic.Pointer[fileStamp] // of the records' directory, when stamp was last found current
}

// recordCurrent tells whether the record is unchanged. Records are replaced by a rename, so an unchanged directory answers for all of them.
func (e *steadyEntry) recordCurrent(records *fileStamp) bool {
	if last := e.records.Load(); last != nil && *last == *records {
		return true
	}
	if !e.stamp.current() {
		return false
	}
	if records.settled() {
		e.records.Store(records)
	}
	return true
}

// fileStamp identifies one version of a file.
type fileStamp struct {
	path  string
	ino   uint64
	ctime unix.Timespec
}

func stampOf(path string) fileStamp {
	var st unix.Stat_t
	_ = unix.Stat(path, &st) // a missing file has inode 0
	return fileStamp{path, st.Ino, st.Ctim}
}

// settled tells whether the next version will have another stamp, even on a file system that reuses inodes.
func (s fileStamp) settled() bool {
	step := 50 * time.Millisecond // the kernel's clock for files ticks at least every 10 ms
	if s.ctime.Nsec == 0 {        // the file system counts whole seconds
		step = 2 * time.Second
	}
	return s.ino != 0 && time.Since(time.Unix(s.ctime.Unix())).Abs() > step
}

func (s fileStamp) current() bool { return stampOf(s.path) == s }

func (c *steadyCache) get(ctid string) *steadyEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.entries[ctid]
}

// set stores an entry; nil removes it.
func (c *steadyCache) set(ctid string, e *steadyEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.entries[ctid]; old != nil {
		old.meter.Poller.Close()
	}
	switch {
	case e == nil:
		delete(c.entries, ctid)
	case c.entries == nil:
		c.entries = map[string]*steadyEntry{ctid: e}
	default:
		c.entries[ctid] = e
	}
}

// prune drops the entries of containers that have left this host.
func (c *steadyCache) prune(here map[string]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for ctid, e := range c.entries {
		if !here[ctid] {
			e.meter.Poller.Close()
			delete(c.entries, ctid)
		}
	}
}

// pollCopy is liveCopy behind the cache. records is the stamp of the records' directory; allAlive is the watcher's.
func (r *Runtime) pollCopy(ctid string, records *fileStamp, allAlive bool) (node.Copy, bool) {
	if e := r.steady.get(ctid); e != nil && r.boxes.Watcher().Alive(ctid, e.copy.Pid, allAlive) && e.meter.Poller.Thawed() && e.recordCurrent(records) {
		c := e.copy
		r.addGuard(&c, e.record)
		return c, true
	}
	r.steady.set(ctid, nil)
	stamp := stampOf(r.copies.ConfPath(ctid)) // before it is read
	c, ok := r.liveCopy(ctid)
	if c.State != cluster.CopyRunning || !stamp.settled() {
		return c, ok
	}
	rec, held, _ := r.copies.Held(ctid) // after an error nothing is cached
	if meter, _ := r.meters.NewMeter(ctid); held && meter.Poll() {
		r.steady.set(ctid, &steadyEntry{stamp: stamp, copy: c, record: rec, meter: meter})
	}
	return c, ok
}

// Usage implements [node.Runtime]. Where the file system does not count a root's disk space, the root is walked beside this, seldom enough to cost little: the figure
// is the older the more files the host has, and is 0 until it was counted once. A stopped container uses disk space only.
func (r *Runtime) Usage(_ context.Context, ctid string) (cluster.Usage, error) {
	if e := r.steady.get(ctid); e != nil {
		if u, err := r.meters.Sample(e.meter); err == nil { // else it has stopped since
			return u, nil
		}
	}
	m, err := r.meters.NewMeter(ctid)
	var u cluster.Usage
	if err == nil {
		u, err = r.meters.Sample(m)
	}
	if err != nil {
		return u, fmt.Errorf("usage of %s: %w", ctid, err)
	}
	return u, nil
}

// StoppedUsage implements [node.Accountant].
func (r *Runtime) StoppedUsage(ctid string) cluster.Usage {
	stamp := stampOf(r.copies.ConfPath(ctid))
	cached, _ := r.stoppedMeters.Load(ctid)
	e, _ := cached.(stoppedMeter)
	if e.meter == nil || e.stamp != stamp {
		rec, ok, _ := r.copies.Held(ctid)
		if !ok {
			return cluster.Usage{}
		}
		e = stoppedMeter{r.meters.MeterOf(rec, nil), stamp}
		if stamp.settled() {
			r.stoppedMeters.Store(ctid, e)
		}
	}
	u, _ := r.meters.Sample(e.meter) // fails only for one that runs
	return u
}

// stoppedMeter saves parsing the record of a stopped container at each poll.
type stoppedMeter struct {
	meter *usage.Meter
	stamp fileStamp
}
