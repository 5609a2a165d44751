package cgroup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

const probeName = "vzcluster-health"

// Probe is the cgroup of a health check, below the container's. It finds what the check has started, also after an agent's death.
type Probe struct{ controller, dir string }

// ProbeOf returns that of the container with these cgroups, by controller.
func ProbeOf(dirs map[string]string) (p Probe, err error) {
	if !cgroups.IsCgroup2UnifiedMode() {
		p.controller = "pids"
	}
	if dirs[p.controller] == "" {
		return p, errors.New("the container has no cgroup that counts processes")
	}
	p.dir = filepath.Join(dirs[p.controller], probeName)
	return p, nil
}

// Create makes it, empty, and returns the SubCgroupPaths of a process that is to join it.
func (p Probe) Create() (map[string]string, error) {
	if err := p.Remove(); err != nil {
		return nil, err
	}
	return map[string]string{p.controller: probeName}, os.Mkdir(p.dir, 0o755)
}

// Remove kills its processes and removes it.
func (p Probe) Remove() error {
	deadline := time.Now().Add(EndLimit)
	for pause := time.Millisecond; ; pause = min(2*pause, 20*time.Millisecond) {
		err := unix.Rmdir(p.dir)
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("end the processes of a health check: %w", err)
		}
		pids, _ := cgroups.GetPids(p.dir) // the next round tells
		for _, pid := range pids {
			if pid > 0 {
				_ = unix.Kill(pid, unix.SIGKILL)
			}
		}
		sys.Sleep(context.Background(), pause)
	}
}
