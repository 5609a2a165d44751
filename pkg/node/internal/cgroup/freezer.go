package cgroup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencontainers/cgroups"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

const (
	// FreezePoll is how often the freezer's state is read: the tasks stand still meanwhile.
	FreezePoll = 100 * time.Microsecond
	// freezeAgain is when a freeze that does not get on is asked for once more: v1 can stay at FREEZING for ever.
	freezeAgain = 20 * time.Millisecond
	// freezeAnew is when it is thawed in between, which costs some tasks an EINTR.
	freezeAnew  = time.Second
	freezeLimit = 5 * time.Second
)

// Freezer is the freezer of one container's cgroup.
type Freezer struct {
	Dir string
	V2  bool
}

// FreezerOf finds the freezer among a container's cgroups.
func FreezerOf(m cgroups.Manager) (Freezer, error) {
	if dir := m.Path("freezer"); dir != "" && !cgroups.IsCgroup2UnifiedMode() {
		return Freezer{Dir: dir}, nil
	}
	if dir := m.Path(""); dir != "" {
		return Freezer{Dir: dir, V2: true}, nil
	}
	return Freezer{}, errors.New("no freezer: neither a v1 freezer hierarchy nor cgroup v2")
}

func (f Freezer) file() (name, freeze, thaw string) {
	if f.V2 {
		return "cgroup.freeze", "1", "0"
	}
	return "freezer.state", "FROZEN", "THAWED"
}

func (f Freezer) write(s string) error {
	name, _, _ := f.file()
	w, err := os.OpenFile(filepath.Join(f.Dir, name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer w.Close()
	_, err = w.WriteString(s)
	return err
}

// Frozen tells whether every task stands still.
func (f Freezer) Frozen() (bool, error) {
	if !f.V2 {
		b, err := os.ReadFile(filepath.Join(f.Dir, "freezer.state"))
		return strings.TrimSpace(string(b)) == "FROZEN", err
	}
	b, err := os.ReadFile(filepath.Join(f.Dir, "cgroup.events"))
	return strings.Contains(string(b), "frozen 1"), err
}

// Settled tells whether the cgroup was left frozen, and waits until it is. Tasks that a tracer lets go of in a frozen v2 cgroup pass through the
// kernel once more, without reaching their program.
func (f Freezer) Settled(ctx context.Context) (bool, error) {
	if ok, err := f.Frozen(); ok || err != nil {
		return ok, err
	}
	name, on, off := f.file()
	if b, err := os.ReadFile(filepath.Join(f.Dir, name)); err != nil || strings.TrimSpace(string(b)) == off {
		return false, err
	}
	for start := time.Now(); time.Since(start) < freezeLimit && ctx.Err() == nil; sys.Nap(FreezePoll) {
		if ok, err := f.Frozen(); ok || err != nil {
			return ok, err
		}
	}
	return false, fmt.Errorf("%s does not become %s", name, on)
}

// Freeze returns when every task stands still. On failure the cgroup may be half frozen.
func (f Freezer) Freeze(ctx context.Context) error {
	_, on, off := f.file()
	start := time.Now()
	asked := time.Time{}
	for {
		if time.Since(asked) > freezeAgain {
			if time.Since(start) > freezeAnew && !f.V2 {
				_ = f.write(off) // a task that was just forking or signalled is caught at the second try
			}
			if err := f.write(on); err != nil {
				return fmt.Errorf("freeze: %w", err)
			}
			asked = time.Now()
		}
		ok, err := f.Frozen()
		if err != nil {
			return fmt.Errorf("freeze: %w", err)
		}
		if ok {
			return nil
		}
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("freeze: %w", err)
		}
		if time.Since(start) > freezeLimit {
			return fmt.Errorf("freeze: a thread is still running after %v", freezeLimit)
		}
		sys.Nap(FreezePoll)
	}
}

// keptFrozen is an empty cgroup within a container's own.
const keptFrozen = "frozen"

// KeepFrozen has an empty cgroup stay frozen until DropFrozen. The first one on a host that is frozen, and the last one that is thawed, make the kernel patch its
// own code, with all processors waiting: most of a millisecond each time, and CRIU thaws and freezes once more.
func (f Freezer) KeepFrozen() {
	if f.V2 { // has nothing of the kind
		return
	}
	inner := Freezer{Dir: filepath.Join(f.Dir, keptFrozen)}
	if err := os.Mkdir(inner.Dir, 0o755); err == nil || errors.Is(err, os.ErrExist) {
		_, on, _ := f.file()
		_ = inner.write(on)
	}
}

// DropFrozen removes what KeepFrozen has made, if it has.
func (f Freezer) DropFrozen() { _ = os.Remove(filepath.Join(f.Dir, keptFrozen)) }

// Thaw lets the tasks run.
func (f Freezer) Thaw() error {
	_, _, off := f.file()
	if err := f.write(off); err != nil {
		return fmt.Errorf("thaw: %w", err)
	}
	return nil
}

// Recall brings back a thread that was in the parent cgroup when its agent died.
func (f Freezer) Recall(m cgroups.Manager) (err error) {
	if f.V2 {
		return nil
	}
	b, _ := os.ReadFile(filepath.Join(filepath.Dir(f.Dir), "tasks"))
	if len(b) == 0 {
		return nil
	}
	tids := Threads(m)
	for _, field := range strings.Fields(string(b)) {
		if tid, _ := strconv.Atoi(field); slices.Contains(tids, tid) {
			err = errors.Join(err, cgroups.WriteFile(f.Dir, "tasks", field))
		}
	}
	return err
}
