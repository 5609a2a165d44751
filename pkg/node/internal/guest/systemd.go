package guest

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	securejoin "github.com/cyphar/filepath-securejoin"
	"golang.org/x/sys/unix"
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

// FindSystemd returns nil unless the program init in the directory root is systemd.
func FindSystemd(root, init string) *Systemd {
	path, err := securejoin.SecureJoin(root, init)
	if err != nil || filepath.Base(path) != "systemd" {
		return nil
	}
	return &Systemd{Version: systemdVersion(root)}
}

// RemembersPidfds tells whether systemd identifies processes by the inode numbers of their pidfds, which a restore cannot keep. After
// a migration it would ignore its services' notifications, and its watchdog would kill them.
func (s *Systemd) RemembersPidfds() bool { return s.Version >= 257 }

// overrides are the service settings that CRIU cannot restore, with the version of systemd that introduced each. docs/guests.md lists them.
var overrides = []struct {
	since   int
	setting string
	nested  bool // not with [Systemd.NestedNamespaces]
}{
	{0, "ProtectHostname=no", true}, {248, "PrivateIPC=no", true},
	{0, "PrivateNetwork=no", false}, {0, "PrivateUsers=no", false}, {257, "PrivatePIDs=no", false}, // other namespaces
	{254, "MemoryPressureWatch=off", false}, // a PSI trigger
}

// maskedUnits mount file systems that CRIU cannot restore. In a user namespace systemd skips them by itself.
var maskedUnits = []string{"dev-hugepages.mount", "sys-fs-fuse-connections.mount"}

//go:embed private-tmp.sh
var privateTmpGenerator string

// noPressureWatch stops a service manager from setting a PSI trigger for itself.
const noPressureWatch = "MEMORY_PRESSURE_WATCH=/dev/null"

// Env is what init gets in addition to its usual environment.
func (s *Systemd) Env() []string {
	if s.FullSandbox {
		return nil
	}
	return []string{noPressureWatch}
}

// files returns the configuration for /run/systemd, by relative path. An empty unit file masks the unit.
func (s *Systemd) files() map[string]string {
	if s.FullSandbox {
		return nil
	}
	var b strings.Builder
	b.WriteString("# Written by vznode at each start: these features would prevent a live migration.\n" +
		"# To keep them: vzctl-cluster set CTID --sandbox full\n[Service]\n")
	for _, o := range overrides {
		if (s.Version == 0 || s.Version >= o.since) && (!o.nested || !s.NestedNamespaces) {
			b.WriteString(o.setting + "\n")
		}
	}
	files := map[string]string{"system/service.d/zz-vzcluster.conf": b.String()}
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
