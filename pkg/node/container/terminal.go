package container

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
)

// The console of a systemd guest is a pseudo terminal of its own devpts. The keeper reads the master. It also holds two descriptors
// that it cannot read, under names of their own, which a keeper of any release accepts:
const (
	heldSlave = ".slave" // without an open slave, reading the master fails
	heldLock  = ".lock"  // a locked file: while it is locked, the keeper that has the master lives
)

// attachTerminal gives the keeper the master of a container's console, unless it has it. With a nil master it makes a new console.
func (r *Runtime) attachTerminal(ctx context.Context, c cluster.Container, pid int, master *os.File) error {
	dev := r.deviceDir(c.CTID)
	lock, err := os.OpenFile(filepath.Join(dev, "console.lock"), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer lock.Close()
	if unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil {
		return nil
	}
	if master == nil {
		if master, err = guest.NewConsole(pid, dev+"/dev", int(c.IDBase)); err != nil {
			return fmt.Errorf("make the console: %w", err)
		}
		defer master.Close()
	}
	slave, err := guest.OpenSlave(master)
	if err != nil {
		return err
	}
	defer slave.Close()
	if err := r.handToKeeper(ctx, c.CTID+heldSlave, slave); err != nil {
		return err
	}
	if err := r.handToKeeper(ctx, c.CTID, master); err != nil {
		return err
	}
	return r.handToKeeper(ctx, c.CTID+heldLock, lock)
}

// reattachConsole has the keeper hold a running container's console again. A terminal that a dead keeper held is hung up, and replaced.
func (r *Runtime) reattachConsole(ctx context.Context, ctid string) error {
	if !markSystemd.isSet(r.deviceDir(ctid)) {
		return r.attachConsole(ctx, ctid)
	}
	rec, ok, err := r.held(ctid)
	if !ok {
		return err
	}
	_, _, pid, err := r.running(ctid)
	if pid == 0 {
		return err
	}
	return r.attachTerminal(ctx, rec.Spec, pid, nil)
}
