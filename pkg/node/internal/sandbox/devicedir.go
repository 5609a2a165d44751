package sandbox

import (
	"context"
	"os"
	"path/filepath"

	devices "github.com/opencontainers/cgroups/devices/config"
	"github.com/opencontainers/runc/libcontainer/configs"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/devdir"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// deviceDir is /dev with its standard nodes, /dev/pts and /dev/shm.
type deviceDir struct{ base }

func (deviceDir) setUp(_ context.Context, b *Box) error {
	if err := devdir.Make(b.DeviceDir(), b.IDBase); err != nil || b.restored() {
		return err
	}
	return markIncomplete.set(b.DeviceDir())
}

// configure denies all devices but the standard ones and pseudo terminals.
func (deviceDir) configure(_ *Box, cfg *configs.Config) {
	cfg.Cgroups.Resources.Devices = []*devices.Rule{{Type: devices.WildcardDevice, Major: devices.Wildcard, Minor: devices.Wildcard, Permissions: "rwm"}}
	for _, n := range devdir.Standard {
		allow(cfg, devices.CharDevice, int64(n.Major), int64(n.Minor))
	}
	allow(cfg, devices.CharDevice, 5, 2)                  // ptmx
	allow(cfg, devices.CharDevice, 136, devices.Wildcard) // pts
}

func allow(cfg *configs.Config, kind devices.Type, major, minor int64) {
	cfg.Cgroups.Resources.Devices = append(cfg.Cgroups.Resources.Devices, &devices.Rule{Type: kind, Major: major, Minor: minor, Permissions: "rwm", Allow: true})
}

func (deviceDir) mounts(b *Box) []mount {
	return []mount{
		// The type is not "bind", since libcontainer reopens init's stdio on the container's own /dev/null only then. CRIU cannot dump an
		// init that holds the host's.
		{Key: b.deviceKey("vz-dev"), Type: "none", Source: b.DeviceDir() + "/dev", Destination: "/dev", Flags: unix.MS_BIND | unix.MS_NOSUID | unix.MS_NOEXEC},
		{Type: "devpts", Destination: "/dev/pts", Flags: unix.MS_NOSUID | unix.MS_NOEXEC, Data: "newinstance,ptmxmode=0666,mode=0620,gid=5"},
		{Key: b.deviceKey("vz-shm"), Type: "none", Source: b.DeviceDir() + "/shm", Destination: "/dev/shm", Flags: unix.MS_BIND | unix.MS_NOSUID | unix.MS_NODEV},
	}
}

// deviceKey is the key of a mount from the device directory. Under systemd it has none: see [guest.DeviceAnchor].
func (b *Box) deviceKey(key string) string {
	if b.systemd {
		return ""
	}
	return key
}

func (deviceDir) attach(_ context.Context, b *Box) error { return devdir.Fit(b.DeviceDir(), b.Spec) }

func (r deviceDir) update(ctx context.Context, b *Box, _ cluster.Container) error {
	return r.attach(ctx, b)
}

func (deviceDir) blockers(b *Box, _ *carry.Guest) ([]cluster.Blocker, error) {
	return devdir.Blockers(b.DeviceDir(), b.PortableNodes())
}

func (r deviceDir) tearDown(ctid string) error { return devdir.Remove(r.DeviceDir(ctid)) }

// A marker is an empty file in a container's device directory. It lasts as long as the container runs on this node.
type marker string

const (
	markSystemd     marker = "systemd"      // it was started for systemd
	markFullSandbox marker = "full-sandbox" // it was started with Spec.FullSandbox
	markIncomplete  marker = "incomplete"   // its set-up is under way, or the agent died in it
)

func (m marker) path(dev string) string { return filepath.Join(dev, string(m)) }

func (m marker) set(dev string) error { return os.WriteFile(m.path(dev), nil, 0o600) }

func (m marker) isSet(dev string) bool { return sys.Exists(m.path(dev)) }
