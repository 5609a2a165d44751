package container

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/guard"
	"github.com/vzcluster/vzcluster/pkg/node/volume"
)

// A container on shared storage has its root there (pkg/node/volume), and private/CTID is a symbolic link to it: the link is this host's hold
// of the container. So taking the hold away leaves the root to whoever owns it by then, and everything that asks "is there a copy?" looks
// at the local disk only, which answers also when the storage does not.

// storage opens a shared storage by the name that the operator gave it. Opened at each use: it may have been mounted meanwhile, or another.
func (r *Runtime) storage(name string) (*volume.Storage, error) {
	path, ok := r.cfg.Storage[name]
	if !ok {
		return nil, fmt.Errorf("this host has no shared storage %q", name)
	}
	s, err := volume.OpenMounted(path, r.cfg.Node, r.cfg.StorageMarker(name))
	if err != nil {
		return nil, fmt.Errorf("storage %q: %w", name, err)
	}
	return s, nil
}

// storages lists what this host can reach now.
func (r *Runtime) storages() []cluster.Storage {
	var out []cluster.Storage
	for _, name := range slices.Sorted(maps.Keys(r.cfg.Storage)) {
		s, err := r.storage(name)
		if err != nil {
			r.log.Error("a shared storage can't be used", "storage", name, "err", err)
			continue
		}
		out = append(out, cluster.Storage{Name: name, ID: s.ID()})
	}
	return out
}

// Attach implements [node.Runtime].
func (r *Runtime) Attach(ctx context.Context, c cluster.Container) error {
	defer r.locks.lock(c.CTID)()
	if err := r.attach(ctx, c); err != nil {
		return fmt.Errorf("attach %s: %w", c.CTID, err)
	}
	return nil
}

// attach takes hold of a root on shared storage. The record with the new epoch is durable before the storage is touched (R8).
func (r *Runtime) attach(ctx context.Context, c cluster.Container) error {
	if err := checkIDs(c); err != nil {
		return err
	}
	rec, ok, err := r.held(c.CTID)
	if err != nil {
		return err
	}
	if ok {
		if rec.Epoch != c.Epoch {
			return fmt.Errorf("this host holds a copy of epoch %d, not %d", rec.Epoch, c.Epoch)
		}
		return nil
	}
	s, err := r.storage(c.Spec.Storage)
	if err != nil {
		return err
	}
	if err := r.record(ctx, recordOf(c)); err != nil {
		return err
	}
	if err := r.claim(ctx, c); err != nil {
		return err
	}
	return r.link(c.CTID, s)
}

// link takes hold of a root that this host owns.
func (r *Runtime) link(ctid string, s *volume.Storage) error {
	tmp := r.stageDir(ctid, "link")
	if err := os.Remove(tmp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.Symlink(s.Root(ctid), tmp); err != nil {
		return err
	}
	return renameDurably(tmp, r.rootDir(ctid))
}

// claim makes sure that this host still has the right to the container's disk under the epoch of an order.
func (r *Runtime) claim(ctx context.Context, c cluster.Container) error {
	if c.Spec.Storage == "" {
		return nil
	}
	s, err := r.storage(c.Spec.Storage)
	if err != nil {
		return err
	}
	return failpoint.Do(ctx, failpoint.HostClaim, func() error { return s.Claim(c.CTID, c.Epoch) })
}

// Erase implements [node.Runtime].
func (r *Runtime) Erase(ctx context.Context, ctid string, epoch cluster.Epoch) error {
	defer r.locks.lock(ctid)()
	rec, ok, err := r.held(ctid)
	if err != nil {
		return fmt.Errorf("erase %s: %w", ctid, err)
	}
	if name := rec.Spec.Spec.Storage; ok && rec.Epoch == epoch && name != "" {
		if err := r.eraseVolume(ctid, name, epoch); err != nil {
			return fmt.Errorf("erase %s: %w", ctid, err)
		}
	}
	if err := r.remove(ctx, ctid, epoch); err != nil {
		return fmt.Errorf("erase %s: %w", ctid, err)
	}
	return nil
}

func (r *Runtime) eraseVolume(ctid, name string, epoch cluster.Epoch) error {
	s, err := r.storage(name)
	if err != nil {
		return err
	}
	if err := r.clean(ctid); err != nil {
		return err
	}
	err = s.Remove(ctid, epoch)
	if owned := new(volume.OwnedError); errors.As(err, &owned) {
		r.log.Warn("the disk stays: it is another node's", "ctid", ctid, "err", err)
		return nil
	}
	return err
}

// taskCgroup is the cgroup that a container's tasks are in. On shared storage there is one around it, which only the guard freezes.
func (r *Runtime) taskCgroup(c cluster.Container) string {
	if c.Spec.Storage == "" {
		return r.cgroupPath(c.CTID)
	}
	return filepath.Join(r.cgroupPath(c.CTID), innerCgroup)
}

const innerCgroup = "ct"

// outerFreezer is the directory by which the guard freezes a container on shared storage.
func (r *Runtime) outerFreezer(ctid string) string {
	if root := "/sys/fs/cgroup/freezer"; cgroupMode() != "v2" {
		return filepath.Join(root, r.cgroupPath(ctid))
	}
	return filepath.Join("/sys/fs/cgroup", r.cgroupPath(ctid))
}

// Guard is what stops containers that may be started elsewhere when this host's lease ends; nil if the host has no shared storage.
func (r *Runtime) Guard() *guard.Client { return r.guard }

// watchOver puts a container that may be started elsewhere under guard, before anything of it runs.
func (r *Runtime) watchOver(ctx context.Context, c cluster.Container) error {
	if !c.Spec.HA {
		return nil
	}
	if r.guard == nil {
		return errors.New("this host has no guard, since it has no shared storage")
	}
	e := guard.Entry{CTID: c.CTID, Cgroup: r.outerFreezer(c.CTID), Storage: r.cfg.Storage[c.Spec.Storage]}
	if n, ok := r.attachment(c); ok {
		e.Device, e.MAC, e.Attachment = n[0].Host, n[0].MAC, r.attachmentFile(c.CTID)
	}
	return r.guard.Watch(ctx, e)
}

// unwatch ends the guard over a container: over one that runs, because it no longer may be started elsewhere.
func (r *Runtime) unwatch(ctx context.Context, ctid string, runs bool) error {
	switch {
	case r.guard == nil || !r.guard.Watched(ctid):
		return nil
	case runs:
		return r.guard.Release(ctx, ctid)
	}
	return r.guard.Forget(ctid)
}

// nothing is an empty directory: what is copied of a root that both hosts reach.
func (r *Runtime) nothing() string { return filepath.Join(r.cfg.RunDir, "nothing") }

// checkShared finds what can't be restored while the source still stands there, frozen, on the same files: locks that it holds, and sockets in the
// root, which a restore makes anew. After an aborted migration the container would be left with the wrong ones.
func (r *Runtime) checkShared(ctid string, init int, all []int) error {
	var root unix.Stat_t
	if err := unix.Stat(r.rootDir(ctid), &root); err != nil {
		return err
	}
	dev := fmt.Sprintf("%02x:%02x:", unix.Major(root.Dev), unix.Minor(root.Dev))
	for _, pid := range all {
		fds, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fdinfo", pid)) // it may have ended
		for _, fd := range fds {
			b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/fdinfo/%s", pid, fd.Name()))
			for line := range strings.Lines(string(b)) {
				if strings.HasPrefix(line, "lock:") && strings.Contains(line, " "+dev) {
					to, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%s", pid, fd.Name()))
					return fmt.Errorf("process %d holds a lock on %s, which is on shared storage: the target could not take it before this host lets go", pid, to)
				}
			}
		}
	}
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/unix", init))
	if err != nil {
		return err
	}
	dir, err := os.OpenRoot(r.rootDir(ctid))
	if err != nil {
		return err
	}
	defer dir.Close()
	for line := range strings.Lines(string(b)) {
		f := strings.Fields(line)
		if len(f) < 8 || !strings.HasPrefix(f[7], "/") || strings.HasPrefix(f[7], "/dev/") {
			continue
		}
		if fi, err := dir.Lstat(f[7][1:]); err == nil && fi.Mode()&fs.ModeSocket != 0 {
			return fmt.Errorf("a process listens on the socket %s, which is on shared storage: an aborted migration would leave it deaf", f[7])
		}
	}
	return nil
}
