package workload

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/internal/wait"
)

const (
	// between is the time from an answer to the next request.
	between = 5 * time.Millisecond
	// patience is how long a connection may be silent before it counts as dead.
	patience = time.Minute
)

// Dial makes a connection to the program.
type Dial func(ctx context.Context) (net.Conn, error)

// Client asks a workload all the time, on one connection for as long as that lives, and on a new one then.
type Client struct {
	dial   Dial
	shared bool // other clients ask too

	mu      sync.Mutex
	last    answer    // of all lives
	at      time.Time // of the last answer
	longest time.Duration
	lives   int // connections that were made
	wrong   error
	changed chan struct{} // closed at the next answer

	mayLose time.Duration
	lost    []uint64 // see [Client.Lost]
}

// Seen is what a client has seen since the last [Client.Mark].
type Seen struct {
	Longest     time.Duration // without an answer
	Connections int           // that were made in all
	Life        uint64        // of the program
}

// Run asks until ctx ends. What is wrong is in [Client.Err].
func Run(ctx context.Context, dial Dial) *Client { return run(ctx, dial, false) }

// RunShared is Run for one of several clients of a program, which cannot know how many requests that has answered in all.
func RunShared(ctx context.Context, dial Dial) *Client { return run(ctx, dial, true) }

func run(ctx context.Context, dial Dial, shared bool) *Client {
	c := &Client{dial: dial, shared: shared, at: time.Now(), changed: make(chan struct{})}
	go func() {
		for ctx.Err() == nil {
			if err := c.connection(ctx); err != nil && ctx.Err() == nil {
				_ = wait.Sleep(ctx, 50*time.Millisecond)
			}
		}
	}()
	return c
}

// connection lives as long as one connection.
func (c *Client) connection(ctx context.Context) error {
	dialCtx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, err := c.dial(dialCtx)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	first := answer{}
	for n := uint64(1); ; n++ {
		if err := conn.SetDeadline(time.Now().Add(patience)); err != nil {
			return err
		}
		if err := writeRequest(conn, n); err != nil {
			return err
		}
		var a answer
		if err := a.read(conn); err != nil {
			return err
		}
		if n == 1 {
			first = a
		}
		c.take(a, first, n)
		_ = wait.Sleep(ctx, between)
	}
}

// take judges an answer. first is that to the connection's first request.
func (c *Client) take(a, first answer, n uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.longest = max(c.longest, now.Sub(c.at))
	c.at = now
	if n == 1 {
		c.lives++
	}
	switch {
	case a.Request != n:
		c.fail("request %d was answered as %d", n, a.Request)
	case a.Life != first.Life:
		c.fail("another life of the program answers on the connection of the first")
	case !c.shared && a.Count != first.Count+n-1:
		c.fail("the program has answered %d requests of this connection, and thinks %d", n, a.Count-first.Count+1)
	case a.Life == c.last.Life && a.Count <= c.last.Count:
		c.fail("the memory is of the past: %d requests were answered, now %d", c.last.Count, a.Count)
	case a.Life < c.last.Life:
		c.fail("an older life of the program is back")
	case a.Ledger < c.last.Ledger && a.Life != c.last.Life && c.last.Ledger-a.Ledger <= uint64(c.mayLose/pace):
		c.lost = append(c.lost, c.last.Ledger)
	case a.Ledger < c.last.Ledger:
		c.fail("the ledger went back from %d to %d", c.last.Ledger, a.Ledger)
	case a.Damaged > 0:
		c.fail("%d pages of the memory are damaged", a.Damaged)
	}
	c.last = a
	close(c.changed)
	c.changed = make(chan struct{})
}

func (c *Client) fail(format string, args ...any) {
	c.wrong = errors.Join(c.wrong, fmt.Errorf(format, args...))
}

// Mark begins a new stretch and returns what was seen up to now.
func (c *Client) Mark() Seen {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := Seen{Longest: max(c.longest, time.Since(c.at)), Connections: c.lives, Life: c.last.Life}
	c.longest, c.at = 0, time.Now()
	return s
}

// MayLose lets a new life of the program lack what the ledger can gain in d, as after a failover to a replica.
func (c *Client) MayLose(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mayLose = d
}

// Lost returns the numbers from which the ledger has gone back since the last call.
func (c *Client) Lost() (from []uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	from, c.lost = c.lost, nil
	return from
}

// Err tells what was wrong with any answer so far.
func (c *Client) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.wrong
}

// Answer waits for the next answer.
func (c *Client) Answer(ctx context.Context) error {
	c.mu.Lock()
	changed := c.changed
	c.mu.Unlock()
	select {
	case <-changed:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("no answer: %w", ctx.Err())
	}
}
