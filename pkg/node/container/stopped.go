package container

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencontainers/cgroups"

	"github.com/vzcluster/vzcluster/pkg/node/internal/blocked"
)

// Attaching to a stopped thread waits until the thread has changed from stopped to traced, which the v1 freezer does not let it do. So
// such a thread visits the parent cgroup, which is not frozen. It cannot reach its program there: it is stopped, and whoever could
// continue it is frozen.

// admitStopped helps CRIU past stopped threads until it holds all tasks.
func (d *dump) admitStopped(held <-chan struct{}) error {
	if d.freezer.v2 {
		return nil
	}
	for {
		select {
		case <-held:
			return nil
		case <-time.After(2 * time.Millisecond):
		}
		tid := d.worker.Attaching()
		if tid == 0 || !blocked.Stopped(tid) {
			continue
		}
		if err := cgroups.WriteFile(filepath.Dir(d.freezer.dir), "tasks", strconv.Itoa(tid)); err != nil {
			return fmt.Errorf("stopped thread %d: %w", tid, err)
		}
		for end := time.Now().Add(time.Second); d.worker.Attaching() == tid && time.Now().Before(end); {
			nap(freezePoll)
		}
		if err := cgroups.WriteFile(d.freezer.dir, "tasks", strconv.Itoa(tid)); err != nil {
			return fmt.Errorf("stopped thread %d: %w", tid, err)
		}
	}
}

// recall brings back a thread that was in the parent cgroup when its agent died.
func (f freezer) recall(tids []int) (err error) {
	if f.v2 {
		return nil
	}
	b, _ := os.ReadFile(filepath.Join(filepath.Dir(f.dir), "tasks"))
	for _, field := range strings.Fields(string(b)) {
		if tid, _ := strconv.Atoi(field); slices.Contains(tids, tid) {
			err = errors.Join(err, cgroups.WriteFile(f.dir, "tasks", field))
		}
	}
	return err
}
