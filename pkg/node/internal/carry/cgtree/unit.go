package cgtree

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/census"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// Unit migrates the tree.
type Unit struct {
	Tree Tree // nil: nothing was delegated

	early  Tree // that of twins; nil: there are none
	locate Locate
}

// Locate returns a container's v2 cgroup on this node, and whether the container was started with it delegated.
type Locate func(cluster.Container) (dir string, delegated bool)

// NewUnit returns a unit for one migration.
func NewUnit(locate Locate) *Unit { return &Unit{locate: locate} }

// Name implements [carry.Unit].
func (*Unit) Name() string { return "cgroups" }

func (u *Unit) read(g *carry.Guest) (Tree, error) {
	dir, delegated := u.locate(g.Container)
	if !delegated {
		return nil, nil
	}
	return Save(dir)
}

// Count implements [carry.Counter].
func (u *Unit) Count(g *carry.Guest, c *census.Counts) error {
	dir, delegated := u.locate(g.Container)
	if !delegated {
		return nil
	}
	stat, err := os.ReadFile(filepath.Join(dir, "cgroup.stat"))
	_, text, _ := strings.Cut(string(stat), "nr_descendants ")
	text, _, _ = strings.Cut(text, "\n")
	n, _ := strconv.Atoi(text) // the kernel prints a number
	if err := cmp.Or(err, c.Add(census.Cgroups, n)); err != nil {
		return err
	}
	return filepath.WalkDir(dir, func(name string, e fs.DirEntry, gone error) error {
		if gone != nil || !e.IsDir() {
			return nil
		}
		return cmp.Or(g.Err(), carry.CountXattrs(c, name))
	})
}

// Detect implements [carry.Detector].
func (u *Unit) Detect(g *carry.Guest) ([]cluster.Blocker, error) {
	_, err := u.read(g)
	if e, ok := errors.AsType[*UnsupportedError](err); ok {
		return []cluster.Blocker{{Code: "cgroup", Reason: e.Error(), Remedy: "undo that, or " + carry.RestartRemedy}}, nil
	}
	return nil, err
}

// Save implements [carry.Saver].
func (u *Unit) Save(g *carry.Guest) (err error) {
	if u.Tree, err = u.read(g); u.Tree != nil {
		g.Require(u, "a systemd guest")
	}
	return err
}

// Since implements [carry.Follower]. Twins wait in [Tree.Leaf], and their cgroups have no limits yet.
func (u *Unit) Since(early carry.Unit, _ func(carry.Ref) bool) error {
	if u.early = early.(*Unit).Tree; len(u.early) == 0 && len(u.Tree) == 0 {
		return nil
	}
	if len(u.early) == 0 || len(u.Tree) == 0 || u.early.Leaf("") != u.Tree.Leaf("") {
		return errors.New("init has another cgroup")
	}
	had := u.early.byPath()
	for _, c := range u.Tree {
		lost := slices.ContainsFunc(had[c.Path].Controllers, func(name string) bool { return !slices.Contains(c.Controllers, name) })
		for name := range had[c.Path].Xattrs {
			_, stays := c.Xattrs[name]
			lost = lost || !stays
		}
		if lost {
			return fmt.Errorf("cgroup %q has lost a controller or an attribute", c.Path)
		}
	}
	return nil
}

// Restore implements [carry.Restorer].
func (u *Unit) Restore(g *carry.Guest, stage carry.Stage) error {
	if u.Tree == nil || stage < carry.Mounted || stage > carry.Held {
		return nil
	}
	dir, _ := u.locate(g.Container)
	if dir == "" {
		return errors.New("this node has no cgroup v2 hierarchy")
	}
	type warming struct{} // twins have one unit for their restore, and one for their update
	endWarm, _ := carry.Keep(g, warming{}, func() (*func(), error) { return new(func() {}), nil })
	(*endWarm)()
	switch stage {
	case carry.Restored:
		*endWarm = keepWarm(u.Tree.Leaf(dir), g.Init)
		g.Defer(*endWarm)
		return nil
	case carry.Held:
		return u.Tree.Populate(dir)
	}
	first, last := int(g.Container.IDBase), int(g.Container.IDBase)+cluster.IDRange-1
	if g.Container.Spec.Privileged {
		last = 1<<32 - 2
	}
	if err := u.Tree.Validate(first, last); err != nil {
		return err
	}
	if u.early != nil {
		return u.Tree.follow(dir, u.early)
	}
	if err := Delegate(dir, first); err != nil {
		return err
	}
	return u.Tree.Make(dir)
}

// keepWarm moves a process to the cgroup that it is in, again and again until end has returned. The first move on a host waits for an RCU
// grace period, 10 ms and more, and those that follow it closely do not.
func keepWarm(dir string, pid int) (end func()) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil && write(dir, "cgroup.procs", pid) == nil {
			sys.Sleep(ctx, 3*time.Millisecond)
		}
	})
	return func() { cancel(); running.Wait() }
}
