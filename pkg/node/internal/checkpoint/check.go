package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/imagecheck"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/files"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/devdir"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
)

// How long a transient condition may last before it is reported: to somebody who asks, and before a dump.
const (
	CheckPatience = time.Second
	DumpPatience  = 5 * time.Second
)

// Blockers tells why a running container cannot be dumped. newInodes: its files get other inode numbers, whatever its volumes are.
func (e *Engine) Blockers(ctx context.Context, c cluster.Container, patience time.Duration, newInodes bool) (cluster.Blockers, error) {
	defer e.boxes.Unpaused(ctx, c.CTID)()
	b, g, err := e.runningGuest(c, newInodes)
	if err != nil {
		return nil, err
	}
	found, err := look(ctx, e, b, func(ctx context.Context) (cluster.Blockers, error) {
		defer g.Close()
		identify(ctx, g, b, anyTarget)
		return carry.Check(ctx, g, e.units(b), patience)
	})
	if bound, ok := errors.AsType[cluster.Blockers](err); ok {
		return slices.Clone(bound), nil
	}
	for i := range found { // such a file that is open for all of patience is likely to stay so
		found[i].Transient = found[i].Transient && found[i].Code != cluster.BlockerInode
	}
	_, noCRIU := criu.Probe(ctx, e.cfg.CRIU)
	_, noFreezer := cgroup.FreezerOf(b.Cgroups)
	if why := cmp.Or(noCRIU, noFreezer, e.net.CheckInForce(c)); why != nil {
		found = append(found, cluster.Blocker{Code: "host", Reason: why.Error(), Remedy: "correct that, or " + carry.RestartRemedy})
	}
	return found, err
}

func (e *Engine) runningGuest(c cluster.Container, newInodes bool) (*sandbox.Box, *carry.Guest, error) {
	if _, st, _, err := e.boxes.Running(c.CTID); err != nil || st != libcontainer.Running {
		return nil, nil, cmp.Or(err, sandbox.ErrNotRunning)
	}
	b, err := e.boxes.RunningBox(c)
	if err != nil {
		return nil, nil, err
	}
	return b, e.guest(b, stableUnless(newInodes)), nil
}

// AwaitComplete waits until a container that was restored lazily has all its memory.
func (e *Engine) AwaitComplete(ctx context.Context, ctid string) error {
	return lazypages.Await(ctx, e.boxes.MemoryRecord(ctid))
}

// UnlinkedBytes is the size of a running container's open files without a name.
func (e *Engine) UnlinkedBytes(ctx context.Context, c cluster.Container) (uint64, error) {
	b, g, err := e.runningGuest(c, false)
	if err != nil {
		return 0, err
	}
	return look(ctx, e, b, func(ctx context.Context) (uint64, error) {
		defer g.Close()
		defer g.Until(ctx)()
		size, err := files.UnlinkedBytes(g)
		return size, cmp.Or(g.Err(), err)
	})
}

// MemoryUsed is how many bytes of memory a container has here that are on no disk.
func (e *Engine) MemoryUsed(c cluster.Container) (uint64, error) {
	m, err := e.boxes.Cgroups().Manager(c)
	if err != nil {
		return 0, err
	}
	return cgroup.MemoryUsed(m)
}

// CheckFrozen looks again for what CRIU dumps and cannot restore: it may have appeared since [Engine.Blockers].
func (e *Engine) CheckFrozen(ctx context.Context, c cluster.Container) error {
	b, err := e.boxes.RunningBox(c)
	if err != nil {
		return err
	}
	return wait.DoOrLeave(ctx, func() error {
		g := e.guest(b, stableUnless(false))
		g.Still = true
		defer g.Close()
		defer g.Until(ctx)()
		return errors.Join(carry.Refuse(devdir.Blockers(b.DeviceDir(), b.PortableNodes())), carry.Refuse(new(files.Unlinked).Detect(g)),
			carry.Refuse(new(files.Tmpfs).Detect(g)), g.Err())
	})
}

// TryImages takes the steps of a restore that come before CRIU's, in a scratch directory. CRIU's own cannot be tried beside the original
// processes, which hold the locks and sockets of the same files.
func (e *Engine) TryImages(c cluster.Container, images, scratch string) error {
	b, err := e.boxes.Box(c, sandbox.Resume)
	if err == nil {
		err = errors.Join(checkImages(b, images), os.MkdirAll(scratch, 0o700), devdir.Fill(scratch, c.IDBase))
	}
	if err == nil {
		_, err = unpackDevices(filepath.Join(images, devicesImage), scratch, b.PortableNodes(), nil, nil)
	}
	return err
}

// SavedCheckReads tells whether [Engine.SavedCheck] needs the image of this name.
func SavedCheckReads(name string) bool { return name == carry.Image || files.IsBoundImage(name) }

// SavedCheck returns a function that tells why the processes of a snapshot can no longer be restored. The container may run.
// The function does not need the images any more.
func (e *Engine) SavedCheck(c cluster.Container, images string) (func() error, error) {
	bound := new(files.Bound)
	units := slices.DeleteFunc(e.units(nil), func(u carry.Unit) bool { return u.Name() == bound.Name() })
	guest := func() *carry.Guest { return &carry.Guest{Container: c, Features: criu.Features(e.cfg.CRIU)} }
	g := guest()
	defer g.Close()
	image, err := os.ReadFile(filepath.Join(images, carry.Image))
	if err == nil {
		err = carry.Decode(g, append(units, bound), image)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	if len(bound.Dirs) > 0 && !bound.Snapshot { // nor would CRIU compare their sizes
		return nil, errors.New("its processes hold files in bind mounts, and the snapshot does not tell whether those have changed")
	}
	compare := bound.Compare
	if !bound.Snapshot && len(c.Spec.Binds) > 0 { // it was saved without the unit
		imaged, err := files.ReadBoundImages(images, c.Spec.Binds)
		if err != nil {
			return nil, err
		}
		compare = imaged.Compare
	}
	return func() error {
		g := guest()
		defer g.Close()
		return compare(g)
	}, nil
}

func checkImages(b *sandbox.Box, dir string) error {
	return imagecheck.Check(os.DirFS(dir), b.Allowed(), devicesImage, tmpfsImage, carry.Image, leftFile)
}
