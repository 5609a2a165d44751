package failpoint

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/wait"
)

// Env is the variable of the environment that names a process's [Dir].
const Env = "VZ_FAILPOINTS"

// Dir is where a test says what happens at the points of one real process, and learns that they were reached. The process needs not run
// yet, and may be killed and started again: all that there is to know is in the names of files, and each change is one rename.
//
//	source.freeze.before@101#2    armed: the second time from now that container 101 comes here (nothing behind @: any container)
//	source.freeze.before@101!     reached; a process that holds there goes on when the file is gone
//
// The file's content is the action.
type Dir string

// The actions.
const (
	Kill  = "kill"  // the process kills itself: nothing that it could still do is done
	Hold  = "hold"  // whoever came here waits until the trap is released; the process goes on
	Fail  = "fail"  // whoever came here gets an error
	Pause = "pause" // and a duration behind it: whoever came here waits for so long; the process goes on
)

// ErrInjected is the error of [Fail].
var ErrInjected = errors.New("an error was injected at a failpoint")

// Trap is an action that was armed.
type Trap struct {
	dir  Dir
	name string
}

// Arm has the process do action when it comes to p for the nth time from now on (from 1) for container ctid; empty: for any.
func (d Dir) Arm(p Point, ctid string, nth int, action string) (*Trap, error) {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return nil, err
	}
	t := &Trap{d, fmt.Sprintf("%s@%s", p, ctid)}
	if err := t.Release(); err != nil { // what a former one has left
		return nil, err
	}
	tmp := d.path(".new." + t.name)
	if err := os.WriteFile(tmp, []byte(action), 0o600); err != nil {
		return nil, err
	}
	return t, os.Rename(tmp, d.path(fmt.Sprintf("%s#%d", t.name, nth)))
}

func (d Dir) path(name string) string { return filepath.Join(string(d), name) }

const look = 2 * time.Millisecond

// Wait returns when the point was reached.
func (t *Trap) Wait(ctx context.Context) error {
	for {
		if t.Reached() {
			return nil
		}
		if err := wait.Sleep(ctx, look); err != nil {
			return fmt.Errorf("%s was not reached: %w", t.name, err)
		}
	}
}

// Reached tells whether the action has begun.
func (t *Trap) Reached() bool {
	_, err := os.Lstat(t.dir.path(t.name + "!"))
	return err == nil
}

// Release lets go of whoever waits, or disarms the trap if nobody has come yet.
func (t *Trap) Release() error {
	for {
		es, err := os.ReadDir(string(t.dir))
		if errors.Is(err, os.ErrNotExist) {
			return nil // it went with its host
		}
		if err != nil {
			return err
		}
		found := false
		for _, e := range es {
			if name, _, ok := cutLast(e.Name(), "#!"); ok && name == t.name {
				found = true // and look again: it may be renamed just now
				if err := os.Remove(t.dir.path(e.Name())); err != nil && !errors.Is(err, os.ErrNotExist) {
					return err
				}
			}
		}
		if !found {
			return nil
		}
	}
}

func cutLast(s, chars string) (before, after string, ok bool) {
	i := strings.LastIndexAny(s, chars)
	if i < 0 {
		return s, "", false
	}
	return s[:i], s[i+1:], true
}
