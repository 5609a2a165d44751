package dnsmasq

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	program = "dnsmasq"
	// patience is how long a start or an end may take. The gateway's deadline is not renewed meanwhile.
	patience = 3 * time.Second
)

func pidFile(dir string) string { return filepath.Join(dir, "pid") }
func pidFlag(dir string) string { return "--pid-file=" + pidFile(dir) }

// process is a running dnsmasq, perhaps of an earlier agent.
type process struct {
	pidfd int
	args  []string
}

// find returns the process of a directory; nil if there is none. The caller closes it.
func find(dir string) *process {
	text, _ := os.ReadFile(pidFile(dir)) // it appears with the process
	return open(dir, strings.TrimSpace(string(text)))
}

// open returns a process if it is one of the directory.
func open(dir, pid string) *process {
	number, err := strconv.Atoi(pid)
	if err != nil {
		return nil
	}
	fd, err := unix.PidfdOpen(number, 0)
	if err != nil {
		return nil
	}
	cmdline, _ := os.ReadFile("/proc/" + pid + "/cmdline") // empty once it has ended
	argv := strings.Split(strings.TrimSuffix(string(cmdline), "\x00"), "\x00")
	if !slices.Contains(argv[1:], pidFlag(dir)) || !inOurNamespace(pid) {
		unix.Close(fd)
		return nil
	}
	return &process{fd, argv[1:]}
}

// inOurNamespace is false for the processes of guests, who choose their command lines.
func inOurNamespace(pid string) bool {
	theirs, err := os.Readlink("/proc/" + pid + "/ns/pid")
	ours, _ := os.Readlink("/proc/self/ns/pid")
	return err == nil && theirs == ours
}

func (p *process) close() {
	if p != nil {
		unix.Close(p.pidfd)
	}
}

func (p *process) signal(s unix.Signal) error {
	return os.NewSyscallError("signal dnsmasq", unix.PidfdSendSignal(p.pidfd, s, nil, 0))
}

// end returns when the process has closed its sockets.
func (p *process) end() error {
	for _, s := range []unix.Signal{unix.SIGTERM, unix.SIGKILL} { // the first ends its children too
		_ = p.signal(s) // it may have ended by itself
		for deadline := time.Now().Add(patience / 2); time.Now().Before(deadline); {
			if n, _ := unix.Poll([]unix.PollFd{{Fd: int32(p.pidfd), Events: unix.POLLIN}}, 100); n > 0 {
				return nil
			}
		}
	}
	return errors.New("dnsmasq does not end")
}

// endOrphans ends the children of a dnsmasq that was killed. Each serves a TCP client for minutes, and holds the port.
func endOrphans(dir string) {
	all, _ := os.ReadDir("/proc") // else the start says that the port is in use
	for _, e := range all {
		if p := open(dir, e.Name()); p != nil {
			_ = p.end() // likewise
			p.close()
		}
	}
}

// start returns when the new daemon listens.
func start(args []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Env, cmd.WaitDelay = "/", []string{}, patience
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("start dnsmasq: %w %s", err, strings.Join(strings.Fields(string(out)), " "))
	}
	return nil
}

// Check says why this host cannot answer for the names of any network.
func Check() error {
	if _, err := exec.LookPath(program); err != nil {
		return errors.New("dnsmasq is missing; install dnsmasq-base")
	}
	if _, err := exec.LookPath("nft"); err != nil { // its rules keep other networks away
		return errors.New("nft is missing; install nftables")
	}
	if portTaken(unix.SOCK_STREAM) || portTaken(unix.SOCK_DGRAM) {
		return errors.New("another server listens on port 53 of all addresses; restrict it to those that it needs")
	}
	return nil
}

func portTaken(kind int) bool {
	fd, err := unix.Socket(unix.AF_INET, kind|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false // a start would tell
	}
	defer unix.Close(fd)
	// Only a server that listens on all addresses has this one. The socket does not listen, so it is in nobody's way.
	unused := &unix.SockaddrInet4{Addr: [4]byte{127, 118, 122, 53}, Port: 53}
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1) == nil && unix.Bind(fd, unused) == unix.EADDRINUSE
}
