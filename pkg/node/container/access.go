package container

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// No user of the host but root reaches what belongs to a container: its files have the guest's modes, and may be set-uid.
//
// The first process of an unprivileged container is such a user, too, and has to get to its root and its /dev by their paths. Each of these
// therefore lies behind a directory that only the container's root group may search.

// makeDirs makes the runtime's directories, and closes those that an earlier release has left open.
func (r *Runtime) makeDirs() error {
	if err := errors.Join(os.MkdirAll(r.cfg.DataDir, 0o755), os.MkdirAll(r.cfg.RunDir, 0o711)); err != nil {
		return err
	}
	for mode, dirs := range map[os.FileMode][]string{
		0o700: {r.privateDir(), r.stagingBase(), r.retiredBase(), r.formerBase(), r.confDir(), r.mountPoint(""), r.stateRoot(), r.imageBase()},
		0o750: {r.cfg.LogDir()},
		0o711: {r.deviceBase(), r.entranceBase()},
		0o755: {r.nothing()},
	} {
		for _, dir := range dirs {
			if err := durable.MkdirAll(dir, mode); err != nil {
				return err
			}
			if err := durable.Chmod(dir, mode); err != nil {
				return err
			}
		}
	}
	return nil
}

// admitOnly lets nobody but root and the root group of a container search a directory.
func admitOnly(dir string, idBase uint32) error {
	return errors.Join(os.Chown(dir, 0, int(idBase)), os.Chmod(dir, 0o710))
}

// closeRunning closes what an earlier release has left open of the containers on this host.
func (r *Runtime) closeRunning() {
	records, _ := filepath.Glob(r.confPath("*")) // the pattern is valid
	for _, file := range records {
		rec, err := readRecord(file)
		if err != nil {
			continue // Copies reports it
		}
		if err = admitOnly(r.deviceDir(rec.CTID), rec.Spec.IDBase); errors.Is(err, os.ErrNotExist) {
			err = nil
		}
		if name := rec.Spec.Spec.Storage; name != "" {
			if s, serr := r.storage(name); serr == nil { // else the next claim closes it
				err = errors.Join(err, s.Restrict(rec.CTID))
			}
		}
		if err != nil {
			r.log.Error("the host's users may reach a container's files", "ctid", rec.CTID, "err", err)
		}
	}
}

func (r *Runtime) entranceBase() string { return filepath.Join(r.cfg.RunDir, "enter") }

// entrance is the path by which a container's first process gets to its root.
func (r *Runtime) entrance(ctid string) string { return filepath.Join(r.entranceBase(), ctid, "root") }

// openEntrance lets a container that is about to be started or restored reach its mounted root and its devices. Idempotent.
func (r *Runtime) openEntrance(c cluster.Container) error {
	at := r.entrance(c.CTID)
	err := errors.Join(r.closeEntrance(c.CTID), os.MkdirAll(at, 0o700))
	if err == nil {
		err = errors.Join(admitOnly(filepath.Dir(at), c.IDBase), admitOnly(r.deviceDir(c.CTID), c.IDBase))
	}
	if err == nil {
		err = unix.Mount(r.mountPoint(c.CTID), at, "", unix.MS_BIND, "")
	}
	if err == nil {
		err = unix.Mount("", at, "", unix.MS_PRIVATE, "")
	}
	if err != nil {
		return fmt.Errorf("mount the root at %s: %w", at, err)
	}
	return nil
}

// closeEntrance is for when the container has its own mounts: each mount of the host costs every later restore time. The directory stays,
// since libcontainer begins each exec in it.
func (r *Runtime) closeEntrance(ctid string) error { return unmountAll(r.entrance(ctid)) }

func (r *Runtime) removeEntrance(ctid string) error {
	if err := r.closeEntrance(ctid); err != nil {
		return err
	}
	return errors.Join(removeIfThere(r.entrance(ctid)), removeIfThere(filepath.Dir(r.entrance(ctid))))
}
