package console

import (
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Limits of one console. Output beyond them is dropped and not held back, so that a guest with much to say still boots.
const (
	consoleRate    = 64 << 10  // bytes a second that are logged
	consoleBurst   = LogLimit  // bytes that are logged at once
	consoleBacklog = 128 << 10 // the newest bytes wait for their turn, so that the last lines are always logged

	consoleReads     = 200 // a second, of up to 64 KiB each
	consoleReadBurst = 2000
)

// throttledLog passes a console's output on to its log, within the limits.
type throttledLog struct {
	sink  func([]byte)
	bytes *rate.Limiter

	mu      sync.Mutex
	pause   *time.Timer // nil: output is passed on at once
	backlog []byte
	dropped int
}

func newThrottledLog(sink func([]byte)) *throttledLog {
	return &throttledLog{sink: sink, bytes: rate.NewLimiter(consoleRate, consoleBurst)}
}

// readFrom logs what comes from a console until reading fails.
func (l *throttledLog) readFrom(console io.Reader) {
	reads, buf := rate.NewLimiter(consoleReads, consoleReadBurst), make([]byte, 1<<16)
	for {
		time.Sleep(reads.Reserve().Delay())
		n, err := console.Read(buf)
		if err != nil {
			return
		}
		l.write(buf[:n])
	}
}

func (l *throttledLog) write(b []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.backlog = append(l.backlog, b...)
	if over := len(l.backlog) - consoleBacklog; over > 0 {
		l.backlog, l.dropped = slices.Delete(l.backlog, 0, over), l.dropped+over
	}
	if l.pause == nil {
		l.flushAndPause()
	}
}

// flushAndPause logs the backlog, and pauses until the rate has made up for it.
func (l *throttledLog) flushAndPause() {
	n := l.flush()
	if n == 0 {
		return
	}
	now := time.Now()
	if delay := l.bytes.ReserveN(now, n).DelayFrom(now); delay > 0 {
		l.pause = time.AfterFunc(delay, func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.pause = nil
			l.flushAndPause()
		})
	}
}

func (l *throttledLog) flush() (n int) {
	out := l.backlog
	if l.dropped > 0 {
		out = append(fmt.Appendf(nil, "\nvznode: %d bytes dropped: a console may log %d KiB a second\n", l.dropped, consoleRate>>10), out...)
	}
	l.backlog, l.dropped = nil, 0
	if len(out) > 0 {
		l.sink(out)
	}
	return len(out)
}

// close logs the backlog without delay.
func (l *throttledLog) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pause != nil {
		l.pause.Stop()
	}
	l.flush()
}
