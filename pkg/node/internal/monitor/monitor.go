// Package monitor gives a container's init a parent that outlives the agent and records init's wait status.
//
// Only a parent learns that status, and only the status tells a reboot inside the container from a poweroff (reboot(2)). The monitor
// runs the command that creates init (libcontainer or CRIU) as a subreaper, inherits init, and exits after it. It is this program
// again, started as
//
//	vz-monitor REPORT-FD STATUS-FILE NEW-CGROUP-NS CGROUP-FILE... -- ENV... -- COMMAND...
//
// It writes the command's pid, or an error, to REPORT-FD and closes it when the command has ended. It writes the wait status of its last
// other child to STATUS-FILE, which it keeps locked until it exits.
package monitor

import "C" // links monitor.c

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Config says where a monitor records, and where its command runs. The monitor itself stays in the caller's cgroups.
type Config struct {
	StatusFile  string
	Cgroups     []string // directories, at most one per hierarchy
	NewCgroupNS bool     // rooted at Cgroups
}

// Start runs cmd in a new session under a new monitor, and returns its pid and a function that waits for its end. It uses cmd's Path,
// Args, Env, Dir and ExtraFiles.
func Start(cfg Config, cmd *exec.Cmd) (pid int, wait func(), err error) {
	if cmd.Err != nil {
		return 0, nil, cmd.Err
	}
	r, w, err := os.Pipe()
	if err != nil {
		return 0, nil, err
	}
	args := []string{"vz-monitor", strconv.Itoa(3 + len(cmd.ExtraFiles)), cfg.StatusFile, "0"}
	if cfg.NewCgroupNS {
		args[3] = "1"
	}
	for _, dir := range cfg.Cgroups {
		args = append(args, filepath.Join(dir, "cgroup.procs"))
	}
	m := &exec.Cmd{
		Path: "/proc/self/exe", Args: slices.Concat(args, []string{"--"}, cmd.Env, []string{"--", cmd.Path}, cmd.Args[1:]),
		Env: []string{}, Dir: cmd.Dir, ExtraFiles: append(slices.Clone(cmd.ExtraFiles), w), SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	err = m.Start()
	w.Close()
	if err != nil {
		r.Close()
		return 0, nil, fmt.Errorf("start the monitor: %w", err)
	}
	go reap(m)
	line, err := bufio.NewReader(r).ReadString('\n')
	line = strings.TrimSpace(line)
	if pid, _ = strconv.Atoi(line); pid <= 0 {
		r.Close()
		return 0, nil, errors.Join(fmt.Errorf("monitor: %s", line), err)
	}
	return pid, func() {
		_, _ = io.Copy(io.Discard, r)
		r.Close()
	}, nil
}

// reap collects a monitor. It waits in the runtime's poller: Wait alone would hold a thread for each container.
func reap(m *exec.Cmd) {
	if fd, err := unix.PidfdOpen(m.Process.Pid, unix.PIDFD_NONBLOCK); err == nil {
		f := os.NewFile(uintptr(fd), "pidfd")
		if raw, err := f.SyscallConn(); err == nil {
			_ = raw.Read(func(fd uintptr) bool {
				n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
				return n > 0
			})
		}
		f.Close()
	}
	_ = m.Wait()
}

// Status is the wait status of a container's init.
type Status syscall.WaitStatus

// Reboot tells whether the container asked to be restarted. No real SIGHUP can kill the init of a pid namespace.
func (s Status) Reboot() bool { return syscall.WaitStatus(s).Signal() == syscall.SIGHUP }

// Crashed tells whether init has ended against the container's will. The kernel reports a poweroff or halt inside as SIGINT.
func (s Status) Crashed() bool {
	return s != 0 && !s.Reboot() && syscall.WaitStatus(s).Signal() != syscall.SIGINT
}

func (s Status) String() string {
	switch w := syscall.WaitStatus(s); {
	case s.Reboot():
		return "asked for a reboot"
	case w.Signal() == syscall.SIGINT:
		return "powered the container off"
	case w.Signaled():
		return "was killed by " + unix.SignalName(w.Signal())
	default:
		return fmt.Sprintf("exited with status %d", w.ExitStatus())
	}
}

// Read returns init's status, after waiting up to patience for the monitor to exit. ok is false if none was recorded.
func Read(file string, patience time.Duration) (s Status, ok bool) {
	f, err := os.Open(file)
	if err != nil {
		return 0, false
	}
	defer f.Close()
	for deadline := time.Now().Add(patience); unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil; time.Sleep(time.Millisecond) {
		if !time.Now().Before(deadline) {
			return 0, false
		}
	}
	for { // the monitor of an earlier release has written one for each child, and init is the last
		var next uint32
		if _, err := fmt.Fscan(f, &next); err != nil {
			return s, ok
		}
		s, ok = Status(next), true
	}
}
