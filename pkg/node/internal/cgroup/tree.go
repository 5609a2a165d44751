// Package cgroup owns the cgroups of containers, on v1 and v2: where they are, their limits and their freezer.
package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/opencontainers/cgroups"
	_ "github.com/opencontainers/cgroups/devices" // lets the managers write device rules
	"github.com/opencontainers/cgroups/manager"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cglimit"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

const (
	// Mount is where the hierarchies are.
	Mount = cglimit.Mount

	// Delegated is the subtree that systemd delegates to the agent through vzcluster-containers.service.
	Delegated = "machine.slice/vzcluster-containers.service"
)

// Tree is the part of the hierarchies that a host's containers are in.
type Tree struct {
	parent     string
	oldParents []string // under which a previous agent started containers
	nested     sync.Map // bool by CTID: see Nested
	protected  protection
}

// Open prepares the delegated subtree, if that is the parent. existing has, by CTID, the cgroups of the containers that run.
func Open(parent string, existing map[string]string) (*Tree, error) {
	t := &Tree{parent: parent}
	for ctid, path := range existing {
		t.nested.Store(ctid, filepath.Base(path) == innerCgroup)
		if i := strings.LastIndex(path+"/", "/"+ctid+"/"); i > 0 {
			t.addOldParent(path[1:i])
		}
	}
	if parent != Delegated {
		return t, nil
	}
	t.addOldParent("vzcluster") // a container that is still migrating here has no state file yet
	if err := vacate(filepath.Join(Mount, Delegated)); err != nil {
		return nil, fmt.Errorf("prepare cgroup %s: %w", Delegated, err)
	}
	return t, nil
}

func (t *Tree) addOldParent(parent string) {
	if parent != t.parent && !slices.Contains(t.oldParents, parent) {
		t.oldParents = append(t.oldParents, parent)
	}
}

// vacate moves the placeholder process of a delegating unit into a leaf: a v2 cgroup with processes cannot enable controllers for its children.
func vacate(dir string) error {
	if !cgroups.IsCgroup2UnifiedMode() {
		return nil
	}
	pids, err := cgroups.GetPids(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	leaf := filepath.Join(dir, "placeholder")
	for _, pid := range pids {
		err = errors.Join(err, os.MkdirAll(leaf, 0o755), cgroups.WriteCgroupProc(leaf, pid))
	}
	return err
}

// Path is a container's outermost cgroup. A container that was started under another parent stays there until it stops or migrates: its cgroup
// namespace and memory charges cannot be moved.
func (t *Tree) Path(ctid string) string {
	for _, parent := range t.oldParents {
		for _, root := range Roots() {
			if _, err := os.Stat(filepath.Join(root, parent, ctid)); err == nil {
				return filepath.Join("/", parent, ctid)
			}
		}
	}
	return "/" + t.parent + "/" + ctid
}

// Nested tells whether there is a cgroup around that of a container's tasks, which only the guard freezes: for one that may fail over. It
// stays as it is for as long as the cgroups exist.
func (t *Tree) Nested(c cluster.Container) bool {
	want := c.Spec.SharedStorage() != "" || c.Spec.HA
	if has, known := t.nested.Load(c.CTID); known && has != want && t.Exists(c.CTID) {
		return !want
	}
	t.nested.Store(c.CTID, want)
	return want
}

// TaskPath is the cgroup that a container's tasks are in.
func (t *Tree) TaskPath(c cluster.Container) string {
	if !t.Nested(c) {
		return t.Path(c.CTID)
	}
	return filepath.Join(t.Path(c.CTID), innerCgroup)
}

const innerCgroup = "ct"

// OuterFreezer is the directory by which the guard freezes a container.
func (t *Tree) OuterFreezer(ctid string) string {
	if root := "/sys/fs/cgroup/freezer"; Mode() != "v2" {
		return filepath.Join(root, t.Path(ctid))
	}
	return filepath.Join("/sys/fs/cgroup", t.Path(ctid))
}

// Roots are the directories that hold our parent: one per hierarchy of v1, the unified one last.
func Roots() []string {
	if cgroups.IsCgroup2UnifiedMode() {
		return []string{"/sys/fs/cgroup"}
	}
	var roots []string
	es, _ := os.ReadDir("/sys/fs/cgroup")
	for _, e := range es {
		if e.IsDir() {
			roots = append(roots, filepath.Join("/sys/fs/cgroup", e.Name()))
		}
	}
	return roots
}

// Mode is v1, v2 or hybrid.
func Mode() string {
	switch {
	case cgroups.IsCgroup2UnifiedMode():
		return "v2"
	case cgroups.IsCgroup2HybridMode():
		return "hybrid"
	}
	return "v1"
}

// RemoveParent removes the cgroup, in all hierarchies, that a runtime with this parent made for its containers. It must be empty: this
// is called when the host's last container is gone, by whoever takes the whole host down. What is above it may be others' and stays.
func RemoveParent(parent string) error {
	var errs []error
	for _, root := range Roots() {
		if err := os.Remove(filepath.Join(root, filepath.Clean("/"+parent))); err != nil && !errors.Is(err, os.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// Manager returns the manager of a container's cgroups, whether they exist or not.
func (t *Tree) Manager(c cluster.Container) (cgroups.Manager, error) {
	m, err := manager.New(&cgroups.Cgroup{Path: t.TaskPath(c), Resources: Resources(c.Spec)})
	if err != nil {
		return nil, fmt.Errorf("cgroups of %s: %w", c.CTID, err)
	}
	return m, nil
}

// Exists tells whether a container has a cgroup, so that something of it may still run.
func (t *Tree) Exists(ctid string) bool { return sys.IsDir(t.OuterFreezer(ctid)) }

// initScope is the cgroup that systemd moves itself to. On cgroup v2 exec uses it from the start: with a process in its root cgroup, a booting systemd
// cannot enable controllers, and silently runs all services without their limits.
const initScope = "init.scope"

// MakeInitScope creates that cgroup as if the container's root had done it.
func MakeInitScope(cgroup string, owner int) error {
	if !cgroups.IsCgroup2UnifiedMode() {
		return nil
	}
	dir := filepath.Join(cgroup, initScope)
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	files, err := os.ReadDir(dir)
	for _, f := range files {
		err = errors.Join(err, os.Chown(filepath.Join(dir, f.Name()), owner, owner))
	}
	return errors.Join(err, os.Chown(dir, owner, owner))
}

// ForExec is the SubCgroupPaths of a process that joins the container with this cgroup.
func ForExec(path string) map[string]string {
	if cgroups.IsCgroup2UnifiedMode() && sys.IsDir(filepath.Join(Mount, path, initScope)) {
		return map[string]string{"": initScope}
	}
	return nil
}
