package container

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/guard"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
)

// Copies implements [node.Runtime]: live copies, then staged ones (those of Create are "creating"), then retired ones.
func (r *Runtime) Copies(ctx context.Context) ([]node.Copy, error) {
	if err := r.followDisk(ctx); err != nil {
		return nil, fmt.Errorf("list copies: %w", err)
	}
	var all []node.Copy
	for _, list := range []func() ([]node.Copy, error){r.liveCopies, r.copies.StagedCopies, r.copies.RetiredCopies} {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		cs, err := list()
		if err != nil && !diskLost(err) {
			return nil, fmt.Errorf("list copies: %w", err)
		}
		all = append(all, cs...)
	}
	return all, nil
}

func (r *Runtime) liveCopies() ([]node.Copy, error) {
	es, err := os.ReadDir(r.copies.PrivateDir())
	if err != nil {
		return nil, err
	}
	cs := make([]node.Copy, 0, len(es))
	here, records, allAlive := make(map[string]bool, len(es)), stampOf(r.copies.ConfDir()), r.boxes.Watcher().AllAlive()
	for _, e := range es {
		ctid := e.Name()
		if (!e.IsDir() && e.Type()&fs.ModeSymlink == 0) || strings.HasPrefix(ctid, ".") || r.copies.Foreign(ctid) {
			continue
		}
		c, ok := r.pollCopy(ctid, &records, allAlive)
		if !ok {
			continue // removed meanwhile
		}
		cs, here[ctid] = append(cs, c), true
	}
	r.steady.prune(here)
	return cs, nil
}

// liveCopy looks at one copy. The record first: a start is noted in it once init runs, so the new generation together with "stopped" means that
// the container has run and ended.
func (r *Runtime) liveCopy(ctid string) (c node.Copy, ok bool) {
	stamp := stampOf(r.copies.ConfPath(ctid))
	settled := stamp.settled()
	rec, ok, err := r.copies.Held(ctid)
	if err != nil {
		r.log.Warn("a copy cannot be read", "ctid", ctid, "err", err)
		return node.Copy{CTID: ctid, State: cluster.CopyFailed}, true
	}
	if !ok {
		return c, false
	}
	again := func() (Record, bool) {
		if settled && stamp.current() {
			return rec, true
		}
		now, ok, _ := r.copies.Held(ctid)
		return now, ok
	}
	var lc *libcontainer.Container
	st, pid := libcontainer.Stopped, 0
	if _, starting := r.starting.Load(ctid); !starting {
		lc, st, pid, err = r.boxes.Running(ctid)
	}
	if err != nil {
		r.log.Warn("a copy's state cannot be read", "ctid", ctid, "err", err)
	}
	c = node.Copy{CTID: ctid, Epoch: rec.Epoch, RunGen: rec.RunGen, SpecGen: rec.SpecGen, State: cluster.CopyStopped, Omitted: rec.Omitted}
	if _, starting := r.starting.Load(ctid); starting {
		st, lc = libcontainer.Stopped, nil // the start may still fail
	}
	var exit cluster.Warning
	switch st {
	case libcontainer.Stopped:
		var patience time.Duration
		if lc != nil { // it has only just ended
			patience = sandbox.StatusPatience
		}
		var reboot bool
		if exit, reboot = r.boxes.Exit(rec, patience); reboot {
			c.RunGen--
		} else if now, ok := again(); ok { // the restart after a reboot may have begun since the first look
			c.RunGen = min(c.RunGen, now.RunGen)
		}
	case libcontainer.Running:
		c.State, c.Pid = cluster.CopyRunning, pid
	case libcontainer.Paused:
		c.State, c.Pid = cluster.CopyFrozen, pid
	}
	if now, ok := again(); ok { // a warning is recorded before the state that it is about
		c.Warning = cmp.Or(exit, now.Warning)
	}
	c.Torn = c.State == cluster.CopyStopped && lazypages.Lost(r.boxes.MemoryRecord(ctid))
	c.Fenced = c.Torn
	r.addGuard(&c, rec)
	return c, true
}

// addGuard adds what the guard knows of a copy.
func (r *Runtime) addGuard(c *node.Copy, rec Record) {
	if s := rec.Spec.Spec; !s.AllShared() && s.Replica == "" {
		return
	}
	c.Guarded = r.Guard().Watched(c.CTID)
	switch {
	case c.State == cluster.CopyStopped:
		c.Guarded = rec.Spec.Spec.HA // it starts under guard only
		c.Fenced = c.Fenced || r.Guard().Killed(c.CTID)
	case c.State == cluster.CopyRunning && c.Guarded && guard.Frozen(r.boxes.Cgroups().OuterFreezer(c.CTID)):
		c.State = cluster.CopyFrozen
	}
}
