package container

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"github.com/opencontainers/cgroups"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/cgtree"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/mappings"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/mounts"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
	"github.com/vzcluster/vzcluster/pkg/node/internal/lxcfs"
)

// guestUnits migrate what setUpGuest has made, and the guest has built on it.
func guestUnits(r *Runtime) []carry.Unit {
	return []carry.Unit{
		sandboxUnit(r.deviceDir),
		cgtree.NewUnit(func(c cluster.Container) (string, bool) {
			m, _, err := r.newCgroups(c)
			if err != nil {
				return "", false
			}
			return m.Path(""), m.Path("") != "" && markSystemd.isSet(r.deviceDir(c.CTID))
		}),
		mappings.NewUnit(func(c cluster.Container) (uint64, error) { return r.MemoryUsed(migrate.Attempt{Container: c}) }),
		mounts.NewUnit(func(ctid string) (paths []string) {
			for _, e := range r.externalMounts(ctid) {
				paths = append(paths, e.Destination)
			}
			return paths
		}),
		lxcfs.NewUnit(r.lxcfs),
	}
}

// sandboxUnit refuses a container that was started with full sandboxing: some of that cannot even be detected. It maps a CTID to the
// container's device directory.
type sandboxUnit func(ctid string) string

func (sandboxUnit) Name() string { return "sandbox" }

func (dev sandboxUnit) Detect(g *carry.Guest) ([]cluster.Blocker, error) {
	if !markFullSandbox.isSet(dev(g.Container.CTID)) {
		return nil, nil
	}
	return []cluster.Blocker{{Code: "sandbox", Reason: "it was started with --sandbox full", Remedy: carry.RestartRemedy}}, nil
}

// restoreGuest gives a restored and held container its console, and hides what this host has in /proc and /sys and its last one lacked.
// master is the terminal that CRIU has restored, if any.
func (r *Runtime) restoreGuest(ctx context.Context, c cluster.Container, pid int, master *os.File) error {
	defer master.Close()
	have, err := mountinfo.GetMountsFromReader(openOrEmpty(fmt.Sprintf("/proc/%d/mountinfo", pid)), nil)
	if err != nil {
		return err
	}
	mounted := func(path string) bool {
		return slices.ContainsFunc(have, func(m *mountinfo.Info) bool { return m.Mountpoint == path })
	}
	dev := r.deviceDir(c.CTID)
	exposed := slices.DeleteFunc(maskedPaths(), func(p string) bool {
		top, _, _ := strings.Cut(p[1:], "/")
		return mounted(p) || !mounted("/"+top)
	})
	if err := guest.Mount(pid, maskBinds(dev, exposed)...); err != nil || !mounted(guest.DeviceAnchor) {
		return err
	}
	if err := markSystemd.set(dev); err != nil {
		return err
	}
	return r.attachTerminal(ctx, c, pid, master)
}

// chargedCgroup is the memory cgroup that a helper joins to allocate for a container. pid is its restored init, or 0: once a guest's
// v2 tree exists, its root takes no process.
func chargedCgroup(m cgroups.Manager, pid int) string {
	if pid != 0 && cgroups.IsCgroup2UnifiedMode() {
		if paths, err := cgroups.ParseCgroupFile(fmt.Sprintf("/proc/%d/cgroup", pid)); err == nil {
			return filepath.Join(cgroupMount, paths[""])
		}
	}
	return memoryCgroup(m)
}
