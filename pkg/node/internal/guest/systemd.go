package guest

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

const (
	// CgroupMount is where a systemd guest sees its cgroup v2 subtree.
	CgroupMount = "/sys/fs/cgroup"
	// DeviceAnchor is where the host's tmpfs with a systemd guest's /dev, /dev/shm and masks is mounted as a whole. CRIU identifies
	// external mounts by path in every mount namespace, and a sandboxed service has a different file system at /dev. So only this
	// path is declared external, and CRIU restores the others as bind mounts of it.
	DeviceAnchor = "/run/host/vzcluster/devices"
)

// Systemd describes a guest whose init is systemd.
type Systemd struct {
	Version     int  // 0: unknown
	FullSandbox bool // services keep the features that prevent a live migration
	// NestedNamespaces: every node restores nested UTS and IPC namespaces, as far as this one can tell.
	NestedNamespaces bool
}

// Versions of systemd. docs/guests.md names them.
const (
	oldestSystemd = 232 // earlier ones need cgroup v1, and freeze without it
	newestTested  = 262
)

// Examine implements [Init].
func (s *Systemd) Examine(*guestfs.Root, []string) (Needs, error) {
	needs := Needs{Terminal: true}
	switch {
	case s.Version != 0 && s.Version < oldestSystemd:
		return needs, fmt.Errorf("its systemd %d is too old for this host: it needs cgroup v1, and containers get only cgroup v2. Upgrade the guest to "+
			"a release with systemd %d or later; to do that here, start it with --init '/bin/sleep infinity' and use exec", s.Version, oldestSystemd)
	case s.Version > newestTested:
		needs.Warning = fmt.Sprintf("its systemd %d is newer than %d, the newest that this release was tested with; "+
			"try a live migration on a clone first", s.Version, newestTested)
	}
	return needs, nil
}

// Configure implements [Init]. All that systemd needs is in /run: see [Systemd.Setup].
func (*Systemd) Configure(*guestfs.Root) error { return nil }

// Halt implements [Init].
func (*Systemd) Halt(ctx context.Context, p Process) bool {
	const halt = unix.Signal(37) // SIGRTMIN+3 as the C library counts
	// Early in its boot the signal would be dropped.
	p.await(ctx, 10*time.Millisecond, func() bool { return sys.Catches(p.Pid, halt) })
	return p.signal(halt)
}

// overrides are the service settings that CRIU cannot restore, with the version of systemd that introduced each. docs/guests.md lists them.
var overrides = []struct {
	since   int
	setting string
	nested  bool // not with [Systemd.NestedNamespaces]
}{
	{0, "ProtectHostname=no", true}, {248, "PrivateIPC=no", true},
	{0, "PrivateNetwork=no", false}, {0, "PrivateUsers=no", false}, {257, "PrivatePIDs=no", false}, // other namespaces
}

// pressures are what systemd sets PSI triggers for, which a restore loses, with the version that began to.
var pressures = []struct {
	since int
	name  string
}{{254, "Memory"}, {261, "CPU"}, {261, "IO"}}

// promptingUnits would keep the boot waiting for an answer on the console, which takes no input. Without the emergency shell the boot
// goes on after a mount of /etc/fstab has failed.
var promptingUnits = []string{"systemd-firstboot.service", "systemd-homed-firstboot.service", "systemd-cryptenroll-firstboot.service",
	"emergency.target", "emergency.service"}

// maskedUnits mount file systems that CRIU cannot restore. In a user namespace systemd skips them by itself.
var maskedUnits = []string{"dev-hugepages.mount", "sys-fs-fuse-connections.mount"}

//go:embed private-tmp.sh
var privateTmpGenerator string

// Env is what init gets in addition to its usual environment: it is to set no PSI trigger for itself, also after an upgrade.
func (s *Systemd) Env() (env []string) {
	if s.FullSandbox {
		return nil
	}
	for _, p := range pressures {
		env = append(env, strings.ToUpper(p.name)+"_PRESSURE_WATCH=/dev/null")
	}
	return env
}

func (s *Systemd) knows(since int) bool { return s.Version == 0 || s.Version >= since }

// files returns the configuration for /run/systemd, by relative path. An empty unit file masks the unit.
func (s *Systemd) files() map[string]string {
	files := map[string]string{}
	for _, unit := range promptingUnits {
		files["system/"+unit] = ""
	}
	if s.FullSandbox {
		return files
	}
	var b strings.Builder
	b.WriteString("# Written by vznode at each start: these features would prevent a live migration.\n" +
		"# To keep them: vzctl-cluster set CTID --sandbox full\n[Service]\n")
	for _, p := range pressures {
		if s.knows(p.since) {
			b.WriteString(p.name + "PressureWatch=off\n")
		}
	}
	files["user/service.d/zz-vzcluster.conf"] = b.String()
	for _, o := range overrides {
		if s.knows(o.since) && (!o.nested || !s.NestedNamespaces) {
			b.WriteString(o.setting + "\n")
		}
	}
	files["system/service.d/zz-vzcluster.conf"] = b.String()
	for _, unit := range maskedUnits {
		files["system/"+unit] = ""
	}
	if s.Version >= 257 {
		files["system-generators/vzcluster-private-tmp"] = privateTmpGenerator
	}
	return files
}

// Setup fills the empty tmpfs at the container's /run, adds the mounts, and makes all mounts shared within the container, as systemd's
// container interface asks. owner is the host id of the container's root.
func (s *Systemd) Setup(pid, owner int, binds []Bind) error {
	err := asRoot(pid, owner, func() error {
		for name, text := range s.files() {
			if err := writeFile(filepath.Join("/run/systemd", name), text); err != nil {
				return err
			}
		}
		if s.Pidfds() == WholePidfds {
			if err := writeFile(wholePidfdsMark, ""); err != nil {
				return err
			}
		}
		return errors.Join(os.MkdirAll(DeviceAnchor, 0o755), os.Chmod(filepath.Dir(DeviceAnchor), 0o700))
	})
	if err == nil {
		err = Mount(pid, binds...)
	}
	if err == nil {
		err = SetPropagation(pid, "/", unix.MS_SHARED|unix.MS_REC)
	}
	if err != nil {
		return fmt.Errorf("set up for systemd: %w", err)
	}
	return nil
}

// Tmpfiles has a systemd that is yet to start carry out lines of tmpfiles.d(5).
func Tmpfiles(pid, owner int, name, lines string) error {
	return asRoot(pid, owner, func() error { return writeFile("/run/tmpfiles.d/"+name+".conf", lines) })
}

// asRoot runs f among the container's mounts, and as its root: a tmpfs of a user namespace takes no file from the host's.
func asRoot(pid, owner int, f func() error) error {
	return inMountNamespace(pid, func() error {
		if err := errors.Join(unix.Setfsgid(owner), unix.Setfsuid(owner)); err != nil { // for this thread only
			return err
		}
		unix.Umask(0o022)
		return f()
	})
}

func writeFile(path, text string) error {
	mode := os.FileMode(0o644)
	if strings.HasPrefix(text, "#!") {
		mode = 0o755
	}
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), mode))
}
