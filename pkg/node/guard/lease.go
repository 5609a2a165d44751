package guard

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// version is that of everything that agent and guard share. A guard that finds another one ends, and the agent starts its own.
const version = 3

// Forever is the end of a lease that does not end.
const Forever = time.Duration(math.MaxInt64)

// The words of the shared memory.
const (
	wordVersion = iota
	wordUntil   // boot time at which the lease ends, ns; by the agent
	wordGrace   // ns; by the agent
	wordChanges // counts changes of the entries; by the agent
	wordSeen    // the changes that the guard has taken in
	wordBeat    // boot time at which the guard looked last, ns
	words
)

// memory is the lease as agent and guard share it: reading and renewing it allocates nothing and waits for nobody.
type memory struct{ b []byte }

func openMemory(dir string) (*memory, error) {
	f, err := os.OpenFile(filepath.Join(dir, "lease"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lease: %w", err)
	}
	defer f.Close()
	size := os.Getpagesize()
	if err := f.Truncate(int64(size)); err != nil {
		return nil, fmt.Errorf("lease: %w", err)
	}
	b, err := unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("lease: map: %w", err)
	}
	return &memory{b}, nil
}

func (m *memory) word(i int) *atomic.Int64 {
	return (*atomic.Int64)(unsafe.Pointer(&m.b[i*8])) // a page is aligned
}

func (m *memory) time(i int) time.Duration       { return time.Duration(m.word(i).Load()) }
func (m *memory) setTime(i int, d time.Duration) { m.word(i).Store(int64(d)) }

func (m *memory) close() error { return unix.Munmap(m.b) }

// Clock reads the two clocks that count since the boot. Neither follows the wall clock.
type Clock struct {
	Boot func() time.Duration // goes on while the host sleeps
	Mono func() time.Duration // stands still meanwhile
}

// HostClock is the host's.
var HostClock = Clock{
	Boot: func() time.Duration { return read(unix.CLOCK_BOOTTIME) },
	Mono: func() time.Duration { return read(unix.CLOCK_MONOTONIC) },
}

func read(clock int32) time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(clock, &ts); err != nil {
		return Forever - 1 // every lease is over
	}
	return time.Duration(ts.Nano())
}
