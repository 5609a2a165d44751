package container

import (
	"context"
	"time"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/pkg/node/internal/lxcfs"
)

// mountProcFiles lets a new init see its own share. Without that it still runs.
func (r *Runtime) mountProcFiles(ctx context.Context, ctid string, pid int) {
	if r.lxcfs == nil {
		return
	}
	if err := r.lxcfs.Mount(ctx, pid); err != nil {
		r.log.Warn("the container sees the host's figures in /proc", "ctid", ctid, "err", err)
	}
}

// procFileMounts are those that a running container has.
func (r *Runtime) procFileMounts(ctid string) (ext []ExternalMount) {
	_, _, pid, _ := r.running(ctid)
	for _, path := range lxcfs.Paths(pid) {
		ext = append(ext, ExternalMount{Key: lxcfs.Key + path, Destination: path})
	}
	return ext
}

// keepProcFiles starts lxcfs again if it dies while containers run, and gives them its new mounts.
func (r *Runtime) keepProcFiles(ctx context.Context) error {
	var known uint64 // the device that all containers are known to have
	for pause := time.Second; ctx.Err() == nil; wait(ctx, pause) {
		ids := r.watch.watched()
		if len(ids) == 0 {
			continue
		}
		dev, err := r.lxcfs.Start(ctx)
		if pause = time.Second; err != nil && ctx.Err() == nil {
			r.log.Warn("containers see the host's figures in /proc", "err", err)
			pause = time.Minute
		}
		if dev == known && err == nil || ctx.Err() != nil {
			continue
		}
		known = dev
		for _, ctid := range ids {
			if !r.repairProcFiles(ctx, ctid, dev) {
				known = 0
			}
		}
	}
	return ctx.Err()
}

// repairProcFiles tells whether it is done with a container. One that is frozen may be being dumped.
func (r *Runtime) repairProcFiles(ctx context.Context, ctid string, dev uint64) bool {
	defer r.locks.lock(ctid)()
	_, st, pid, err := r.running(ctid)
	if err != nil || st != libcontainer.Running {
		return st == libcontainer.Stopped
	}
	if repaired, err := r.lxcfs.Repair(ctx, pid, dev); repaired {
		r.log.Warn("lxcfs had died; its mounts were replaced", "ctid", ctid, "err", err)
	}
	return true
}
