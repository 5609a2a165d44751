// Package lastpid has the unit for the counter from which a container's pids come. A restored namespace would count from 1
// again, and reuse pids that stale pid files and temporary names still refer to.
package lastpid

import (
	"context"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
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

// Arm reads the counter. That takes a new process, which is too slow for the downtime.
func (u *Unit) Arm(g *carry.Guest) error {
	ns, err := os.Open(g.Proc("ns/pid"))
	if err != nil {
		return err
	}
	out, err := run(ns, "cat", "")
	if err == nil {
		u.Last, err = strconv.Atoi(strings.TrimSpace(string(out)))
	}
	return err
}

// Restore sets it just after the downtime, for the same reason.
func (u *Unit) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Released {
		return nil
	}
	ns, err := os.Open(g.Proc("ns/pid"))
	if err == nil {
		go func() { _, _ = run(ns, "tee", strconv.Itoa(u.Last+margin)) }() // fails beyond pid_max, where the counter wraps anyway
	}
	return err
}

// run applies a program of the host to the counter of a pid namespace, and closes ns.
func run(ns *os.File, program, input string) (out []byte, err error) {
	defer ns.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, counter)
	cmd.Env, cmd.Stdin = []string{}, strings.NewReader(input)
	err = thread.Do(func() error {
		if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWPID); err != nil {
			return os.NewSyscallError("setns", err)
		}
		out, err = cmd.Output()
		return err
	})
	return out, err
}
