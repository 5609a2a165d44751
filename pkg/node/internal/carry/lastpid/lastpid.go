// Package lastpid has the unit for the counter from which a container's pids come. A restored namespace would count from 1
// again, and reuse pids that stale pid files and temporary names still refer to.
package lastpid

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// counter is that of the pid namespace of whoever reads or writes it.
const counter = "/proc/sys/kernel/ns_last_pid"

// margin skips the pids that are used between Arm and the freeze.
const margin = 1000

// Unit carries the counter.
type Unit struct{ Last int }

// Name implements [carry.Unit].
func (*Unit) Name() string { return "last-pid" }

// Arm reads the counter, which takes a new process: too slow for the downtime.
func (u *Unit) Arm(g *carry.Guest) error {
	ns, err := os.Open(g.Proc("ns/pid"))
	if err != nil {
		return err
	}
	defer ns.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return thread.Do(func() error {
		if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWPID); err != nil {
			return os.NewSyscallError("setns", err)
		}
		cat := exec.CommandContext(ctx, "/bin/cat", counter)
		cat.Env = []string{}
		out, err := cat.Output()
		if err == nil {
			u.Last, err = strconv.Atoi(strings.TrimSpace(string(out)))
		}
		return err
	})
}

// Restore implements [carry.Restorer].
func (u *Unit) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored {
		return nil
	}
	fd, err := unix.Open(counter, unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return &os.PathError{Op: "open", Path: counter, Err: err}
	}
	defer unix.Close(fd)
	return inject.Run(g, func(s *inject.Session) error {
		init, err := s.Task(1)
		if err != nil {
			return err
		}
		text := []byte(strconv.Itoa(u.Last + margin))
		err = init.Lend(fd, func(fd int) error { return init.Do(unix.SYS_WRITE, fd, text, len(text)) })
		if errors.Is(err, unix.EINVAL) { // beyond pid_max, where it wraps anyway
			return nil
		}
		return err
	})
}
