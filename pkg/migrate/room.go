package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/meminfo"
	"golang.org/x/sys/unix"
)

// roomSlack is what there has to be beside the container's memory, in bytes: for CRIU's own records, and for what else the host does meanwhile.
const roomSlack = 64 << 20

// room is what a host has left, in bytes.
type room struct {
	dir    string // where images lie, and memory that has come beforehand
	files  uint64 // that fit there
	memory uint64 // with swap. It is a tmpfs, so the files take some of that
}

func roomIn(dir string) (room, error) {
	var fs unix.Statfs_t
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return room{}, err
	}
	if err := unix.Statfs(dir, &fs); err != nil {
		return room{}, fmt.Errorf("statfs %s: %w", dir, err)
	}
	free, err := meminfo.Free()
	return room{dir, fs.Bavail * uint64(fs.Bsize), free}, err
}

// fits tells what is missing for so many bytes in files, and so many in memory, with those in files.
func (r room) fits(files, memory uint64) error {
	const mib = 1 << 20
	if r.files < files {
		return fmt.Errorf("%d MiB are needed in %s, %d MiB are free: enlarge that tmpfs", (files+mib-1)/mib, r.dir, r.files/mib)
	}
	if r.memory < memory {
		return fmt.Errorf("%d MiB of memory are needed, %d MiB are free with swap: move something else away from this host first", (memory+mib-1)/mib, r.memory/mib)
	}
	return nil
}

// checkRoom makes sure that there is room for the images here. They have the container's memory, too, unless it is copied beforehand.
func (s *Source) checkRoom(beforehand bool) error {
	need, what := uint64(roomSlack), "images"
	if !beforehand {
		used, err := s.cfg.Engine.MemoryUsed(s.attempt)
		if err != nil {
			return err
		}
		need, what = need+used, "images with all of its memory, which --mode precopy does without"
	}
	r, err := roomIn(s.cfg.ImagesDir)
	if err == nil {
		err = r.fits(need, need)
	}
	if err != nil {
		return fmt.Errorf("no room for %s: %w; --mode restart needs none", what, err)
	}
	return nil
}

// checkRoom makes sure that there is room for a container with so much memory here, of which some is still to come and some is shared memory. It is fastest to have it
// twice, in the page store and in the restored processes. If that does not fit, a low-memory restore frees the store as it goes.
func (t *Target) checkRoom(all, coming, shared uint64) error {
	placed, err := t.cfg.Engine.MemoryUsed(t.attempt)
	if err != nil {
		return err
	}
	r, err := roomIn(t.cfg.ImagesDir)
	if err != nil {
		return err
	}
	m := &t.restoreMode
	m.Lock()
	defer m.Unlock()
	fits := func(beside uint64) error { return r.fits(coming+roomSlack, coming+beside+roomSlack) }
	if err = fits(all - min(all, placed)); err != nil && !m.fixed && t.canSaveMemory() && !m.low {
		t.log.Info("memory does not fit twice; the page store is freed during the restore", "mib", all>>20)
		m.low = true
	}
	why := "which is here twice until it is complete"
	if m.low {
		err, why = fits(all/lowMemoryMargin+shared-min(shared, placed)), "and a second copy of what is shared"
	}
	if err != nil {
		return fmt.Errorf("no room for its %d MiB of memory, %s: %w, or choose another target", all>>20, why, err)
	}
	return nil
}

// lowMemoryMargin is the share of a container's memory that a low-memory restore needs beside it.
const lowMemoryMargin = 8

// restoreMode is how the target restores memory.
type restoreMode struct {
	sync.Mutex
	low   bool
	fixed bool // the restore is prepared
}

// canSaveMemory tells whether all pages will be in the store. CRIU's images, and the pages of a post-copy, are not freed early.
func (t *Target) canSaveMemory() bool {
	mode := t.mode()
	return mode != cluster.ModeStopCopy && mode != cluster.ModePostCopy && !t.attempt.Container.Spec.PostCopy
}

// settleRestoreMode tells the engine, by way of the store, how it is to restore. A low-memory restore is prepared only when the memory is here.
func (t *Target) settleRestoreMode(ctx context.Context) error {
	m := &t.restoreMode
	m.Lock()
	m.fixed = true
	low := m.low
	m.Unlock()
	if !low {
		return nil
	}
	if err := t.awaitSwitch(ctx, nil); err != nil {
		return err
	}
	store := t.memory.coming()
	if store == nil || store.Bytes() == 0 {
		return errors.New("its memory does not fit twice, and pre-copy was not possible: choose another target")
	}
	store.SetLowMemory()
	return nil
}
