package blocked

import (
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// The kernel does not tell when a call began. It tells when the thread last ran, which is no earlier.

// schedule is a part of /proc/TID/sched.
type schedule struct {
	ran      time.Duration // on the scheduler's clock; 0: unknown
	switches uint64        // how often it went to sleep
}

func parseSchedule(text string) (s schedule) {
	s.switches = math.MaxUint64
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(line, ":")
		switch value = strings.TrimSpace(value); strings.TrimSpace(name) {
		case "se.exec_start":
			s.ran, _ = time.ParseDuration(value + "ms")
		case "nr_voluntary_switches":
			s.switches, _ = strconv.ParseUint(value, 10, 64)
		}
	}
	return s
}

// clocks converts the scheduler's times. Each CPU has a clock of its own, which may leave out interrupts and stolen time: it falls behind
// the real time, and drifts from the other CPUs' by seconds in a few hours.
type clocks struct {
	mu      sync.Mutex
	now     func(cpu int) time.Duration // 0: unknown
	samples map[int]sample
}

type sample struct {
	clock time.Duration
	at    time.Time
}

var cpuClocks = clocks{now: schedulerClock, samples: map[int]sample{}}

// notBefore returns a time that is not before a CPU's clock showed ran, zero if there is none. It counts back from a later sample.
func (c *clocks) notBefore(cpu int, ran time.Duration) time.Time {
	if ran <= 0 {
		return time.Time{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.samples[cpu]
	if s.clock < ran && time.Since(s.at) >= negligible {
		s.clock = c.now(cpu)
		s.at = time.Now()
		c.samples[cpu] = s
	}
	if s.clock < ran {
		return time.Time{}
	}
	const margin, drift = 10 * time.Millisecond, 1000 // NTP slews the monotonic clock by at most 1 in 2000
	at := s.at.Add(ran - s.clock)
	return at.Add(margin + time.Since(at)/drift)
}

// schedulerClock reads a CPU's clock by running there.
func schedulerClock(cpu int) (now time.Duration) {
	_ = thread.Do(func() error {
		var one unix.CPUSet
		one.Set(cpu)
		err := unix.SchedSetaffinity(0, &one)
		if err == nil {
			var spent unix.Timespec
			_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &spent) // brings se.exec_start up to date
			now = parseSchedule(read(unix.Gettid(), "sched")).ran
		}
		return err
	})
	return now
}
