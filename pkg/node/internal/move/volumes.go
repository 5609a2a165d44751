package move

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/hostpath"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// The source proves a shared bind mount by a file in its directory that the target has to find.

func proofFile(dir, ctid, attempt string) string {
	return filepath.Join(dir, ".vzcluster-proof-"+ctid+"-"+attempt)
}

// proof has the flags of the directory's mount, too: a restore cannot change them.
func proof(dir string) (string, error) {
	var st unix.Statfs_t
	err := unix.Statfs(dir, &st)
	return fmt.Sprintln(st.Flags & (unix.ST_RDONLY | unix.ST_NOSUID | unix.ST_NOEXEC | unix.ST_NODIRATIME)), err
}

// Blockers lists what this host knows against a migration of any mode, beside the container's pins and its files.
func Blockers(store *copies.Store, c cluster.Container) (found cluster.Blockers) {
	if err := store.CheckListed(c); err != nil {
		found = append(found, cluster.Blocker{Code: cluster.BlockerFiles, Reason: err.Error(), Remedy: "no kind of migration works until then"})
	}
	for _, b := range c.Spec.Binds {
		if !b.Shared {
			continue
		}
		err := hostpath.Use(b.Source, func(dir string) error { return unix.Access(dir, unix.W_OK) })
		if errors.As(err, new(hostpath.LinkError)) {
			found = append(found, c.PathBlockers(cluster.HostPath{Path: b.Source, ID: cluster.PathLink})...)
		} else if err != nil {
			found = append(found, cluster.Blocker{Code: cluster.BlockerPinned, Remedy: "mount it writable on the node; the container's mount can stay ro",
				Reason: fmt.Sprintf("its node cannot write the proof that a target has the same %s (%v)", b.Source, err)})
		}
	}
	return found
}

// Offer implements [migrate.VolumeSource].
func (e *Engine) Offer(_ context.Context, a migrate.Attempt) (withdraw func(), err error) {
	c := a.Container
	withdraw = func() {
		for _, b := range c.Spec.Binds {
			// A small file that stays does no harm.
			_ = hostpath.Use(b.Source, func(dir string) error { return os.Remove(proofFile(dir, c.CTID, a.ID)) })
		}
	}
	if found := append(c.Pins(), Blockers(e.copies, c)...); len(found) > 0 {
		return withdraw, found
	}
	for _, b := range c.Spec.Binds {
		if err := hostpath.Use(b.Source, func(dir string) error { return leaveProof(proofFile(dir, c.CTID, a.ID)) }); err != nil {
			withdraw()
			return withdraw, fmt.Errorf("to prove that the target has the same %s, this node has to write a file there: %w", b.Source, err)
		}
	}
	return withdraw, nil
}

func leaveProof(file string) error {
	text, err := proof(filepath.Dir(file))
	if err = errors.Join(err, sys.RemoveIfThere(file)); err != nil {
		return err
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644) // the container may put links there
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Sync(), f.Close())
}

func checkProofs(a migrate.Attempt) error {
	for _, b := range a.Container.Spec.Binds {
		var f *os.File
		err := hostpath.Use(b.Source, func(dir string) (err error) {
			f, err = os.OpenFile(proofFile(dir, a.Container.CTID, a.ID), os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
			return err
		})
		if err != nil {
			return fmt.Errorf("%s is not the same directory here as on the source; mount it on both nodes, or choose another target", b.Source)
		}
		theirs, _ := io.ReadAll(io.LimitReader(f, 64))
		f.Close()
		if ours, err := proof(b.Source); err != nil || ours != string(theirs) {
			return fmt.Errorf("%s is mounted with other options here than on the source; make ro, nosuid, noexec and nodiratime the same", b.Source)
		}
	}
	return nil
}

func named(all []storage.Volume, name string) (storage.Volume, error) {
	if i := slices.IndexFunc(all, func(v storage.Volume) bool { return v.Name == name }); i >= 0 {
		return all[i], nil
	}
	return storage.Volume{}, fmt.Errorf("it has no volume %q", name)
}

// Volume implements [migrate.VolumeSource].
func (e *Engine) Volume(ctx context.Context, a migrate.Attempt, name string) (dir string, keepInodes bool, err error) {
	v, err := named(e.copies.Volumes(a.Container), name)
	if err != nil {
		return "", false, err
	}
	after, _ := a.Arrived().Spec.Volume(name)
	dir, err = v.Mount(ctx)
	return dir, v.KeepsInodes() && after.Layout == cluster.LayoutImage, v.Named(err)
}

// TrackVolume implements [migrate.VolumeSource].
func (e *Engine) TrackVolume(ctx context.Context, a migrate.Attempt, name string) (rootsync.Tracker, error) {
	dir, _, err := e.Volume(ctx, a, name)
	if err != nil {
		return nil, err
	}
	return e.boxes.Track(a.Container, dir, e.logOf(a))
}

// StagedVolume implements [migrate.VolumeTarget].
func (e *Engine) StagedVolume(ctx context.Context, a migrate.Attempt, name string) (string, error) {
	v, err := named(e.staged(a), name)
	if err != nil {
		return "", err
	}
	return v.Mount(ctx)
}
