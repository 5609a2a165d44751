package cgtree

import (
	"errors"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// Unit migrates the tree.
type Unit struct {
	Tree Tree // nil: nothing was delegated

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

// Restore implements [carry.Restorer].
func (u *Unit) Restore(g *carry.Guest, stage carry.Stage) error {
	if u.Tree == nil || stage != carry.Mounted && stage != carry.Held {
		return nil
	}
	dir, _ := u.locate(g.Container)
	if dir == "" {
		return errors.New("this node has no cgroup v2 hierarchy")
	}
	if stage == carry.Held {
		return u.Tree.Populate(dir)
	}
	first, last := int(g.Container.IDBase), int(g.Container.IDBase)+cluster.IDRange-1
	if g.Container.Spec.Privileged {
		last = 1<<32 - 2
	}
	if err := u.Tree.Validate(first, last); err != nil {
		return err
	}
	if err := Delegate(dir, first); err != nil {
		return err
	}
	return u.Tree.Make(dir)
}
