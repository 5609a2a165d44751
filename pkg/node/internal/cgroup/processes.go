package cgroup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/cgroups/manager"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/blocked"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// Pids lists the processes in a container's cgroups.
func Pids(m cgroups.Manager) ([]int, error) {
	all, err := m.GetAllPids()
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENODEV) {
		return nil, nil
	}
	return all, err
}

// Threads lists the threads in a container's cgroups.
func Threads(m cgroups.Manager) []int {
	all, _ := Pids(m) // the callers' next step reports that
	return blocked.Threads(all)
}

// Dirs are the container's cgroups, each once: some controllers share a hierarchy.
func Dirs(m cgroups.Manager) []string {
	var dirs []string
	for _, d := range m.GetPaths() {
		dirs = append(dirs, d)
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// Destroy kills what is left in a container's cgroups and removes them. Frozen tasks are killed before they are thawed, so that
// none of them runs.
func (t *Tree) Destroy(ctid string) error {
	m, err := manager.New(&cgroups.Cgroup{Path: t.Path(ctid), Resources: &cgroups.Resources{}})
	if err != nil {
		return fmt.Errorf("cgroups of %s: %w", ctid, err)
	}
	if err := killAll(m); err != nil {
		return fmt.Errorf("kill what runs in %s: %w", ctid, err)
	}
	// What is not listed any more may still be giving its memory back, which takes a second for some GiB: until then the cgroup is in use.
	for deadline := time.Now().Add(EndLimit); ; sys.Sleep(context.Background(), 5*time.Millisecond) {
		err := m.Destroy()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("remove cgroups of %s: %w", ctid, err)
		}
	}
}

// EndLimit is how long killed processes may take to be gone.
const EndLimit = 20 * time.Second

// killAll kills every process in a container's cgroups and waits until they are gone. In a frozen cgroup of v1 a signal waits for the thaw, so
// all are killed before it, and none runs again.
func killAll(m cgroups.Manager) error {
	deadline := time.Now().Add(EndLimit)
	for pause := time.Millisecond; ; pause = min(2*pause, 20*time.Millisecond) { // the more memory they have, the longer it takes
		pids, err := Pids(m)
		if err != nil {
			return err
		}
		if len(pids) == 0 {
			return nil
		}
		for _, p := range pids {
			_ = unix.Kill(p, unix.SIGKILL)
		}
		if st, err := m.GetFreezerState(); err == nil && st == cgroups.Frozen {
			// A fork that was under way when the freezer struck cannot have made a child that we did not see: all are stopped.
			if err := m.Freeze(cgroups.Thawed); err != nil {
				return err
			}
		}
		if err := thawInner(m); err != nil {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%d processes do not die", len(pids))
		}
		sys.Sleep(context.Background(), pause)
	}
}

// thawInner thaws what is inside the outer cgroup of a container on shared storage, if it is one.
func thawInner(outer cgroups.Manager) error {
	f, err := FreezerOf(outer)
	if err != nil {
		return nil
	}
	f.Dir = filepath.Join(f.Dir, innerCgroup)
	if err := f.Thaw(); err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, unix.ENODEV) {
		return err
	}
	return nil
}
