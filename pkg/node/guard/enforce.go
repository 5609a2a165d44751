package guard

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"time"
)

// jump is by how much the host may have slept between two looks without the lease being in doubt.
const jump = time.Second

// errNotYet: the kernel has been told, and some task is not yet as it should be. Nobody waits for it: others have to be stopped too.
var errNotYet = errors.New("a thread is still running")

// slow is from when on that is worth a line in the log.
const slow = time.Second

// hands carry verdicts out. Every call may be repeated, and none waits for long.
type hands interface {
	freeze(Entry) error // cut off and standing still
	thaw(Entry) error
	kill(Entry) (left int, err error) // left: processes that are still there
	flush(Entry) error                // what it has written is on the storage; may take for ever
}

// enforcer is what a guard does, and an agent without one.
type enforcer struct {
	dir   string
	mem   *memory
	clock Clock
	hands hands
	log   *slog.Logger

	loaded  int64 // the changes that entries are of
	entries map[string]Entry
	held    map[string]*custody
	slept   time.Duration // boot clock minus monotonic clock at the last look
	void    time.Duration // the end of a lease that does not count any more
}

// custody is how far a verdict on a container has been carried out.
type custody struct {
	life    time.Duration // of the entry that it is about
	done    Verdict
	killing bool // every task has its SIGKILL and must not be frozen before it is dead
	left    int
	flushed *atomic.Bool  // nil: not asked for
	failed  string        // the last error that was told
	since   time.Duration // when the verdict that is not carried out yet was first tried
}

func newEnforcer(dir string, mem *memory, clock Clock, h hands, log *slog.Logger) *enforcer {
	return &enforcer{dir: dir, mem: mem, clock: clock, hands: h, log: log, loaded: -1, held: map[string]*custody{}, void: -1, slept: clock.Boot() - clock.Mono()}
}

// look brings every container to what it may do now. It tells whether all that may not run is stopped for certain.
func (f *enforcer) look() (sound bool) {
	changes := f.mem.word(wordChanges).Load()
	if changes != f.loaded {
		entries, err := readEntries(f.dir)
		if err != nil {
			f.log.Error("the guard can't read what it guards", "err", err)
			return false
		}
		f.entries, f.loaded = entries, changes
		for ctid, c := range f.held {
			if e, ok := entries[ctid]; !ok || e.Life != c.life {
				delete(f.held, ctid)
			}
		}
	}
	now, until, grace := f.clock.Boot(), f.mem.time(wordUntil), f.mem.time(wordGrace)
	if slept := now - f.clock.Mono(); slept-f.slept > jump {
		f.log.Warn("the host has slept: its lease does not count until it is renewed", "for", slept-f.slept)
		f.slept, f.void = slept, until
	}
	sound = true
	for ctid, e := range f.entries {
		c := f.held[ctid]
		if c == nil {
			c = &custody{life: e.Life}
			f.held[ctid] = c
		}
		v := Judge(now, until, grace, until == f.void, e.Order)
		f.carryOut(e, c, v, now)
		sound = sound && c.sound(v)
	}
	return sound
}

// sound tells whether the container does what it may for certain: frozen or dead, with nothing left that the kernel might write later.
func (c *custody) sound(v Verdict) bool {
	return c.done == v && (v == Free || (c.left == 0 && c.flushed != nil && c.flushed.Load()))
}

func (f *enforcer) carryOut(e Entry, c *custody, v Verdict, now time.Duration) {
	if c.done == v && (v != Dead || c.left == 0) {
		c.since = 0
		if v != Dead {
			return
		}
		// A start that was under way may bring tasks in later: they are killed too, since whoever starts it waits for them.
	}
	if c.since == 0 {
		c.since = now
	}
	var err error
	switch v {
	case Free:
		err = f.hands.thaw(e)
		c.flushed, c.killing = nil, false
	case Still:
		err = f.hands.freeze(e)
		f.flush(e, c, err)
	case Dead:
		// Still first: what is being started at this moment is caught too.
		if c.done != Still && !c.killing {
			if err = f.hands.freeze(e); err != nil && now-c.since < slow {
				return
			}
		}
		c.killing = true
		if c.left, err = f.hands.kill(e); err == nil {
			f.flush(e, c, nil)
		}
	}
	if errors.Is(err, errNotYet) && now-c.since < slow {
		return
	}
	if err != nil {
		if text := err.Error(); text != c.failed {
			c.failed = text
			f.log.Error("the guard cannot enforce its decision", "ctid", e.CTID, "decision", v, "err", err)
		}
		return // again at the next look
	}
	c.failed = ""
	if c.done != v {
		if c.done != Unknown || v != Free {
			f.log.Warn("guard", "ctid", e.CTID, "from", c.done, "to", v, "request", e.Order)
		}
		c.done = v
	}
}

// flush begins to write out what the container has written. The storage may not answer, so nobody waits for it here.
func (f *enforcer) flush(e Entry, c *custody, frozen error) {
	if frozen != nil || c.flushed != nil {
		return
	}
	done := &atomic.Bool{}
	c.flushed = done
	go func() {
		if err := f.hands.flush(e); err != nil {
			f.log.Error("not flushed to the storage", "ctid", e.CTID, "err", err)
			return
		}
		done.Store(true)
	}()
}
