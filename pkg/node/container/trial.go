package container

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	securejoin "github.com/cyphar/filepath-securejoin"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
)

// A trial is a start that ends where init would be executed, with the network devices in no bridge. It has a name of its own, so that
// nothing takes it for a copy of the container.

var _ migrate.StartProver = (*Runtime)(nil)

// trialName is no container's CTID, yet [Runtime.Sweep] cleans up after it as after one.
func trialName(ctid string) string { return "0" + ctid }

// TryStart implements [migrate.StartProver].
func (r *Runtime) TryStart(ctx context.Context, a migrate.Attempt, staged bool) (err error) {
	c := a.Container
	if err := errors.Join(checkIDs(c), r.CheckNetworks(a)); err != nil {
		return err
	}
	if c.Spec.HA && r.guard == nil {
		return errors.New("this host has no guard, since it has no shared storage")
	}
	root := ""
	if staged {
		if root, err = r.trialRoot(ctx, a); err != nil {
			return err
		}
	}
	c.CTID = trialName(c.CTID)
	defer r.locks.lock(c.CTID)()
	if err := r.endTrial(a); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.endTrial(a)) }()
	if root != "" {
		err = r.mountReadOnly(c.CTID, root)
	} else {
		c.Spec.Init = []string{"/init"}
		err = r.mountStandIn(c, r.standIn(a))
	}
	if err != nil {
		return err
	}
	if err := r.planNetwork(c); err != nil {
		return err
	}
	_, s, err := r.setUpInit(ctx, c)
	if err != nil {
		return err
	}
	n, _ := r.attachment(c)
	for i := range n {
		n[i].Unplugged = true
	}
	return n.Attach(ctx, s.InitProcessPid, nil)
}

// CheckNetworks implements [migrate.StartProver].
func (r *Runtime) CheckNetworks(a migrate.Attempt) error {
	all, err := r.networks.Interfaces(a.Container.CTID, a.Container.Spec.Net)
	if err != nil {
		return err
	}
	for _, c := range all {
		l, err := netlink.LinkByName(c.Bridge)
		if err != nil {
			return fmt.Errorf("bridge %s: %w", c.Bridge, err)
		}
		if l.Type() != "bridge" {
			return fmt.Errorf("%s is a %s, not a bridge", c.Bridge, l.Type())
		}
	}
	return nil
}

// trialRoot returns the container's files if a trial can use them unchanged, else "". One that is to stay stopped needs no init.
func (r *Runtime) trialRoot(ctx context.Context, a migrate.Attempt) (root string, err error) {
	c := a.Container
	if name := c.Spec.Storage; name != "" {
		s, err := r.storage(name)
		if err != nil {
			return "", err
		}
		root = s.Root(c.CTID)
	} else if root, err = r.files(ctx, stageRoot(r.stageDir(c.CTID, a.ID))); err != nil {
		return "", err
	}
	if init := initArgs(c)[0]; !executable(root, init) {
		if c.Want == cluster.WantRunning {
			return "", fmt.Errorf("its init, %s, is missing or not executable; correct that or --init, or stop it and move it cold", init)
		}
		return "", nil
	}
	if slices.ContainsFunc([]string{"proc", "sys", "dev"}, func(dir string) bool { return !isMountPoint(root, dir) }) ||
		guest.FindSystemd(root, initArgs(c)[0]) != nil && !isMountPoint(root, "run") {
		return "", nil // a start makes them
	}
	return root, nil
}

func executable(root, name string) bool {
	path, err := securejoin.SecureJoin(root, name)
	if err != nil {
		return false
	}
	fi, err := os.Lstat(path)
	return err == nil && fi.Mode().IsRegular() && fi.Mode()&0o111 != 0
}

func isMountPoint(root, name string) bool {
	fi, err := os.Lstat(filepath.Join(root, name))
	return err == nil && fi.IsDir()
}

func (r *Runtime) mountReadOnly(ctid, root string) error {
	if err := r.mountRoot(ctid, root); err != nil {
		return err
	}
	at := r.mountPoint(ctid)
	var fs unix.Statfs_t
	if err := unix.Statfs(at, &fs); err != nil {
		return os.NewSyscallError("statfs", err)
	}
	kept := uintptr(fs.Flags) & (unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC) // statfs has the same bits
	return os.NewSyscallError("remount read-only", unix.Mount("", at, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY|kept, ""))
}

// standIn is the root of a trial without the container's files.
func (r *Runtime) standIn(a migrate.Attempt) string {
	return filepath.Join(r.stageDir(a.Container.CTID, a.ID), "trial")
}

func (r *Runtime) mountStandIn(c cluster.Container, dir string) error {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	init, id := filepath.Join(dir, initArgs(c)[0]), int(c.IDBase)
	if err := errors.Join(os.WriteFile(init, nil, 0o700), os.Chown(init, id, id), os.Chown(dir, id, id)); err != nil {
		return err
	}
	return r.mountRoot(c.CTID, dir)
}

// endTrial removes all that a trial has made. Idempotent.
func (r *Runtime) endTrial(a migrate.Attempt) error {
	name := trialName(a.Container.CTID)
	if err := r.clean(name); err != nil {
		return err
	}
	return errors.Join(fstree.RemoveAll(r.standIn(a)), os.RemoveAll(filepath.Dir(r.consoleLog(name))), removeIfThere(r.statusFile(name)))
}
