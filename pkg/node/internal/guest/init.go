package guest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	securejoin "github.com/cyphar/filepath-securejoin"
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

// FindInit identifies the program init in the directory root.
func FindInit(root, init string) Init {
	path, _ := securejoin.SecureJoin(root, init) // then it cannot be executed either
	found := initNamed(filepath.Base(path))
	if s, ok := found.(*Systemd); ok {
		s.Version = systemdVersion(root, init)
	}
	return found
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

func (p Process) signal(sig unix.Signal) bool { return unix.Kill(p.Pid, sig) == nil }

// await returns when ready says so, init has ended, or ctx has.
func (p Process) await(ctx context.Context, period time.Duration, ready func() bool) {
	for ctx.Err() == nil && sys.Living(p.Pid) && !ready() {
		sys.Sleep(ctx, period)
	}
}
