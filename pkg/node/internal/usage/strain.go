package usage

import (
	"math"
	"sync"
	"time"
)

const (
	pressureWindow = 30 * time.Second
	capacityWindow = 3 * time.Minute
	// shortFor is how long after it has last reclaimed memory a host counts as short of it.
	shortFor = 10 * time.Second
	// leastBusy is the share of the time from which a device's work says how much it could do.
	leastBusy = 0.02
)

// reading is what a host has counted since its boot.
type reading struct {
	disks, links devices
	memoryWait   time.Duration // PSI, which also counts a container that waits at its own limit
	scanned      uint64
}

type devices struct {
	bytes uint64
	busy  map[string]time.Duration // by device
	most  uint64                   // bytes per second that the fastest is rated for; 0: not known
}

// strain follows how close a host is to what it can do.
type strain struct {
	mu           sync.Mutex
	last         reading
	at, reclaims time.Time
	pressure     float64
	disks, links capacity
}

// update takes a reading in, and returns the figures of [cluster.HostUsage].
func (s *strain) update(r reading, now time.Time) (pressure float64, disk, net uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if span := now.Sub(s.at); !s.at.IsZero() && span > 0 {
		if r.scanned > s.last.scanned {
			s.reclaims = now
		}
		waited := 0.0
		if now.Sub(s.reclaims) < shortFor {
			waited = share(r.memoryWait-s.last.memoryWait, span)
		}
		s.pressure = average(s.pressure, waited, span, pressureWindow)
		s.disks.update(s.last.disks, r.disks, span)
		s.links.update(s.last.links, r.links, span)
	}
	s.last, s.at = r, now
	if s.links.busy < leastBusy {
		s.links.full = r.links.most
	}
	return math.Round(1000*s.pressure) / 1000, s.disks.full, s.links.full
}

// capacity estimates at how many bytes per second the busiest of some devices would never rest. An idle time changes nothing.
type capacity struct {
	rate, busy float64
	full       uint64
}

func (c *capacity) update(was, is devices, span time.Duration) {
	if is.bytes < was.bytes || len(is.busy) != len(was.busy) { // a device has come or gone
		return
	}
	busiest := 0.0
	for name, busy := range is.busy {
		if before, ok := was.busy[name]; ok {
			busiest = max(busiest, share(busy-before, span))
		}
	}
	c.rate = average(c.rate, float64(is.bytes-was.bytes)/span.Seconds(), span, capacityWindow)
	if c.busy = average(c.busy, busiest, span, capacityWindow); c.busy >= leastBusy {
		c.full = uint64(c.rate / c.busy)
	}
}

func share(part, span time.Duration) float64 { return min(max(float64(part)/float64(span), 0), 1) }

// average is an exponential moving average after a value that has lasted for span.
func average(old, value float64, span, window time.Duration) float64 {
	return value + (old-value)*math.Exp(-float64(span)/float64(window))
}
