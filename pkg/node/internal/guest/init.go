package guest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// Init is one kind of pid 1.
type Init interface {
	// Examine says what a boot with these arguments needs, or why it would not come to an end. It changes nothing.
	Examine(root *guestfs.Root, args []string) (Needs, error)
	// Configure writes to the guest's disk what its boot scripts must know of this machine.
	Configure(root *guestfs.Root) error
	// Halt asks for a shutdown, and tells whether it could. If the boot is too young for that, it waits until ctx ends.
	Halt(ctx context.Context, p Process) bool
}

// Needs is what [Init.Examine] has found.
type Needs struct {
	Terminal bool   // a getty runs on the console, and would fail on a pipe over and over
	Warning  string // for whoever starts it
}

// Process is an init that runs.
type Process struct {
	Pid int // on the host
	// Run runs a program of the guest's beside it, and returns its exit code.
	Run func(ctx context.Context, args ...string) (int, error)
}

// FindInit identifies the program init in the directory dir.
func FindInit(dir, init string) Init {
	var found Init = program{}
	_ = guestfs.Within(dir, 0, func(root *guestfs.Root) error { // what cannot be read is no init system
		if found = initNamed(filepath.Base(root.Resolve(init))); startsSystemd(root, init, maxScripts) {
			found = &Systemd{}
		}
		return nil
	})
	if _, ok := found.(*Systemd); ok {
		return SystemdIn(dir, init)
	}
	return found
}

// SystemdIn describes the systemd that the program init is, or starts.
func SystemdIn(root, init string) *Systemd { return &Systemd{Version: systemdVersion(root, init)} }

// maxScripts is how many scripts that execute each other are read.
const maxScripts = 4

// execLine finds the program of an exec that begins a line or follows env.
var execLine = regexp.MustCompile(`(?m)^\s*exec\s+(?:\S*env\s+(?:-\S*\s+|\w+=\S*\s+)*)?["']?([^\s"';<>]+)`)

// startsSystemd tells whether a program is a script whose last exec is that of systemd. NixOS's names it by a link that its boot makes.
func startsSystemd(root *guestfs.Root, name string, depth int) bool {
	script := root.Peek(name)
	if depth == 0 || !strings.HasPrefix(script, "#!") {
		return false
	}
	all := execLine.FindAllStringSubmatch(script, -1)
	if all == nil {
		return false
	}
	next := all[len(all)-1][1]
	return filepath.Base(root.Resolve(next)) == "systemd" || startsSystemd(root, next, depth-1)
}

// RunningInit identifies a process well enough for [Init.Halt].
func RunningInit(pid int) Init {
	exe, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	return initNamed(strings.TrimSuffix(filepath.Base(exe), " (deleted)")) // a package upgrade may have replaced it
}

func initNamed(file string) Init {
	switch {
	case file == "systemd":
		return &Systemd{}
	case file == "init":
		return sysvinit{}
	case file == "runit", file == "runit-init":
		return runit{}
	case strings.HasPrefix(file, "busybox"):
		return busybox{}
	}
	return program{}
}

// program is any other pid 1, among them OpenRC's own, openrc-init. The other kinds but systemd embed it.
type program struct{}

func (program) Examine(*guestfs.Root, []string) (Needs, error) { return Needs{}, nil }

// Configure is the same for all of them, since any may start its services with OpenRC.
func (program) Configure(root *guestfs.Root) error { return configureOpenRC(root) }

// Halt does not ask a program without a handler: the kernel would drop the signal.
func (program) Halt(_ context.Context, p Process) bool {
	return sys.Catches(p.Pid, unix.SIGTERM) && p.signal(unix.SIGTERM)
}

// StoppedBy is a pid 1 that is known to take this signal as the request to end.
func StoppedBy(sig unix.Signal) Init { return signalled{sig: sig} }

type signalled struct {
	program
	sig unix.Signal
}

func (s signalled) Halt(_ context.Context, p Process) bool { return p.signal(s.sig) }

func (p Process) signal(sig unix.Signal) bool { return unix.Kill(p.Pid, sig) == nil }

// await returns when ready says so, init has ended, or ctx has.
func (p Process) await(ctx context.Context, period time.Duration, ready func() bool) {
	for ctx.Err() == nil && sys.Living(p.Pid) && !ready() {
		sys.Sleep(ctx, period)
	}
}
