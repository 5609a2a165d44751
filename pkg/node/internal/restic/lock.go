package restic

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/wait"
)

const (
	// staleAfter is the age at which restic takes a lock of another host for stale. Its holder renews it every 5 minutes.
	staleAfter = 30 * time.Minute
	// lockPatience outlasts the lock of a host that has lost its power.
	lockPatience = staleAfter + 15*time.Minute
)

// Lock is the error of a command that another restic's lock keeps out. A prune excludes backups, and backups exclude a prune.
type Lock struct {
	Holder    string
	Exclusive bool
}

func (l *Lock) Error() string {
	kind := "a"
	if l.Exclusive {
		kind = "an exclusive"
	}
	return fmt.Sprintf("%s restic lock of %s; if that process is gone, the lock expires within %.0f minutes", kind, l.Holder, staleAfter.Minutes())
}

var lockMessage = regexp.MustCompile(`already locked (exclusively )?by (PID \d+ on \S{0,64})`)

func lockIn(said string) *Lock {
	m := lockMessage.FindStringSubmatch(said)
	if m == nil {
		return nil
	}
	return &Lock{Holder: m[2], Exclusive: m[1] != ""}
}

// whenUnlocked repeats a command for as long as a lock keeps it out.
func (r *Repository) whenUnlocked(ctx context.Context, args []string, write func(io.Writer) error) ([]byte, error) {
	defer r.Waiting(nil)
	deadline := time.Now().Add(r.Patience)
	for pause := time.Duration(0); ; pause = min(2*pause+time.Second, 30*time.Second) {
		out, err := r.run(ctx, args, write)
		lock, locked := errors.AsType[*Lock](err)
		if !locked {
			return out, err
		}
		if time.Now().After(deadline) {
			return nil, fmt.Errorf("restic %s: waited %v for %w", args[0], r.Patience, lock)
		}
		r.Waiting(lock)
		if err := wait.Sleep(ctx, pause); err != nil {
			return nil, err
		}
		_ = r.RemoveStaleLocks(ctx) // the next try tells
	}
}

// RemoveStaleLocks removes the locks that have expired, and those of this host's processes that are gone.
func (r *Repository) RemoveStaleLocks(ctx context.Context) error {
	ids, err := r.run(ctx, []string{"list", "locks", "--quiet", "--no-lock"}, nil)
	if err != nil {
		return err
	}
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	stale := false
	for id := range strings.FieldsSeq(string(ids)) {
		var l struct {
			Time     time.Time
			Hostname string
			PID      int
		}
		out, err := r.run(ctx, []string{"cat", "lock", id, "--quiet", "--no-lock"}, nil)
		if err != nil || json.Unmarshal(out, &l) != nil {
			continue // released meanwhile
		}
		if expired := time.Since(l.Time) > staleAfter; expired || l.Hostname != host {
			stale = stale || expired
			continue
		}
		// restic probes the holder with SIGHUP. After a reboot that may be any process, also a container's.
		name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", l.PID))
		if err == nil && !strings.HasPrefix(string(name), "restic") {
			return nil
		}
		stale = stale || err != nil
	}
	if stale {
		_, err = r.run(ctx, []string{"unlock"}, nil)
	}
	return err
}
