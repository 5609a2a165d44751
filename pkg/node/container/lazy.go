package container

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
)

// unprivilegedUserfaultfd lets a process in a user namespace ask for a userfaultfd that also catches what the kernel misses in its memory. CRIU does
// that as the container's root. Programs in a container can't: the call is denied to them (see seccomp.go).
const unprivilegedUserfaultfd = "/proc/sys/vm/unprivileged_userfaultfd"

// keepLazyPages starts the process that a restore of this attempt can leave the memory to.
func (r *Runtime) keepLazyPages(ctx context.Context, t *targetMove, ctid string) error {
	if err := lazypages.Await(ctx, r.memoryRecord(ctid)); err != nil { // that of an earlier try is about to end
		return err
	}
	b, err := os.ReadFile(unprivilegedUserfaultfd)
	if err == nil && strings.TrimSpace(string(b)) == "0" {
		err = os.WriteFile(unprivilegedUserfaultfd, []byte("1"), 0)
	}
	if err != nil {
		return fmt.Errorf("userfaultfd: %w", err)
	}
	cgroup := t.manager.Path("freezer")
	if cgroup == "" {
		cgroup = t.manager.Path("") // v2
	}
	cfg := lazypages.KeeperConfig{Dir: r.workDir(t.attempt, roleTarget), Cgroup: cgroup, Record: r.memoryRecord(ctid)}
	if t.pages, err = lazypages.Start(cfg, r.cfg.LazyPages); err != nil {
		return err
	}
	select {
	case <-t.pages.Ready():
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

// pagesAtOnce is how many pages a process may have on average that CRIU is to restore all of them: it takes no longer than to arrange that they come later.
const pagesAtOnce = 512

// small tells whether a container's private memory is restored before it runs. nil: nobody knows how much it is.
func small(memory *pagestore.Store) bool {
	if memory == nil {
		return false
	}
	processes, pages := memory.Private()
	return pages <= uint64(processes)*pagesAtOnce
}

// beginImages makes a small container's images of pages as soon as their pagemaps come. What fails here is done later, and takes longer then.
func (r *Runtime) beginImages(a migrate.Attempt, t *targetMove) {
	coming, err := criu.WatchTaskImages(r.imageDir(a.ID), func(image string) error {
		if err := t.whole.Begin(image); err != nil {
			r.log.Debug("an image of pages is made under the freeze", "migration", a.ID, "image", image, "err", err)
		}
		return nil
	})
	if err != nil {
		r.log.Debug("all images of pages are made under the freeze", "migration", a.ID, "err", err)
		return
	}
	t.endBegin = sync.OnceFunc(func() { _ = coming.Stop() })
}

// outgrown starts what CRIU leaves memory to if the container was small when this was prepared, and is not any more, or comes by a post-copy. Without a store all memory
// is in the images, and CRIU restores it, however much it is.
func (r *Runtime) outgrown(ctx context.Context, t *targetMove, ctid, images string, memory *pagestore.Store) {
	if _, err := os.Stat(filepath.Join(images, migrate.LeftFile)); !t.small || err != nil && (memory == nil || small(memory)) {
		return
	}
	t.whole.Close() // the keeper's images have the same place
	if err := r.keepLazyPages(ctx, t, ctid); err != nil {
		r.log.Warn("memory can't be restored lazily here", "ctid", ctid, "err", err)
	}
}

// withMemory returns the images to restore from. If there is a store, those in dir have the content of no page: it is there.
// t.writePages may be left to complete them.
func (r *Runtime) withMemory(t *targetMove, dir string, store *pagestore.Store) (_ string, err error) {
	if _, err := os.Stat(filepath.Join(dir, migrate.LeftFile)); err == nil { // after a post-copy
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
		return dir, nil
	}
	t.writePages, err = t.pages.Plan(dir, store, "", spareMemory(t.cfg.Cgroups.Resources.Memory, store.Bytes()))
	return t.pages.Images(), err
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
func (t *targetMove) endLazyPages() {
	if t.pages == nil {
		return
	}
	t.pages.Stop()
	select {
	case <-t.pages.Ended():
	case <-time.After(settleLimit):
	}
}

// memoryRecord says how it stands with the memory of a container that was moved here.
func (r *Runtime) memoryRecord(ctid string) string {
	return filepath.Join(r.cfg.RunDir, "memory."+ctid)
}

// Complete implements [migrate.TargetEngine].
func (r *Runtime) Complete(ctx context.Context, a migrate.Attempt) (bool, error) {
	return lazypages.Watch(ctx, r.memoryRecord(a.Container.CTID))
}

// watchMemory kills a container if nobody completes its memory any more, as those who do would if they could.
func (r *Runtime) watchMemory(ctid string, pid int) {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return // it has ended
	}
	go func() {
		defer unix.Close(fd)
		complete, err := lazypages.Watch(context.Background(), r.memoryRecord(ctid))
		if complete {
			return
		}
		r.log.Error("the container is killed: nobody completes its memory", "ctid", ctid, "err", err)
		_ = unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0) // of a process that has ended: nothing to do
	}()
}
