package sandbox

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	devices "github.com/opencontainers/cgroups/devices/config"
	"github.com/opencontainers/runc/libcontainer/configs"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/netstate"
	"github.com/vzcluster/vzcluster/pkg/node/internal/devdir"
)

// extraDevices are the nodes of --device.
type extraDevices struct{ base }

// virtualDevices have no state of the host's while nobody has them open, so every host can provide them.
var virtualDevices = map[string]devdir.Node{
	cluster.DeviceTun:  {Name: "net/tun", Major: 10, Minor: 200},
	cluster.DeviceFuse: {Name: "fuse", Major: 10, Minor: 229},
}

// PortableNodes are the devices beyond the standard ones that the container may use on every host.
func (b *Box) PortableNodes() (all []devdir.Node) {
	for _, name := range b.Spec.Devices {
		if n, ok := virtualDevices[name]; ok {
			all = append(all, n)
		}
	}
	return all
}

// hostNode finds one of a spec's devices on this host.
func hostNode(device string) (devdir.Node, error) {
	n, virtual := virtualDevices[device]
	if !virtual {
		n.Name = strings.TrimPrefix(device, "/dev/")
	}
	var st unix.Stat_t
	if err := unix.Stat("/dev/"+n.Name, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFCHR && st.Mode&unix.S_IFMT != unix.S_IFBLK {
		return n, fmt.Errorf("device %s: this node has no device /dev/%s; load its kernel module, or correct the path", device, n.Name)
	}
	n.Major, n.Minor, n.Block = unix.Major(st.Rdev), unix.Minor(st.Rdev), st.Mode&unix.S_IFMT == unix.S_IFBLK
	return n, nil
}

func (extraDevices) check(_ context.Context, b *Box, _ string) error { return checkDevices(b.Spec) }

func checkDevices(spec cluster.Spec) (err error) {
	for _, device := range spec.Devices {
		_, missing := hostNode(device)
		err = cmp.Or(err, missing)
	}
	return err
}

// setUp leaves the nodes of a restored container to its images, which have them as it has left them.
func (r extraDevices) setUp(ctx context.Context, b *Box) error {
	if b.restored() {
		return r.check(ctx, b, "")
	}
	return r.update(ctx, b, cluster.Container{})
}

func (extraDevices) configure(b *Box, cfg *configs.Config) {
	for _, device := range b.Spec.Devices {
		if n, err := hostNode(device); err == nil && n.Block {
			allow(cfg, devices.BlockDevice, int64(n.Major), int64(n.Minor))
		} else if err == nil {
			allow(cfg, devices.CharDevice, int64(n.Major), int64(n.Minor))
		}
	}
}

func (extraDevices) update(_ context.Context, b *Box, old cluster.Container) error {
	if b.AttachmentsBefore != nil && b.Mode == Running {
		old.Spec.Devices = b.AttachmentsBefore.Devices
	}
	for _, device := range slices.Concat(b.Spec.Devices, old.Spec.Devices) {
		n, err := hostNode(device)
		switch has, had := slices.Contains(b.Spec.Devices, device), slices.Contains(old.Spec.Devices, device); {
		case has == had:
			continue
		case had:
			err = devdir.RemoveNode(b.DeviceDir(), n)
		case err == nil && cluster.IsHostDevice(device):
			err = devdir.AddNode(b.DeviceDir(), n, 0o660, b.IDBase)
		case err == nil:
			err = devdir.AddNode(b.DeviceDir(), n, 0o666, b.IDBase)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// blockers finds the processes that have one of the devices open: its state is in this host's kernel. For tun see [netstate.Tunnels].
func (extraDevices) blockers(b *Box, g *carry.Guest) (found []cluster.Blocker, err error) {
	nodes := b.PortableNodes()
	if len(nodes) == 0 {
		return nil, nil
	}
	err = g.EachFile("/dev/", func(f carry.File) error {
		st, err := f.Stat()
		device := unix.Mkdev(st.Rdev_major, st.Rdev_minor)
		if st.Mode&unix.S_IFMT == unix.S_IFCHR && slices.ContainsFunc(nodes, func(n devdir.Node) bool { return unix.Mkdev(n.Major, n.Minor) == device }) {
			switch tun := f.Link == netstate.TunPath && device == unix.Mkdev(10, 200); {
			case !tun:
				found = append(found, f.Process.Blocker("device", "has "+f.Link+" open", "stop it, or "+carry.RestartRemedy))
			case !g.CRIUHas(netstate.TunFeature):
				found = append(found, f.Process.Blocker("device", "has "+f.Link+" open", carry.NeedsCRIU))
			}
		}
		return err
	})
	return found, err
}
