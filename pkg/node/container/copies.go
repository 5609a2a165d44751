package container

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/guard"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
)

// Copies implements [node.Runtime]: live copies, then staged ones (those of Create are "creating"), then retired ones.
func (r *Runtime) Copies(ctx context.Context) ([]node.Copy, error) {
	var all []node.Copy
	for _, list := range []func() ([]node.Copy, error){r.liveCopies, r.stagedCopies, r.retiredCopies} {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		cs, err := list()
		if err != nil {
			return nil, fmt.Errorf("list copies: %w", err)
		}
		all = append(all, cs...)
	}
	return all, nil
}

func (r *Runtime) liveCopies() ([]node.Copy, error) {
	es, err := os.ReadDir(r.privateDir())
	if err != nil {
		return nil, err
	}
	cs := make([]node.Copy, 0, len(es))
	here, records, allAlive := make(map[string]bool, len(es)), stampOf(r.confDir()), r.watch.allAlive()
	for _, e := range es {
		ctid := e.Name()
		if (!e.IsDir() && e.Type()&fs.ModeSymlink == 0) || strings.HasPrefix(ctid, ".") || r.foreign(ctid) {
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

// foreign reports whether a directory belongs to no container, such as lost+found where the roots have a file system of their own.
func (r *Runtime) foreign(name string) bool {
	if cluster.ValidateCTID(name) == nil {
		return false
	}
	_, err := os.Lstat(r.confPath(name))
	return errors.Is(err, fs.ErrNotExist)
}

// liveCopy looks at one copy. The record first: a start is noted in it once init runs, so the new generation together with "stopped" means that
// the container has run and ended.
func (r *Runtime) liveCopy(ctid string) (c node.Copy, ok bool) {
	rec, ok, err := r.held(ctid)
	if err != nil {
		r.log.Warn("a copy cannot be read", "ctid", ctid, "err", err)
		return node.Copy{CTID: ctid, State: cluster.CopyFailed}, true
	}
	if !ok {
		return c, false
	}
	_, wasStarting := r.starting.Load(ctid)
	lc, st, pid, err := r.running(ctid)
	if err != nil {
		r.log.Warn("a copy's state cannot be read", "ctid", ctid, "err", err)
	}
	c = node.Copy{CTID: ctid, Epoch: rec.Epoch, RunGen: rec.RunGen, SpecGen: rec.SpecGen, State: cluster.CopyStopped, Omitted: rec.Omitted}
	if _, starting := r.starting.Load(ctid); starting || wasStarting {
		st, lc = libcontainer.Stopped, nil // the start may still fail
	}
	switch st {
	case libcontainer.Stopped:
		var patience time.Duration
		if lc != nil { // it has only just ended
			patience = statusPatience
		}
		if r.wantsReboot(rec, patience) {
			c.RunGen--
		} else if now, ok, _ := r.held(ctid); ok { // the restart after a reboot may have begun since the first look
			c.RunGen = min(c.RunGen, now.RunGen)
		}
	case libcontainer.Running:
		c.State, c.Pid = cluster.CopyRunning, pid
	case libcontainer.Paused:
		c.State, c.Pid = cluster.CopyFrozen, pid
	}
	c.Torn = c.State == cluster.CopyStopped && lazypages.Lost(r.memoryRecord(ctid))
	c.Fenced = c.Torn
	r.addGuard(&c, rec)
	return c, true
}

// addGuard adds what the guard knows of a copy.
func (r *Runtime) addGuard(c *node.Copy, rec Record) {
	if r.guard == nil || rec.Spec.Spec.Storage == "" {
		return
	}
	c.Guarded = r.guard.Watched(c.CTID)
	switch {
	case c.State == cluster.CopyStopped:
		c.Guarded = rec.Spec.Spec.HA // it starts under guard only
		c.Fenced = c.Fenced || r.guard.Killed(c.CTID)
	case c.State == cluster.CopyRunning && c.Guarded && guard.Frozen(r.outerFreezer(c.CTID)):
		c.State = cluster.CopyFrozen
	}
}

func (r *Runtime) stagedCopies() ([]node.Copy, error) {
	es, err := os.ReadDir(r.stagingBase())
	if err != nil {
		return nil, err
	}
	var cs []node.Copy
	for _, e := range es {
		ctid, attempt, ok := strings.Cut(e.Name(), ".")
		if !ok || !isCTID(ctid) {
			continue
		}
		rec, err := readRecord(stageRecord(r.stageDir(ctid, attempt)))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			r.log.Warn("a staged copy cannot be read", "ctid", ctid, "attempt", attempt, "err", err)
		}
		c := node.Copy{CTID: ctid, Epoch: rec.Epoch, State: cluster.CopyStaged}
		if attempt == createAttempt {
			c.State = cluster.CopyCreating
		}
		cs = append(cs, c)
	}
	return cs, nil
}

func (r *Runtime) retiredCopies() ([]node.Copy, error) {
	es, err := os.ReadDir(r.retiredBase())
	if err != nil {
		return nil, err
	}
	var cs []node.Copy
	for _, e := range es {
		ctid, epoch, ok := strings.Cut(e.Name(), ".")
		n, err := strconv.ParseUint(epoch, 10, 64)
		if !ok || err != nil || !isCTID(ctid) {
			continue
		}
		cs = append(cs, node.Copy{CTID: ctid, Epoch: cluster.Epoch(n), State: cluster.CopyRetired})
	}
	return cs, nil
}
