package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/child"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/capture"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestid"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestnames"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/tartree"
	"github.com/vzcluster/vzcluster/pkg/node/unpack"
)

// importArchive creates the container from an archive, or from its original on this node, in the place of a template.
func (t *taskRun) importArchive(ctx context.Context) error {
	c := t.c
	return t.copies.Create(ctx, c, func(volumes []storage.Volume, omitted *unpack.Omissions) error {
		err := t.readImport(ctx, func(from capture.Source) error {
			return t.fillVolumes(ctx, from, func(i int) (string, tartree.Options, error) {
				v := volumes[i]
				o := tartree.Options{MaxBytes: v.Bytes + v.Bytes/10, MaxEntries: fstree.MaxEntries, Omitted: omitted} // the limits of a migration
				if v.IsRoot() {
					o.MaxBytes, o.MaxEntries = c.Spec.TransferLimit(), max(o.MaxEntries, c.Spec.DiskInodes)
				}
				dir, err := v.Mount(ctx)
				return dir, o, err
			})
		})
		if t.warn(omitted.String()); err != nil || !c.Task.NewIdentity {
			return err
		}
		if err := t.renewIdentity(ctx, volumes); err != nil {
			return fmt.Errorf("give it a new identity: %w", err)
		}
		return nil
	})
}

// renewIdentity leaves bind mounts alone: the original has them too.
func (t *taskRun) renewIdentity(ctx context.Context, volumes []storage.Volume) error {
	var mounts []guestid.Mount // the root is the first
	for _, v := range volumes {
		if v.IsRoot() || v.MountPoint != "" {
			dir, err := v.Mount(ctx)
			if err != nil {
				return v.Named(err)
			}
			mounts = append(mounts, guestid.Mount{Point: v.MountPoint, Dir: dir})
		}
	}
	for _, b := range t.c.Spec.Binds {
		mounts = append(mounts, guestid.Mount{Point: b.MountPoint})
	}
	skipped, err := guestid.RenewWith(mounts[0].Dir, guestnames.Hostname(t.c), mounts[1:])
	for _, point := range skipped {
		t.warn("host keys, machine IDs and random seeds on its bind mount at " + point + " were not renewed; if it has any, give it a directory of its own")
	}
	return err
}

// readImport gives read the files of a new container.
func (t *taskRun) readImport(ctx context.Context, read func(capture.Source) error) error {
	if t.c.Task.Source.ID != "" {
		return t.readStored(ctx, read)
	}
	stream, err := t.Stream(ctx)
	if err != nil {
		return err
	}
	if t.c.Task.Local {
		if _, err := io.Copy(io.Discard, stream); err != nil { // it ends when the original's files are ready
			return err
		}
		t.Progress("copying files", 0, 0)
		return t.shelf.Use(t.c.Task.From, read)
	}
	what := "unpacking"
	in, err := backup.NewReader(&progressReader{Reader: stream, tell: func(done uint64) { t.Progress(what, done, 0) }})
	if err != nil {
		return err
	}
	defer in.Close()
	if in.Manifest.Format == backup.FormatMerged {
		if err := sandbox.CheckHost(ctx, t.c); err != nil {
			return err
		}
		what = backup.StageAccepted
		t.Progress(what, 0, 0)
	}
	return read(capture.FromArchive(in))
}

// fillVolumes writes all that a source has, and gives the root the container's names. into returns an empty directory for the container's
// volume with that index, and its limits.
func (t *taskRun) fillVolumes(ctx context.Context, from capture.Source, into func(i int) (string, tartree.Options, error)) error {
	var root string
	volumes := t.copies.Volumes(t.c)
	for _, name := range from.Names() {
		i := slices.IndexFunc(volumes, func(v storage.Volume) bool { return v.Name == name })
		if from.Skip != nil && (i < 0 || copies.Survives(t.c, volumes[i])) {
			if err := from.Skip(name); err != nil {
				return err
			}
			continue
		}
		if i < 0 {
			return fmt.Errorf("the copy has a volume %.80q, and the container has none of this name", name)
		}
		together := []int{i}
		for j, v := range volumes {
			if from.Manifest.Format == backup.FormatMerged && j != i && v.MountPoint != "" {
				together = append(together, j)
			}
		}
		var targets []fillTarget
		for _, i := range together {
			target, err := newFillTarget(volumes[i], func() (string, tartree.Options, error) { return into(i) })
			if err != nil {
				return volumes[i].Named(err)
			}
			targets = append(targets, target)
		}
		if err := t.fill(ctx, from, targets); err != nil {
			return err
		}
		if name == "" {
			root = targets[0].dir
		}
	}
	if root == "" || t.c.Task.Memory { // saved processes need the files as they were, and get the names when they run
		return nil
	}
	// Only a running guest can make room or shorten a file, and each start tries again.
	if err := t.boxes.Names().Update(root, cluster.Container{CTID: from.Manifest.CTID, Spec: from.Manifest.Spec}, t.c); err != nil {
		t.warn("it may keep the host name, addresses or name servers of its original in /etc, until that is corrected in the guest: " + err.Error())
	}
	return nil
}

// fillTarget is a volume that is about to be written.
type fillTarget struct {
	volume storage.Volume
	dir    string
	opt    tartree.Options
	room   uint64 // on its disk
}

func newFillTarget(v storage.Volume, open func() (string, tartree.Options, error)) (f fillTarget, err error) {
	f.volume = v
	if f.dir, f.opt, err = open(); err == nil {
		f.room, err = storage.CheckRoom(v.Home(), 1) // an image or a quota shows its own size
	}
	f.opt.MaxBytes = min(f.room, cmp.Or(f.opt.MaxBytes, f.room))
	return f, err
}

// fill writes the tree of the first target. The others are mounted in it.
func (t *taskRun) fill(ctx context.Context, from capture.Source, targets []fillTarget) error {
	first, opt := targets[0], targets[0].opt
	opt.IDBase = t.c.IDBase
	dirs := map[string]storage.Volume{first.dir: first.volume}
	for _, m := range targets[1:] {
		dirs[m.dir] = m.volume
		opt.Mounts = append(opt.Mounts, unpack.Mount{Point: m.volume.MountPoint, Dir: m.dir, MaxBytes: m.opt.MaxBytes})
	}
	ctx, err := t.copies.Filling(ctx, t.c, dirs)
	if err != nil {
		return err
	}
	err = from.Fill(ctx, first.volume.Name, first.dir, opt)
	if err == nil {
		return nil
	}
	failed := first
	if in, ok := errors.AsType[*unpack.MountError](err); ok {
		failed = targets[1+slices.IndexFunc(opt.Mounts, func(m unpack.Mount) bool { return m.Point == in.Point })]
	}
	return failed.volume.Named(failed.explain(err))
}

// explain says which limit a failed write has met.
func (f fillTarget) explain(err error) error {
	v, disk, opt, room := f.volume, f.volume.Home(), f.opt, f.room
	tooLarge := errors.Is(err, tartree.ErrTooLarge)
	_, full := storage.CheckRoom(disk, 1)
	overQuota := tooLarge || full == nil && (errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT))
	switch {
	case tooLarge && opt.MaxBytes == room:
		return fmt.Errorf("the disk is full: its files do not fit into the %d MiB that are free; free some space and try again", room>>20)
	case errors.Is(err, child.ErrMemory):
		return fmt.Errorf("%w; a container with more --ram may take as much", err)
	case overQuota && v.IsRoot():
		return fmt.Errorf("its files do not fit into its --diskspace of %d MiB, or its --diskinodes; give it more", v.Bytes>>20)
	case overQuota:
		return fmt.Errorf("its files do not fit into its size of %d MiB; give it more with --volume", v.Bytes>>20)
	case errors.Is(err, unpack.ErrTooManyEntries) && v.IsRoot():
		return fmt.Errorf("%w; give it more --diskinodes", err)
	}
	return err
}
