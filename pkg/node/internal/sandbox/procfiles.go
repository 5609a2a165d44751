package sandbox

import (
	"context"
	"time"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/lxcfs"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// procFiles are the files of lxcfs that show a container its own share. Their unit restores them.
type procFiles struct{ base }

func (r procFiles) attach(ctx context.Context, b *Box) error {
	if r.lxcfs != nil && !b.restored() {
		if err := r.lxcfs.Mount(ctx, b.Init); err != nil {
			b.warn("it sees the host's values in /proc: " + err.Error())
		}
	}
	return nil
}

func (procFiles) mounts(b *Box) (all []mount) {
	if b.Mode == Running && b.Init != 0 {
		for _, path := range lxcfs.Paths(b.Init) {
			all = append(all, mount{Key: lxcfs.Key + path, Destination: path})
		}
	}
	return all
}

// ProcFilesUnit returns that unit.
func (h *Host) ProcFilesUnit() carry.Unit { return lxcfs.NewUnit(h.lxcfs) }

// keepProcFiles starts lxcfs again if it dies while containers run, and gives them its new mounts.
func (h *Host) keepProcFiles(ctx context.Context) error {
	var known uint64 // the device that all containers are known to have
	for pause := time.Second; ctx.Err() == nil; sys.Sleep(ctx, pause) {
		ids := h.watch.watched()
		if len(ids) == 0 {
			continue
		}
		dev, err := h.lxcfs.Start(ctx)
		if pause = time.Second; err != nil && ctx.Err() == nil {
			h.log.Warn("containers see the host's values in /proc", "err", err)
			pause = time.Minute
		}
		if dev == known && err == nil || ctx.Err() != nil {
			continue
		}
		known = dev
		for _, ctid := range ids {
			if !h.repairProcFiles(ctx, ctid, dev) {
				known = 0
			}
		}
	}
	return ctx.Err()
}

// repairProcFiles tells whether it is done with a container. One that is frozen may be being dumped.
func (h *Host) repairProcFiles(ctx context.Context, ctid string, dev uint64) bool {
	defer h.copies.Lock(ctid)()
	_, st, pid, err := h.Running(ctid)
	if err != nil || st != libcontainer.Running {
		return st == libcontainer.Stopped
	}
	if repaired, err := h.lxcfs.Repair(ctx, pid, dev); repaired {
		h.log.Warn("lxcfs had died; its mounts were replaced", "ctid", ctid, "err", err)
	}
	return true
}
