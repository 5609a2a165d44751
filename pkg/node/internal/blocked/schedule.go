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

// lastRan returns a time that is not before the thread last ran, zero if there is none.
func (s schedule) lastRan() time.Time {
	if s.ran <= 0 {
		return time.Time{}
	}
	origin := clockOrigin()
	if origin.IsZero() {
		return origin
	}
	const margin, drift = 10 * time.Millisecond, 1000 // NTP slews the monotonic clock by at most 1 in 2000
	at := origin.Add(s.ran)
	return at.Add(margin + time.Since(at)/drift)
}

var clock struct {
	sync.Mutex
	origin, read time.Time
}

// clockOrigin is when the scheduler's clock was zero. Each CPU has its own, which may leave out interrupts and stolen time, so this is
// the latest over all CPUs.
func clockOrigin() time.Time {
	clock.Lock()
	defer clock.Unlock()
	if time.Since(clock.read) < time.Second {
		return clock.origin
	}
	clock.origin = time.Time{}
	_ = thread.Do(func() error {
		var cpus unix.CPUSet
		err := unix.SchedGetaffinity(0, &cpus)
		for cpu := 0; cpus.Count() > 0; cpu++ {
			var one unix.CPUSet
			one.Set(cpu)
			if cpus.IsSet(cpu) && unix.SchedSetaffinity(0, &one) == nil {
				own := parseSchedule(read(unix.Gettid(), "sched"))
				if origin := time.Now().Add(-own.ran); own.ran > 0 && origin.After(clock.origin) {
					clock.origin = origin
				}
			}
			cpus.Clear(cpu)
		}
		return err
	})
	clock.read = time.Now()
	return clock.origin
}
