// Package lxcfs shows containers their own share in files of /proc, by mounting those of the lxcfs daemon over them.
//
// The mounts belong to a host, and do not migrate: the source takes them out of CRIU's images, and the target mounts its own, if it has
// any, before the processes run. So hosts with and without lxcfs can exchange containers.
package lxcfs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
)

// FSType is the type of its mounts.
const FSType = "fuse.lxcfs"

// Files are those of /proc that can be replaced.
var Files = []string{"cpuinfo", "meminfo", "stat"}

const startLimit = 10 * time.Second

// Daemon is this host's lxcfs. It outlives the agent.
type Daemon struct {
	program, dir string
	files        []string
	mu           sync.Mutex
}

// New returns a daemon that keeps its state in dir, and starts when it is needed. It is nil without files, or if lxcfs is not installed.
func New(dir string, files []string) (*Daemon, error) {
	for _, f := range files {
		if !slices.Contains(Files, f) {
			return nil, fmt.Errorf("lxcfs cannot replace /proc/%s: choose from %v", f, Files)
		}
	}
	program, err := exec.LookPath("lxcfs")
	if err != nil || len(files) == 0 {
		return nil, nil
	}
	return &Daemon{program: program, dir: dir, files: slices.Compact(slices.Sorted(slices.Values(files)))}, nil
}

func (d *Daemon) mountPoint() string { return filepath.Join(d.dir, "mount") }
func (d *Daemon) pidFile() string    { return filepath.Join(d.dir, "pid") }

func (d *Daemon) paths() (paths []string) {
	for _, f := range d.files {
		paths = append(paths, "/proc/"+f)
	}
	return paths
}

// runs asks for the lock that lxcfs holds on its pid file.
func (d *Daemon) runs() bool {
	f, err := os.Open(d.pidFile())
	if err != nil {
		return false
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	return unix.FcntlFlock(f.Fd(), unix.F_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK
}

// Start starts the daemon unless it runs, and returns the device of its file system.
func (d *Daemon) Start(ctx context.Context) (dev uint64, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	var ended <-chan error
	for {
		if ended == nil && !d.runs() { // one that is dying still has its lock
			if ended, err = d.spawn(); err != nil {
				return 0, err
			}
		}
		var st unix.Stat_t
		if unix.Stat(d.mountPoint()+"/proc", &st) == nil {
			return st.Dev, nil
		}
		select {
		case err := <-ended:
			return 0, errors.Join(errors.New("lxcfs ended at once; does the host have /dev/fuse?"), err)
		case <-ctx.Done():
			return 0, fmt.Errorf("wait for lxcfs: %w", ctx.Err())
		case <-time.After(5 * time.Millisecond):
		}
	}
}

func (d *Daemon) spawn() (<-chan error, error) {
	_ = unix.Unmount(d.mountPoint(), unix.MNT_DETACH) // of a dead one
	if err := os.MkdirAll(d.mountPoint(), 0o700); err != nil {
		return nil, err
	}
	// The distribution's service lacks --enable-cfs, without which CPU quotas do not show.
	cmd := exec.Command(d.program, "--foreground", "--enable-cfs", "--enable-pidfd", "--pidfile", d.pidFile(), d.mountPoint())
	cmd.Dir, cmd.Env, cmd.SysProcAttr = "/", []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"}, &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	return ended, nil
}

// Detached prepares the mounts for one container.
func (d *Daemon) Detached(ctx context.Context) (*guest.Detached, error) {
	if _, err := d.Start(ctx); err != nil {
		return nil, err
	}
	var binds []guest.Bind
	for _, path := range d.paths() {
		binds = append(binds, guest.Bind{Source: d.mountPoint() + path, Target: path})
	}
	return guest.Detach(binds...)
}

// Mount gives the mounts to the namespace of a process.
func (d *Daemon) Mount(ctx context.Context, pid int) error {
	mounts, err := d.Detached(ctx)
	if err != nil {
		return err
	}
	defer mounts.Close()
	return mounts.Attach(pid)
}

// Repair replaces the mounts of a daemon that has died, which answer every read with an error. dev is that of the present one, or 0.
func (d *Daemon) Repair(ctx context.Context, pid int, dev uint64) (repaired bool, err error) {
	var stale []string
	for _, m := range mounted(pid) {
		if unix.Mkdev(uint32(m.Major), uint32(m.Minor)) != dev {
			stale = append(stale, m.Mountpoint)
		}
	}
	if len(stale) == 0 {
		return false, nil
	}
	if err := guest.Unmount(pid, stale...); err != nil || dev == 0 {
		return true, err
	}
	return true, d.Mount(ctx, pid)
}

// Paths lists where a process has these mounts.
func Paths(pid int) (paths []string) {
	for _, m := range mounted(pid) {
		paths = append(paths, m.Mountpoint)
	}
	return paths
}

func isOurs(m *mountinfo.Info) bool { return m.FSType == FSType && m.Mountpoint == m.Root }

func mounted(pid int) []*mountinfo.Info {
	f, err := os.Open(fmt.Sprintf("/proc/%d/mountinfo", pid))
	if err != nil {
		return nil // it has ended
	}
	defer f.Close()
	all, _ := mountinfo.GetMountsFromReader(f, func(m *mountinfo.Info) (skip, stop bool) {
		return !isOurs(m), false
	})
	return all
}
