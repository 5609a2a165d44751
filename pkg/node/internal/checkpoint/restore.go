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

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/mappings"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/mounts"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/netstate"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/tcp"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// Restore restores from the images in dir, and returns when every task is held before its first instruction: see TargetEngine.Restore in
// package migrate for memory and begun. After an error, call End.
func (t *Restorer) Restore(ctx context.Context, dir string, memory *pagestore.Store, begun func()) error {
	if t.kill != nil { // a repeated call
		select {
		case <-t.held:
			return nil
		default:
			return errors.New("it is being restored")
		}
	}
	dir, err := t.withSleepers(dir)
	if err != nil {
		return err
	}
	endHeadroom, err := t.hold(ctx, dir, memory, begun)
	if err != nil {
		return err
	}
	if err := t.carry.Restore(t.box.Init, carry.Held); err != nil {
		return err
	}
	limit, cancel := context.WithTimeout(ctx, criuLimit)
	defer cancel()
	return errors.Join(t.audit(limit), endHeadroom())
}

// hold has CRIU restore, and completes the memory of the held tasks. The caller ends the headroom that they have for that.
func (t *Restorer) hold(ctx context.Context, dir string, memory *pagestore.Store, begun func()) (endHeadroom func() error, err error) {
	names, err := quick.Names(dir)
	if err != nil {
		return nil, err
	}
	var processes, threads int64
	for _, name := range names {
		switch kind, _, _ := strings.Cut(name, "-"); kind {
		case "mm":
			processes++
		case "core": // zombies have one too
			threads++
		}
	}
	if endHeadroom, err = t.boxes.Cgroups().AddHeadroom(t.c, t.box.Cgroups, processes, threads); err != nil {
		return nil, err
	}
	return endHeadroom, t.restore(ctx, dir, memory, begun)
}

func (t *Restorer) restore(ctx context.Context, dir string, memory *pagestore.Store, begun func()) error {
	t.endBegin()
	defer t.whole.Close()
	t.outgrown(ctx, dir, memory)
	// Side by side: all of it but t.writePages is done before CRIU sees anything.
	var g errgroup.Group
	checked := dir
	g.Go(func() error { return t.box.RefreshShared(ctx) })
	g.Go(func() error { return checkImages(t.box, checked) })
	g.Go(func() error {
		tables, _ := mounts.ReadTables(checked) // the check says what is wrong with the images
		return t.keepRootFlags(tables)
	})
	g.Go(func() error { return t.claimShared(ctx, checked, memory) })
	g.Go(func() (err error) {
		dir, err = t.withMemory(checked, memory)
		return err
	})
	g.Go(func() error {
		if _, err := os.Stat(filepath.Join(checked, leftFile)); err == nil || memory == nil { // after a post-copy the store is not complete
			t.dropInherited()
		}
		t.inherits(t.inherit.Complete(checked))
		return nil
	})
	defer t.dropInherited()
	defer t.shared.close()
	if err := g.Wait(); err != nil {
		return err
	}
	if err := errors.Join(mounts.Adapt(dir), mappings.Adapt(dir), tcp.Adapt(dir)); err != nil {
		return err
	}
	if err := errors.Join(t.checkMounts(dir), t.shared.emptySystemV(dir)); err != nil {
		return err
	}
	if err := openToInit(dir); err != nil {
		return err
	}
	if err := t.offerShared(dir); err != nil {
		return err
	}
	if t.twins != nil {
		if err := t.twins.Listen(dir); err != nil {
			return err
		}
	}
	if lazy := memory != nil && t.pages != nil; dir != t.images || lazy != t.opts.GetLazyPages() { // CRIU was asked for something else
		t.worker.Kill()
		t.inventory.Close()
		err := t.startRestorer(ctx)
		if err != nil {
			return err
		}
		if t.opts, err = t.restoreOptions(dir, lazy); err != nil {
			return err
		}
	} else if err := t.feed(filepath.Join(checked, inventoryImage)); err != nil {
		return err
	}
	begun()
	// Held tasks wait for the verdict for as long as it takes: only until then is the caller's context theirs.
	life, kill := context.WithCancel(context.WithoutCancel(ctx))
	t.kill = kill
	load := sync.OnceValue(func() error { return t.carry.Load(checked) })
	go func() {
		defer t.files.close()
		var attached errgroup.Group
		attached.Go(load) // while CRIU makes the namespaces
		if t.writePages != nil {
			attached.Go(t.writePages)
		}
		err := t.worker.Restore(life, t.opts, t.restoreHooks(load, &attached))
		_ = attached.Wait() // known, if the restore came as far as to need it
		t.result <- err
	}()
	lazyBytes := sync.OnceValues(func() (uint64, error) { return mappings.LazyBytes(dir) })
	if t.opts.GetLazyPages() {
		go func() { _, _ = lazyBytes() }() // while CRIU works
	}
	limit, cancel := context.WithTimeout(ctx, criuLimit)
	defer cancel()
	select {
	case <-t.held:
		if err := t.checkHeld(); err != nil {
			return err
		}
		if err := t.shared.finish(t.box.Init); err != nil {
			return err
		}
		if err := t.lazyFits(checked, lazyBytes); err != nil {
			return err
		}
		t.box.Master = t.worker.TakeMaster()
		defer t.box.Master.Close()
		return t.box.Attach(ctx)
	case err := <-t.result:
		t.result <- nil // for end
		return errors.Join(t.shared.why(), err, errors.New("nothing was held"))
	case <-limit.Done():
		return limit.Err()
	}
}

// feed gives CRIU the image that it waits for.
func (t *Restorer) feed(image string) error {
	b, err := os.ReadFile(image)
	if err != nil {
		return err
	}
	if _, err = t.inventory.Write(b); err != nil {
		err = fmt.Errorf("criu does not wait for images any more: %w", err)
	}
	return errors.Join(err, t.inventory.Close())
}

// restoreHooks has the container's network made beside what CRIU does in the other namespaces.
func (t *Restorer) restoreHooks(load func() error, attached *errgroup.Group) criu.Hooks {
	var init int // CRIU does not tell it at every notification
	return criu.Hooks{
		criu.SetupNamespaces: func(ctx context.Context, pid int) error {
			init = pid
			if err := t.carry.Enter(pid); err != nil {
				return err
			}
			attached.Go(func() error {
				t.holds = t.worker.Holds()
				if err := load(); err != nil {
					return err
				}
				return t.restoreNetwork(ctx, pid)
			})
			return nil
		},
		// Sockets come next, and they need their addresses.
		criu.PostSetupNS: func(context.Context, int) error {
			if err := attached.Wait(); err != nil {
				return err
			}
			return t.carry.Restore(init, carry.Mounted)
		},
		criu.PostRestore: func(ctx context.Context, pid int) error {
			if err := t.carry.Restore(pid, carry.Restored); err != nil {
				return err
			}
			t.box.Init = pid
			close(t.held)
			if t.holds { // while CRIU goes on with what does not let them run
				return nil
			}
			select {
			case err := <-t.verdict:
				return err
			case <-ctx.Done():
				return ctx.Err()
			}
		},
	}
}

// restoreNetwork fills the empty network namespace of a restored init.
func (t *Restorer) restoreNetwork(ctx context.Context, pid int) error {
	n, _ := t.net.Of(t.c)
	for i := range n {
		n[i].Unplugged, n[i].Neighbours = true, t.neighbours
	}
	if !t.carry.Has(&netstate.Routing{}) { // the source's agent is of an older release: the record is all there is
		return t.net.Attach(ctx, t.c, n, pid, nil)
	}
	return t.net.Attach(ctx, t.c, n, pid, func() error { return t.carry.Restore(pid, carry.Network) })
}

// checkHeld looks at what CRIU says it has made, before this side votes for it.
func (t *Restorer) checkHeld() error {
	all, err := cgroup.Pids(t.box.Cgroups)
	if err != nil {
		return err
	}
	if p := sys.FindInit(all); p == 0 || p != t.box.Init {
		return fmt.Errorf("the restored init %d is not in its cgroups", t.box.Init)
	}
	return nil
}

// openToInit makes the images readable for the restored init, which opens some of them by itself: at first as a root of the host that
// has lost its capabilities, then with the ids of its user namespace. So everybody may read the files and pass through the directory,
// which nobody else can reach: its parent is closed, and the images lie outside of what the container can see.
func openToInit(dir string) error {
	if err := os.Chmod(dir, 0o711); err != nil {
		return err
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	names, err := d.Readdirnames(0)
	if err != nil {
		return err
	}
	return cmp.Or(quick.Map(names, func(name string) error {
		return os.NewSyscallError("chmod "+name, unix.Fchmodat(int(d.Fd()), name, 0o644, 0))
	})...)
}
