package checkpoint

import (
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/ahead"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/audit"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/cgtree"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/counts"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/descriptors"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/files"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/firewall"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/ipc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/kernelvars"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/lastpid"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/mappings"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/mounts"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/netstate"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/sockets"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/tasks"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/tcp"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cglimit"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/rlimit"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/twins"
	"github.com/vzcluster/vzcluster/pkg/node/internal/vdso"
)

// units returns new units for one dump, restore or check, in the order in which they run.
func (e *Engine) units(b *sandbox.Box) []carry.Unit {
	mappedLocks := new(files.MappedLocks)
	return withoutTurnedOff([]carry.Unit{
		counts.Unit{Tasks: func() int { return pidsOf(b) }},
		resourceUnit{b},
		sharedUnit{b},
		cgtree.NewUnit(func(cluster.Container) (string, bool) { return b.CgroupTree() }),
		mappings.NewUnit(func(cluster.Container) (uint64, error) { return cgroup.MemoryUsed(b.Cgroups) }),
		mounts.NewUnit(func(string) (paths []string) {
			for _, m := range b.External() {
				paths = append(paths, m.Destination)
			}
			return paths
		}),
		e.boxes.ProcFilesUnit(),
		&dumpable{e.boxes.Sessions},
		&tasks.Kinds{},
		tasks.NewSettings(func() string { return cglimit.EffectiveCPUs(b.Cgroups.GetPaths()) }),
		tasks.NewExitWrites(func() []string { return b.SharedMountPoints() }),
		&mappings.Kinds{},
		&netstate.Tunnels{}, // before the units that configure devices
		&netstate.Devices{},
		&netstate.Sysctls{},
		&netstate.Routing{},
		&sockets.NonLocal{},
		&sockets.Names{},
		&sockets.Binds{},
		&sockets.Peers{},
		&sockets.Options{}, // after Peers, which replaces sockets, and before connections inherit from their listeners
		&sockets.States{},
		&sockets.DeadPeers{},
		&ipc.Modes{},
		&descriptors.Kinds{},
		&descriptors.Owners{},
		&descriptors.MemfdTimes{},
		&descriptors.Epoll{},
		&sockets.Queues{},
		&sockets.Errors{},
		&sockets.FlightLocks{},
		&sockets.LogGroups{},
		&tcp.Failed{},
		&tcp.Unowned{},
		&firewall.Unit{},
		&firewall.Lists{},
		&flowsUnit{filters: e.net.Filters},
		&tcp.Lock{},
		&ipc.MessageQueues{},
		&ipc.SemUndo{},
		&ipc.SystemV{},
		&ipc.Nested{},
		&kernelvars.Unit{},
		&lastpid.Unit{},
		&files.Inodes{},
		&files.Listings{},
		&files.ServiceDirs{},
		mappedLocks,
		&files.Locks{},
		&files.Unlinked{},
		files.NewBound(mappedLocks), // after Unlinked, which renames files in the images
		files.NFSAccess{},
		&files.UnnamedAttributes{},
		&files.Tmpfs{},
		&files.Times{},
		&files.LinkWatches{},
		&files.Inotify{},
	})
}

// judgesProcesses tells whether a unit finds blockers that come and go with a process or a descriptor.
func judgesProcesses(u carry.Unit) bool {
	switch u.(type) {
	case *dumpable, *tasks.Kinds, *descriptors.Kinds, *descriptors.Epoll, *sockets.Options, *sockets.States, *ipc.Modes, *ipc.MessageQueues, *ipc.Nested,
		*files.Locks, *files.Unlinked, *files.Inotify:
		return true
	}
	return false
}

// isLate tells whether twins get a unit's state only at the end. That is for what traffic and time change, and needs no call as root in a process.
func isLate(u carry.Unit) bool {
	switch u.(type) {
	case *audit.Unit, *mounts.Unit, *tasks.Settings, *sockets.Options, *descriptors.Owners, *descriptors.MemfdTimes, *descriptors.Epoll, *sockets.Queues,
		*sockets.Errors, *tcp.Failed, *tcp.Unowned, *firewall.Unit, *firewall.Lists, *flowsUnit, *tcp.Lock, *ipc.SystemV, *lastpid.Unit, *files.Listings,
		*files.Locks, *files.ServiceDirs, *files.Unlinked, *files.UnnamedAttributes, *files.Tmpfs, *files.Times, *files.LinkWatches, *files.Inotify,
		*files.Bound:
		return true
	}
	return false
}

// restrictsLast tells whether a unit sets, at the stage Restored, what would be in the way of new sockets or processes. An update of twins makes those.
func restrictsLast(u carry.Unit) bool {
	switch u.(type) {
	case *netstate.Sysctls, *netstate.Routing, *sockets.NonLocal, *kernelvars.Unit:
		return true
	}
	return false
}

// resourceUnit reports the blockers of a container's resources.
type resourceUnit struct{ box *sandbox.Box }

func (resourceUnit) Name() string { return "sandbox" }

func (u resourceUnit) Detect(g *carry.Guest) ([]cluster.Blocker, error) { return u.box.Blockers(g) }

// sharedUnit reports what keeps two hosts from using the same files.
type sharedUnit struct{ box *sandbox.Box }

func (sharedUnit) Name() string { return "shared-files" }

func (u sharedUnit) Detect(g *carry.Guest) ([]cluster.Blocker, error) {
	found := u.box.SharedBlockers(g)
	for i, b := range found {
		found[i] = g.Stable(b)
	}
	return found, nil
}

// sharedWaiter takes the place of sharedUnit once a migration has passed its check: a program may lock a file at any moment, and briefly.
type sharedWaiter struct{ box *sandbox.Box }

func (sharedWaiter) Name() string { return sharedUnit{}.Name() }

func (u sharedWaiter) Busy(g *carry.Guest) ([]cluster.Blocker, error) {
	return u.box.SharedBlockers(g), nil
}

// dumpUnits are the units for a dump. saved: it is restored only when the container has ended. inPlace: see [Dumper].
func (e *Engine) dumpUnits(b *sandbox.Box, saved, inPlace bool) []carry.Unit {
	all := slices.DeleteFunc(e.units(b), func(u carry.Unit) bool {
		_, shared := u.(sharedUnit)
		_, flows := u.(*flowsUnit)       // saved ones would outlive the rules that have let them begin
		binds, bound := u.(*files.Bound) // an earlier agent would not restore what is saved with it
		if bound {
			binds.Saved, binds.Snapshot = saved, saved && !inPlace
		}
		return shared || flows && (saved || len(b.Spec.Net.SecurityGroups) == 0) ||
			bound && (len(b.Spec.Binds) == 0 || saved && e.boxes.AgentsFormat() < cluster.Format6)
	})
	if saved {
		return all
	}
	return append(all, sharedWaiter{b})
}

// guest is a container as the units see it. stable tells whether a volume's files are to keep their inode numbers.
func (e *Engine) guest(b *sandbox.Box, stable func(storage.Volume) bool) *carry.Guest {
	g := &carry.Guest{Container: b.Container, Init: b.Init, Pids: func() ([]int, error) { return cgroup.Pids(b.Cgroups) }, StableBelow: map[string]bool{}}
	g.Features = criu.Features(e.cfg.CRIU)
	g.StableInodes = stable(b.Volumes[0])
	for _, v := range b.Volumes[1:] {
		if v.MountPoint != "" {
			g.StableBelow[v.MountPoint] = stable(v)
		}
	}
	for _, bind := range b.Spec.Binds {
		g.StableBelow[bind.MountPoint] = true
	}
	g.Isolate = func() error {
		n, _ := e.net.Of(b.Container)
		return n.Close()
	}
	return g
}

// Carries names the kinds of state that this engine restores, and the highest resource limits that it can give.
func (e *Engine) Carries() []string {
	kinds := append(carry.Names(e.units(nil)), extendedDevices, twins.Word)
	if !slices.Contains(turnedOff(), ahead.Word) {
		kinds = append(kinds, ahead.Word)
	}
	kinds = append(kinds, kernelvars.Carries()...)
	kinds = append(kinds, rlimit.Here().Words()...)
	kinds = append(kinds, sockets.KernelLacks()...)
	kinds = append(kinds, mappings.PossibleCPUs())
	if !slices.Contains(turnedOff(), sameVDSO) {
		kinds = append(kinds, vdso.Word())
	}
	for _, f := range criu.Features(e.cfg.CRIU) {
		if kinds = append(kinds, carry.CRIUFeature(f)); f == criu.FeatureHold {
			kinds = append(kinds, audit.Name)
		}
	}
	return kinds
}

// stableUnless is for guest: volumes keep their inode numbers if they are images or stay where they are, unless all get new ones.
func stableUnless(newInodes bool) func(storage.Volume) bool {
	return func(v storage.Volume) bool { return !newInodes && (v.Shared() || v.KeepsInodes()) }
}
