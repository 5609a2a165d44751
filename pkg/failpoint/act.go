//go:build failpoints

package failpoint

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/wait"
)

// taking has one at a time count down.
var taking sync.Mutex

// take returns the action that is due at p for ctid, after it has been marked as reached; empty: none is.
func (d Dir) take(p Point, ctid string) (action, mark string) {
	taking.Lock()
	defer taking.Unlock()
	es, err := os.ReadDir(string(d))
	if err != nil {
		return "", "" // nothing was ever armed
	}
	for _, e := range es {
		name, count, armed := strings.Cut(e.Name(), "#")
		point, whose, _ := strings.Cut(name, "@")
		if !armed || point != string(p) || (whose != "" && whose != ctid) {
			continue
		}
		if n, _ := strconv.Atoi(count); n > 1 {
			_ = os.Rename(d.path(e.Name()), d.path(fmt.Sprintf("%s#%d", name, n-1))) // fails if it was disarmed just now
			continue
		}
		raw, err := os.ReadFile(d.path(e.Name()))
		if err != nil || os.Rename(d.path(e.Name()), d.path(name+"!")) != nil {
			continue
		}
		return string(raw), d.path(name + "!")
	}
	return "", ""
}

// act does what was armed.
func act(ctx context.Context, action, mark string) error {
	kind, arg, _ := strings.Cut(action, " ")
	switch kind {
	case Kill:
		_ = unix.Kill(os.Getpid(), unix.SIGKILL)
		select {}
	case Hold:
		for {
			if _, err := os.Lstat(mark); errors.Is(err, os.ErrNotExist) {
				return nil
			}
			if err := wait.Sleep(ctx, look); err != nil {
				return err
			}
		}
	case Pause:
		d, err := time.ParseDuration(arg)
		if err != nil {
			return fmt.Errorf("failpoint: %w", err)
		}
		return wait.Sleep(ctx, d)
	case Fail:
		return ErrInjected
	}
	return fmt.Errorf("failpoint: no action %q", action)
}

func (d Dir) reach(ctx context.Context, p Point, ctid string) error {
	action, mark := d.take(p, ctid)
	if action == "" {
		return nil
	}
	return act(ctx, action, mark)
}
