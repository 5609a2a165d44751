// Package enter runs a process in a running container, and connects it with the caller's streams.
package enter

import (
	"cmp"
	"context"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/opencontainers/runc/libcontainer"
	"github.com/opencontainers/runc/libcontainer/configs"
	"github.com/opencontainers/runc/libcontainer/system"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/apparmor"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/monitor"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// Exit codes of a shell for a program that it cannot run.
const (
	exitNotExecutable = 126
	exitNotFound      = 127
)

// outputGrace is how long output is still read after the process ended, if others hold its end of the pipe (a daemon that it left).
const outputGrace = 200 * time.Millisecond

// stdio connects a process with the caller's streams.
type stdio interface {
	// started is called when the process has its ends.
	started()
	resize(rows, cols uint16) error
	// finish is called when the process has ended; it returns when its output is delivered.
	finish()
}

// Run returns the process's exit code. When ctx ends the process is killed. entered is called when it runs.
func Run(ctx context.Context, lc *libcontainer.Container, e node.ExecSpec, limits []configs.Rlimit, entered func()) (int, error) {
	p := &libcontainer.Process{Args: e.Argv, Env: execEnv(e), Cwd: e.Cwd, Rlimits: limits, SubCgroupPaths: cgroup.ForExec(lc.Config().Cgroups.Path)}
	return run(ctx, lc, p, e, entered, func() {})
}

// RunIn is Run in a cgroup of its own, in which nothing outlives the process. It also finds the programs of NixOS.
func RunIn(ctx context.Context, group cgroup.Probe, lc *libcontainer.Container, e node.ExecSpec, limits []configs.Rlimit, entered func()) (int, error) {
	e.Env = append([]string{rootPath + ":/run/current-system/sw/bin"}, e.Env...)
	sub, err := group.Create()
	if err != nil {
		return 0, err
	}
	p := &libcontainer.Process{Args: e.Argv, Env: execEnv(e), Cwd: e.Cwd, Rlimits: limits, SubCgroupPaths: sub}
	code, err := run(ctx, lc, p, e, entered, func() { _ = group.Remove() }) // a child may hold the output open
	return code, cmp.Or(err, group.Remove())
}

// run calls ended when the process has ended, before the rest of its output is read.
func run(ctx context.Context, lc *libcontainer.Container, p *libcontainer.Process, e node.ExecSpec, entered, ended func()) (_ int, err error) {
	var streams stdio
	if e.TTY {
		streams, err = ttyStdio(p, e)
	} else {
		streams, err = pipeStdio(p, e)
	}
	if err != nil {
		return 0, err
	}
	if err := start(lc, p); err != nil {
		streams.started()
		streams.finish()
		if code, text := cannotRun(e.Argv[0], err); code != 0 {
			say(e, text)
			return code, nil
		}
		go reapFailedExec()
		return 0, err
	}
	entered()
	streams.started()
	defer streams.finish()
	defer ended()
	return waitProcess(ctx, p, e, streams)
}

// start gives the process the AppArmor namespace of the container's init.
func start(lc *libcontainer.Container, p *libcontainer.Process) error {
	s, err := lc.State()
	if err != nil {
		return err
	}
	return thread.Do(func() error {
		monitor.ResetThread()
		if err := apparmor.Join(s.InitProcessPid); err != nil {
			return err
		}
		return lc.Run(p)
	})
}

// waitProcess forwards signals and sizes until the process ends.
func waitProcess(ctx context.Context, p *libcontainer.Process, e node.ExecSpec, streams stdio) (int, error) {
	type result struct {
		state *os.ProcessState
		err   error
	}
	done := make(chan result, 1)
	go func() {
		awaitExit(p)
		state, err := p.Wait()
		done <- result{state, err}
	}()
	cancelled := ctx.Done()
	for {
		select {
		case res := <-done:
			if res.state == nil {
				return 0, res.err
			}
			if err := ctx.Err(); err != nil {
				return 0, err
			}
			return exitCode(res.state), nil
		case <-cancelled:
			_ = p.Signal(os.Kill) // it may have ended just now
			cancelled = nil
		case n, ok := <-e.Signal:
			if !ok {
				e.Signal = nil
			} else if n > 0 && n <= 64 {
				_ = p.Signal(syscall.Signal(n))
			}
		case size, ok := <-e.Resize:
			if !ok {
				e.Resize = nil
			} else {
				_ = streams.resize(size[0], size[1])
			}
		}
	}
}

// awaitExit keeps wait from being called early: it would also return the ptrace stops by which this process thaws a container.
func awaitExit(p *libcontainer.Process) {
	pid, _ := p.Pid() // it has started
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return
	}
	defer unix.Close(fd)
	for {
		if _, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, -1); err != unix.EINTR {
			return
		}
	}
}

// exitCode is the exit status, or 128 + the signal that killed the process.
func exitCode(s *os.ProcessState) int {
	if ws, ok := s.Sys().(syscall.WaitStatus); ok && ws.Signaled() {
		return 128 + int(ws.Signal())
	}
	return s.ExitCode()
}

// cannotRun recognises that libcontainer found no program to run.
func cannotRun(name string, err error) (code int, text string) {
	msg := err.Error()
	switch {
	case strings.Contains(msg, "executable file not found"), strings.Contains(msg, "no such file or directory") && strings.Contains(msg, name):
		return exitNotFound, name + ": not found\n"
	case strings.Contains(msg, "permission denied") && strings.Contains(msg, name):
		return exitNotExecutable, name + ": permission denied\n"
	}
	return 0, ""
}

func say(e node.ExecSpec, text string) {
	w := e.Stderr
	if e.TTY || w == nil {
		w = e.Stdout
	}
	if w != nil {
		_, _ = io.WriteString(w, text)
	}
}

const rootPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// execEnv is the usual environment of root, overridden by the caller's.
func execEnv(e node.ExecSpec) []string {
	env := []string{rootPath, "HOME=/root", "USER=root", "LOGNAME=root"}
	if e.TTY {
		env = append(env, "TERM=xterm")
	}
	return append(env, e.Env...)
}

// reapFailedExec collects the helpers that libcontainer leaves behind as this process's children when an exec fails halfway, as it can
// while a container shuts down. An init cannot finish exiting while its pid namespace has a zombie.
func reapFailedExec() {
	for pause := time.Millisecond; pause < cgroup.EndLimit; pause *= 4 { // they may still be exiting
		time.Sleep(pause)
		lists, _ := filepath.Glob("/proc/self/task/*/children")
		for _, list := range lists {
			children, _ := os.ReadFile(list)
			for _, child := range strings.Fields(string(children)) {
				pid, _ := strconv.Atoi(child)
				if st, err := system.Stat(pid); err == nil && st.State == system.Zombie && (st.Name == "runc:[1:CHILD]" || st.Name == "runc:[2:INIT]") {
					_, _ = unix.Wait4(pid, nil, unix.WNOHANG, nil)
				}
			}
		}
	}
}
