package container

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"
)

const (
	// freezePoll is how often the freezer's state is read: the tasks stand still meanwhile.
	freezePoll = 100 * time.Microsecond
	// freezeAgain is when a freeze that does not get on is asked for once more: v1 can stay at FREEZING for ever.
	freezeAgain = 20 * time.Millisecond
	// freezeAnew is when it is thawed in between, which costs some tasks an EINTR.
	freezeAnew  = time.Second
	freezeLimit = 5 * time.Second
)

// freezer is the freezer of one container's cgroup.
type freezer struct {
	dir string
	v2  bool
}

func newFreezer(m cgroups.Manager) (freezer, error) {
	if dir := m.Path("freezer"); dir != "" && !cgroups.IsCgroup2UnifiedMode() {
		return freezer{dir: dir}, nil
	}
	if dir := m.Path(""); dir != "" {
		return freezer{dir: dir, v2: true}, nil
	}
	return freezer{}, errors.New("no freezer: neither a v1 freezer hierarchy nor cgroup v2")
}

func (f freezer) file() (name, freeze, thaw string) {
	if f.v2 {
		return "cgroup.freeze", "1", "0"
	}
	return "freezer.state", "FROZEN", "THAWED"
}

func (f freezer) write(s string) error {
	name, _, _ := f.file()
	w, err := os.OpenFile(filepath.Join(f.dir, name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer w.Close()
	_, err = w.WriteString(s)
	return err
}

// frozen tells whether every task stands still.
func (f freezer) frozen() (bool, error) {
	if !f.v2 {
		b, err := os.ReadFile(filepath.Join(f.dir, "freezer.state"))
		return strings.TrimSpace(string(b)) == "FROZEN", err
	}
	b, err := os.ReadFile(filepath.Join(f.dir, "cgroup.events"))
	return strings.Contains(string(b), "frozen 1"), err
}

// settled tells whether the cgroup was left frozen, and waits until it is. Tasks that a tracer lets go of in a frozen v2 cgroup pass through the
// kernel once more, without reaching their program.
func (f freezer) settled(ctx context.Context) (bool, error) {
	if ok, err := f.frozen(); ok || err != nil {
		return ok, err
	}
	name, on, off := f.file()
	if b, err := os.ReadFile(filepath.Join(f.dir, name)); err != nil || strings.TrimSpace(string(b)) == off {
		return false, err
	}
	for start := time.Now(); time.Since(start) < freezeLimit && ctx.Err() == nil; nap(freezePoll) {
		if ok, err := f.frozen(); ok || err != nil {
			return ok, err
		}
	}
	return false, fmt.Errorf("%s does not become %s", name, on)
}

// freeze returns when every task stands still. On failure the cgroup may be half frozen.
func (f freezer) freeze(ctx context.Context) error {
	_, on, off := f.file()
	start := time.Now()
	asked := time.Time{}
	for {
		if time.Since(asked) > freezeAgain {
			if time.Since(start) > freezeAnew && !f.v2 {
				_ = f.write(off) // a task that was just forking or signalled is caught at the second try
			}
			if err := f.write(on); err != nil {
				return fmt.Errorf("freeze: %w", err)
			}
			asked = time.Now()
		}
		ok, err := f.frozen()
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
			return fmt.Errorf("freeze: some task still runs after %v", freezeLimit)
		}
		nap(freezePoll)
	}
}

// nap sleeps for less than a millisecond, which time.Sleep can't when nothing else goes on.
func nap(d time.Duration) {
	t := unix.NsecToTimespec(int64(d))
	_ = unix.Nanosleep(&t, nil) // a signal ends it early
}

// keptFrozen is an empty cgroup within a container's own.
const keptFrozen = "frozen"

// keepFrozen has an empty cgroup stay frozen until dropFrozen. The first one on a host that is frozen, and the last one that is thawed, make the kernel patch its
// own code, with all processors waiting: most of a millisecond each time, and CRIU thaws and freezes once more.
func (f freezer) keepFrozen() {
	if f.v2 { // has nothing of the kind
		return
	}
	inner := freezer{dir: filepath.Join(f.dir, keptFrozen)}
	if err := os.Mkdir(inner.dir, 0o755); err == nil || errors.Is(err, os.ErrExist) {
		_, on, _ := f.file()
		_ = inner.write(on)
	}
}

// dropFrozen removes what keepFrozen has made, if it has.
func (f freezer) dropFrozen() { _ = os.Remove(filepath.Join(f.dir, keptFrozen)) }

// thaw lets the tasks run.
func (f freezer) thaw() error {
	_, _, off := f.file()
	if err := f.write(off); err != nil {
		return fmt.Errorf("thaw: %w", err)
	}
	return nil
}
