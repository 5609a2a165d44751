// Package sandbox assembles and takes apart what a container has while it runs. One ordered list of resources serves a start, a restore,
// a change of parameters, the clean-up, and the checks of a dump and of its images.
//
// A container is a system container: its own init as pid 1 in new user, mount, pid, uts, ipc, net and cgroup namespaces. It has few mounts,
// since each one costs the freeze of a migration 1 to 4 ms and a tmpfs costs a fork of tar on top. Everything is derived from the
// [cluster.Container], so that a target derives the same for a restored container.
//
// init is a child of its monitor, which outlives the agent and records how init ends.
package sandbox

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/runc/libcontainer"
	"github.com/opencontainers/runc/libcontainer/configs"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/application"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// A resource is one thing that a running container has on its host. Embed [base], and implement what the resource needs.
type resource interface {
	// check refuses parameters that this host cannot provide, and changes nothing. root is the directory with the container's files.
	check(ctx context.Context, b *Box, root string) error
	// setUp does what comes before the container's first process.
	setUp(ctx context.Context, b *Box) error
	// configure adds to libcontainer's configuration.
	configure(b *Box, cfg *configs.Config)
	// mounts names the resource's mounts in the container.
	mounts(b *Box) []mount
	// attach does what needs the first process, which does not run yet: it waits to be executed, or is restored and held.
	attach(ctx context.Context, b *Box) error
	// update brings a running container from the parameters in old to b's.
	update(ctx context.Context, b *Box, old cluster.Container) error
	// blockers tells why a running container cannot be dumped.
	blockers(b *Box, g *carry.Guest) ([]cluster.Blocker, error)
	// tearDown removes whatever is there of the resource, whichever agent has made it and however far it came.
	tearDown(ctid string) error
}

// newResources lists the resources in the order in which they are set up. They are torn down in reverse.
func newResources(h *Host) []resource {
	b := base{h}
	return []resource{
		interfaces{b},
		fence{b},
		root{b},
		kernelFS{b},
		deviceDir{b},
		extraDevices{b},
		entrance{b},
		directories{b},
		procFiles{b},
		initSystem{b},  // after all that mount: it makes their mounts shared
		nesting{b},     // after initSystem, whose /run it writes to
		guestConfig{b}, // likewise
		app{b},         // after directories: it may start in one
		terminal{b},
		limits{b}, // last, so that the processes end first
	}
}

// base is a resource that does nothing.
type base struct{ *Host }

func (base) check(context.Context, *Box, string) error              { return nil }
func (base) setUp(context.Context, *Box) error                      { return nil }
func (base) configure(*Box, *configs.Config)                        {}
func (base) mounts(*Box) []mount                                    { return nil }
func (base) attach(context.Context, *Box) error                     { return nil }
func (base) update(context.Context, *Box, cluster.Container) error  { return nil }
func (base) blockers(*Box, *carry.Guest) ([]cluster.Blocker, error) { return nil, nil }
func (base) tearDown(string) error                                  { return nil }

// A mount is in a container.
type mount struct {
	Key         string // names it in CRIU's images, which then have nothing of its content; empty: CRIU dumps it
	Destination string
	Source      string // on this host

	// With a type, libcontainer mounts it at a start. Without one, its resource does.
	Type  string
	Flags int
	Data  string
}

// ExternalMount is a mount of the container that the host prepared: CRIU neither dumps nor makes it, it binds Source at Destination.
type ExternalMount struct {
	Key         string // the same on both hosts
	Destination string // in the container
	Source      string // on this host
}

// Mode is how a container's processes come about.
type Mode int

// The modes.
const (
	Running Mode = iota // they are there
	Boot
	Trial  // as Boot, but init is never executed
	Resume // from images, on the host that has the container
	Arrive // from images, on a host that is to have it
)

// Box is one container as the resources see it.
type Box struct {
	cluster.Container
	Mode    Mode
	Volumes []storage.Volume // the root first
	Cgroups cgroups.Manager
	Init    int      // its pid on this host; 0: there is none yet
	Master  *os.File // of the terminal that CRIU has restored, if any

	host    *Host
	standIn string               // the root of a trial without the container's files
	systemd bool                 // its init is systemd
	boots   *guest.Systemd       // the same, while it is started
	kind    guest.Init           // its init, while it is started
	needs   guest.Needs          // what that asks for
	app     *application.Process // of an application container, while it is started
	mounted map[string]bool      // the mount points that Init had before attach or update
}

// Box describes a container with the volumes of its live copy. It changes nothing.
func (h *Host) Box(c cluster.Container, mode Mode) (*Box, error) {
	m, err := h.cgroups.Manager(c)
	b := &Box{Container: c, Mode: mode, Volumes: h.copies.Volumes(c), Cgroups: m, host: h}
	b.systemd = mode == Running && markSystemd.isSet(b.DeviceDir())
	return b, err
}

// RunningBox is [Host.Box] for a container whose init lives, frozen or not.
func (h *Host) RunningBox(c cluster.Container) (*Box, error) {
	_, st, pid, err := h.Running(c.CTID)
	if err != nil || st == libcontainer.Stopped {
		return nil, cmp.Or(err, ErrNotRunning)
	}
	b, err := h.Box(c, Running)
	b.Init = pid
	return b, err
}

func (b *Box) restored() bool { return b.Mode == Resume || b.Mode == Arrive }

// DeviceDir is the host's side of the container's /dev: see package devdir.
func (b *Box) DeviceDir() string { return b.host.DeviceDir(b.CTID) }

// Check refuses parameters that this host cannot provide for a container whose files are in the directory root.
func (h *Host) Check(ctx context.Context, c cluster.Container, root string) error {
	b, err := h.Box(c, Running)
	if err != nil {
		return err
	}
	return b.each(func(r resource) error { return r.check(ctx, b, root) })
}

// SetUp makes all that comes before the first process. After an error, call [Host.Clean].
func (b *Box) SetUp(ctx context.Context) error {
	return b.each(func(r resource) error { return r.setUp(ctx, b) })
}

// Attach completes a container whose Init does not run yet.
func (b *Box) Attach(ctx context.Context) error {
	if err := b.readMounts(); err != nil {
		return err
	}
	b.systemd = b.systemd || b.mounted[guest.DeviceAnchor]
	return b.each(func(r resource) error { return r.attach(ctx, b) })
}

// Update brings a running container from the parameters in old to b's. One resource's failure does not keep the others back.
func (b *Box) Update(ctx context.Context, old cluster.Container) error {
	err := b.readMounts()
	if err != nil {
		return err
	}
	for _, r := range b.host.resources {
		err = errors.Join(err, r.update(ctx, b, old))
	}
	return err
}

// CatchUp gives a container that was resumed from saved memory the names and routes that it has got since; saved is its spec of that time.
// All else is of this host's making, and so is c's already.
func (h *Host) CatchUp(ctx context.Context, c cluster.Container, saved cluster.Spec) error {
	b, err := h.RunningBox(c)
	if err != nil {
		return err
	}
	old, n := c, saved.Net
	was := &old.Spec.Net
	old.Spec.Hostname, was.Nameserver, was.Search, was.Gateway, was.Routes = saved.Hostname, n.Nameserver, n.Search, n.Gateway, n.Routes
	if err := h.net.Plan(old); err != nil { // that is what is in force
		return err
	}
	return b.Update(ctx, old)
}

// Blockers tells why the resources of a running container cannot be dumped.
func (b *Box) Blockers(g *carry.Guest) (found []cluster.Blocker, err error) {
	err = b.each(func(r resource) error {
		more, err := r.blockers(b, g)
		found = append(found, more...)
		return err
	})
	return found, err
}

func (b *Box) each(f func(resource) error) error {
	for _, r := range b.host.resources {
		if err := f(r); err != nil {
			return err
		}
	}
	return nil
}

func (b *Box) readMounts() error {
	all, err := sys.Mounts(b.Init)
	b.mounted = map[string]bool{}
	for _, m := range all {
		b.mounted[m.Mountpoint] = true
	}
	return err
}

func (b *Box) mounts() (all []mount) {
	for _, r := range b.host.resources {
		all = append(all, r.mounts(b)...)
	}
	return all
}

// External lists the mounts that a dump of the container declares external.
func (b *Box) External() (all []ExternalMount) {
	for _, m := range b.mounts() {
		if m.Key != "" {
			all = append(all, ExternalMount{m.Key, m.Destination, m.Source})
		}
	}
	return all
}

// Restorable lists the external mounts that images of the container may name, whatever its init is.
func (b Box) Restorable() []ExternalMount {
	b.Init, b.systemd = 0, false
	all := b.External()
	b.systemd = true
	for _, e := range b.External() {
		if !slices.Contains(all, e) {
			all = append(all, e)
		}
	}
	return all
}

// Clean removes everything that a container has while it runs. Idempotent.
func (h *Host) Clean(ctid string) (err error) {
	for _, r := range slices.Backward(h.resources) {
		err = errors.Join(err, r.tearDown(ctid))
	}
	return errors.Join(err, os.RemoveAll(filepath.Join(h.StateRoot(), ctid)))
}
