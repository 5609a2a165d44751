package guard

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	patience = 2 * time.Second // without a sign of the guard for so long, it counts as dead
	startup  = 5 * time.Second
)

// Client is the agent's side. Its methods may be called at any time, also after a restart of the agent.
type Client struct {
	dir  string
	argv []string
	log  *slog.Logger
	mem  *memory

	dormant atomic.Bool // see OnDemand
	needed  chan struct{}
}

// Open prepares the directory that an agent shares with its guard, on a tmpfs. argv starts a guard: a program that calls [Run].
func Open(dir string, argv []string, log *slog.Logger) (*Client, error) {
	if err := makeDirs(dir); err != nil {
		return nil, fmt.Errorf("guard: %w", err)
	}
	mem, err := openMemory(dir)
	if err != nil {
		return nil, err
	}
	mem.word(wordVersion).Store(version)
	return &Client{dir: dir, argv: argv, log: log, mem: mem, needed: make(chan struct{})}, nil
}

// OnDemand has [Client.Run] start no guard until there is something to watch. Call it first.
func (c *Client) OnDemand() {
	all, err := c.List()
	c.dormant.Store(err == nil && len(all) == 0)
}

// Alive tells whether a guard is at work.
func (c *Client) Alive() bool { return HostClock.Boot()-c.mem.time(wordBeat) < patience }

// Renew lets the guarded containers run until a boot time. grace is how long after that they are frozen before they are killed. Without a
// live guard the lease is not renewed: nobody could enforce its end.
func (c *Client) Renew(until, grace time.Duration) bool {
	if !c.dormant.Load() && !c.Alive() {
		return false
	}
	if grace <= 0 {
		grace = cluster.DefaultGrace
	}
	c.mem.setTime(wordGrace, grace)
	c.mem.setTime(wordUntil, until)
	return true
}

// Park lets the containers run without an end. Only when it is certain that nobody will start them elsewhere.
func (c *Client) Park() { c.mem.setTime(wordUntil, Forever) }

// Parked tells whether they run without an end.
func (c *Client) Parked() bool { return c.mem.time(wordUntil) == Forever }

// Lapsed tells whether the lease is over, so that containers may be frozen.
func (c *Client) Lapsed() bool { return HostClock.Boot() >= c.mem.time(wordUntil) }

// Leased waits for a valid lease. What is started without one is killed at once.
func (c *Client) Leased(ctx context.Context) error {
	t := time.NewTicker(Tick)
	defer t.Stop()
	for c.Lapsed() {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-t.C:
		}
	}
	return context.Cause(ctx)
}

// Watch puts a container under guard. When it returns without an error the guard has taken note; what was remembered of an earlier life of
// the container is forgotten.
func (c *Client) Watch(ctx context.Context, e Entry) error {
	if c.dormant.Swap(false) {
		close(c.needed)
	}
	e.Life = HostClock.Boot()
	if err := os.MkdirAll(e.Cgroup, 0o755); err != nil {
		return fmt.Errorf("guard %s: %w", e.CTID, err)
	}
	if err := errors.Join(unmark(c.dir, markKilled, e.CTID), writeEntry(c.dir, e)); err != nil {
		return fmt.Errorf("guard %s: %w", e.CTID, err)
	}
	if err := c.noted(ctx); err != nil {
		return fmt.Errorf("guard %s: %w", e.CTID, err)
	}
	return nil
}

// noted waits until the guard has seen every change so far.
func (c *Client) noted(ctx context.Context) error {
	change := c.mem.word(wordChanges).Add(1)
	for deadline := time.Now().Add(startup); ; time.Sleep(Tick / 10) {
		if c.mem.word(wordSeen).Load() >= change && c.Alive() {
			return nil
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if time.Now().After(deadline) {
			return errors.New("no guard answers")
		}
	}
}

// Watched tells whether a container is under guard.
func (c *Client) Watched(ctid string) bool {
	_, err := os.Lstat(entryPath(c.dir, ctid))
	return err == nil
}

// List lists the guarded containers.
func (c *Client) List() ([]Entry, error) {
	all, err := readEntries(c.dir)
	if err != nil {
		return nil, fmt.Errorf("guard: %w", err)
	}
	out := make([]Entry, 0, len(all))
	for _, e := range all {
		out = append(out, e)
	}
	return out, nil
}

// Order says what happens to a container under a valid lease. It returns when the guard knows.
func (c *Client) Order(ctx context.Context, ctid string, o Order) error {
	e, err := readEntry(c.dir, ctid)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && e.Order == o) {
		return nil
	}
	if err == nil {
		e.Order = o
		err = writeEntry(c.dir, e)
	}
	if err == nil {
		err = c.noted(ctx)
	}
	if err != nil {
		return fmt.Errorf("guard: request for %s: %w", ctid, err)
	}
	return nil
}

// Forget takes a container from under guard. Nothing of it may run.
func (c *Client) Forget(ctid string) error {
	err := os.Remove(entryPath(c.dir, ctid))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("guard: forget %s: %w", ctid, err)
	}
	c.mem.word(wordChanges).Add(1)
	return unmark(c.dir, markCut, ctid)
}

// Release takes a container from under guard that runs on.
func (c *Client) Release(ctx context.Context, ctid string) error {
	e, err := readEntry(c.dir, ctid)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = os.Remove(entryPath(c.dir, ctid))
	}
	if err == nil {
		err = c.noted(ctx)
	}
	if err == nil {
		err = kernel{c.dir}.thaw(e) // the guard may have frozen it just before
	}
	if err != nil {
		return fmt.Errorf("guard: release %s: %w", ctid, err)
	}
	return nil
}

// Killed tells whether the container ended because the lease had.
func (c *Client) Killed(ctid string) bool { return marked(c.dir, markKilled, ctid) }

// Run keeps a guard running until ctx ends; the guard goes on after that. While there is none, it does the guard's work.
func (c *Client) Run(ctx context.Context) error {
	if c.dormant.Load() {
		select {
		case <-c.needed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	var own *enforcer
	var started time.Time
	t := time.NewTicker(Tick)
	defer t.Stop()
	for {
		if c.Alive() {
			own = nil
		} else {
			if time.Since(started) > startup {
				started = time.Now()
				if err := c.start(); err != nil {
					c.log.Error("no guard", "err", err)
				}
			}
			if own == nil {
				own = newEnforcer(c.dir, c.mem, HostClock, kernel{c.dir}, c.log.With("guard", "agent"))
			}
			own.look()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.C:
		}
	}
}

// start starts a guard that outlives this process.
func (c *Client) start() error {
	cmd := exec.Command(c.argv[0], c.argv[1:]...)
	cmd.Dir, cmd.Stderr = "/", os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start a guard: %w", err)
	}
	go func() { _ = cmd.Wait() }() // so that it is no zombie of ours
	return nil
}
