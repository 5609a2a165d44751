package cgtree

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// Twins are restored by one unit, and get their cgroups from another.
func TestInitStaysWhereItWasPut(t *testing.T) {
	dir, g := t.TempDir(), &carry.Guest{Init: os.Getpid()}
	defer g.Close()
	unit := func() *Unit {
		u := NewUnit(func(cluster.Container) (string, bool) { return dir, true })
		u.Tree = Tree{{Path: "."}}
		return u
	}
	procs, early, last := filepath.Join(dir, "cgroup.procs"), unit(), unit()
	empty := func() error { return os.WriteFile(procs, nil, 0o600) }
	if err := errors.Join(empty(), early.Restore(g, carry.Restored), last.Restore(g, carry.Restored), last.Restore(g, carry.Held), empty()); err != nil {
		t.Fatal(err)
	}
	time.Sleep(100 * time.Millisecond) // in which nothing is to happen
	if moved, err := os.ReadFile(procs); err != nil || len(moved) > 0 {
		t.Errorf("%q was moved afterwards (%v)", moved, err)
	}
}
