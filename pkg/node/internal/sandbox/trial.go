package sandbox

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/application"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// A trial is a start that ends where init would be executed, with the network devices in no bridge. It has a name of its own, so that
// nothing takes it for a copy of the container: no container's CTID, yet it is swept as one.

// Try finds out whether a container would start here. It uses the root among volumes, unchanged, if it can; else a stand-in that it makes
// at scratch. volumes is nil if the files have not arrived.
func (h *Host) Try(ctx context.Context, c cluster.Container, volumes []storage.Volume, scratch string) (err error) {
	if err := errors.Join(copies.CheckIDs(c), h.net.CheckBridges(c)); err != nil {
		return err
	}
	usable := false
	if volumes != nil {
		if usable, err = usableRoot(ctx, c, volumes[0]); err != nil {
			return err
		}
	}
	c.CTID = "0" + c.CTID
	defer h.copies.Lock(c.CTID)()
	if err := h.endTrial(c.CTID, scratch); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, h.endTrial(c.CTID, scratch)) }()
	b, err := h.Box(c, Trial)
	if err != nil {
		return err
	}
	if b.Volumes = volumes; !usable {
		b.standIn, b.Spec.Init = scratch, []string{"/init"}
		init, id := scratch+"/init", int(c.IDBase)
		if err := errors.Join(os.Mkdir(scratch, 0o755), os.WriteFile(init, nil, 0o700), os.Chown(init, id, id), os.Chown(scratch, id, id)); err != nil {
			return err
		}
	}
	if _, _, err := b.Assemble(ctx); err != nil {
		return err
	}
	n, _ := h.net.Of(c)
	for i := range n {
		n[i].Unplugged = true
	}
	return n.Attach(ctx, b.Init, nil)
}

// usableRoot tells whether a trial can use the container's files unchanged. One that is to stay stopped needs no init.
func usableRoot(ctx context.Context, c cluster.Container, v storage.Volume) (bool, error) {
	root, err := v.Mount(ctx)
	if err != nil {
		return false, err
	}
	mountPoints := []string{"proc", "sys", "dev"}
	if err := CheckInit(c, root); err != nil {
		if c.Want == cluster.WantRunning {
			return false, fmt.Errorf("%w, or stop it and move it cold", err)
		}
		return false, nil
	}
	if !executable(root, initArgs(c)[0]) { // a start replaces an application's reaper
		return false, nil
	}
	if _, systemd := findInit(c, root).(*guest.Systemd); systemd {
		mountPoints = append(mountPoints, "run")
	}
	return !slices.ContainsFunc(mountPoints, func(dir string) bool { return !sys.IsDir(filepath.Join(root, dir)) }), nil // a start makes them
}

// CheckInit refuses a root from which c cannot boot.
func CheckInit(c cluster.Container, root string) error {
	if c.Spec.Application {
		_, err := application.Find(c.Spec, root)
		return err
	}
	if init := initArgs(c)[0]; !executable(root, init) {
		return fmt.Errorf("its init, %s, is missing or not executable; correct that or --init", init)
	}
	return nil
}

func executable(dir, name string) (yes bool) {
	_ = guestfs.Within(dir, 0, func(root *guestfs.Root) error {
		info := root.Stat(name)
		yes = info != nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0
		return nil
	})
	return yes
}

// endTrial removes all that a trial has made. Idempotent.
func (h *Host) endTrial(name, scratch string) error {
	if err := h.Clean(name); err != nil {
		return err
	}
	return errors.Join(fstree.RemoveAll(scratch), os.RemoveAll(filepath.Dir(h.consoles.LogFile(name))), sys.RemoveIfThere(h.StatusFile(name)))
}
