package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/internal/prefill"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/memfit"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
)

// unprivilegedUserfaultfd lets a process in a user namespace ask for a userfaultfd that also catches what the kernel misses in its memory. CRIU does
// that as the container's root. Programs in a container can't: the call is denied to them (see seccomp.go).
const unprivilegedUserfaultfd = "/proc/sys/vm/unprivileged_userfaultfd"

// keepLazyPages starts the process that a restore of this job can leave the memory to.
func (t *Restorer) keepLazyPages(ctx context.Context) error {
	ctid := t.c.CTID
	if err := lazypages.Await(ctx, t.boxes.MemoryRecord(ctid)); err != nil { // that of an earlier try is about to end
		return err
	}
	b, err := os.ReadFile(unprivilegedUserfaultfd)
	if err == nil && strings.TrimSpace(string(b)) == "0" {
		err = os.WriteFile(unprivilegedUserfaultfd, []byte("1"), 0)
	}
	if err != nil {
		return fmt.Errorf("userfaultfd: %w", err)
	}
	freezer := cmp.Or(t.box.Cgroups.Path("freezer"), t.box.Cgroups.Path(""))
	cfg := lazypages.KeeperConfig{Dir: t.workDir(t.id, roleTarget), Cgroup: freezer, Record: t.boxes.MemoryRecord(ctid)}
	if t.pages, err = lazypages.Start(cfg, t.cfg.LazyPages); err != nil {
		return err
	}
	select {
	case <-t.pages.Ready():
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

// small tells whether a container's private memory is restored before it runs. nil: nobody knows how much it is.
func small(memory *pagestore.Store) bool {
	return memory != nil && !prefill.Pays(memory.Private())
}

// beginImages makes a small container's images of pages as soon as their pagemaps come. What fails here is done later, and takes longer then.
func (t *Restorer) beginImages() {
	coming, err := criu.WatchTaskImages(t.ImageDir(t.id), func(image string) error {
		if err := t.whole.Begin(image); err != nil {
			t.log.Debug("an image of pages is made under the freeze", "image", image, "err", err)
		}
		return nil
	})
	if err != nil {
		t.log.Debug("all images of pages are made under the freeze", "err", err)
		return
	}
	t.endBegin = sync.OnceFunc(func() { _ = coming.Stop() })
}

// outgrown starts what CRIU leaves memory to if the container was small when this was prepared, and is not any more, or comes by a post-copy. Without a store all memory
// is in the images, and CRIU restores it, however much it is.
func (t *Restorer) outgrown(ctx context.Context, images string, memory *pagestore.Store) {
	if _, err := os.Stat(filepath.Join(images, leftFile)); !t.small || err != nil && (memory == nil || small(memory)) {
		return
	}
	t.whole.Close() // the keeper's images have the same place
	if err := t.keepLazyPages(ctx); err != nil {
		t.log.Warn("memory can't be restored lazily here", "err", err)
	}
}

// withMemory returns the images to restore from. If there is a store, those in dir have the content of no page: it is there.
// t.writePages may be left to complete them.
func (t *Restorer) withMemory(dir string, store *pagestore.Store) (_ string, err error) {
	if _, err := os.Stat(filepath.Join(dir, leftFile)); err == nil { // after a post-copy
		if store == nil || t.pages == nil {
			return "", errors.New("this node can't bring memory to a running container")
		}
		return t.pages.Prepare(dir, store, pagestore.LatePath(store.Path()), 0)
	}
	switch {
	case t.pages == nil:
		return t.images, t.whole.Complete(dir, store)
	case store == nil: // it was to come beforehand, and has not
		t.pages.Stop()
		return t.adaptable(dir)
	}
	t.writePages, err = t.pages.Plan(dir, store, "", spareMemory(t.memoryLimit(), store.Bytes()))
	return t.pages.Images(), err
}

// adaptable returns a directory in which images may be replaced, but not written to. Those of a migration stay as they came, for a restarted agent to verify.
func (t *Restorer) adaptable(dir string) (string, error) {
	if dir != t.ImageDir(t.id) { // unpacked for this restore alone
		return dir, nil
	}
	links := filepath.Join(t.workDir(t.id, roleTarget), "links")
	names, err := quick.Names(dir)
	if err := errors.Join(err, sys.EmptyDir(links)); err != nil {
		return "", err
	}
	return links, cmp.Or(quick.Map(names, func(name string) error { return os.Link(filepath.Join(dir, name), filepath.Join(links, name)) })...)
}

// spareMemory is by how much the container may grow when it loses memory that its processes had in common: little, and less when it is near its
// limit, since it must not run out of memory because it was moved.
func spareMemory(limit int64, used uint64) uint64 {
	const most = 64 << 20
	if limit <= 0 {
		return most
	}
	return min(most, (uint64(limit)-min(uint64(limit), used))/4)
}

// endLazyPages waits until nobody keeps pages for a restore any more whose processes are dead.
func (t *Restorer) endLazyPages() {
	if t.pages == nil {
		return
	}
	t.pages.Stop()
	select {
	case <-t.pages.Ended():
	case <-time.After(settleLimit):
	}
}

// lazyFits checks that a held container stays within its limit when the rest of its memory has come. Pages that come after the commit
// cannot be shared between processes. received are the images as they came; lazy returns the size of the rest.
func (t *Restorer) lazyFits(received string, lazy func() (uint64, error)) error {
	spec := t.c.Spec
	if !t.opts.GetLazyPages() || spec.Limits().MemoryBytes == 0 {
		return nil
	}
	if !cgroup.SwapAccounting() {
		spec.SwapBytes = cluster.MaxBytes
	}
	_, err := os.Stat(filepath.Join(received, leftFile))
	postCopy := err == nil
	measure := cgroup.MemoryUsed
	if !postCopy { // of the private memory that is here, some is also listed as coming: see package inherit
		measure = cgroup.SharedMemoryUsed
	}
	used, err := measure(t.box.Cgroups)
	if err != nil {
		return err
	}
	coming, err := lazy()
	if err != nil {
		return err
	}
	if err = memfit.Check(spec, used+coming); err != nil && postCopy {
		err = fmt.Errorf("%w; post-copy duplicates copy-on-write memory, which --mode precopy avoids", err)
	}
	return err
}
