package container

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/cgroups"
)

const (
	cgroupMount = "/sys/fs/cgroup"

	// DelegatedCgroup is the subtree that systemd delegates to the agent through vzcluster-containers.service.
	DelegatedCgroup = "machine.slice/vzcluster-containers.service"
)

// cgroupPath is a container's outermost cgroup. A container that was started under another parent stays there until it stops or migrates: its cgroup
// namespace and memory charges cannot be moved.
func (r *Runtime) cgroupPath(ctid string) string {
	for _, parent := range r.oldParents {
		for _, root := range cgroupRoots() {
			if _, err := os.Stat(filepath.Join(root, parent, ctid)); err == nil {
				return filepath.Join("/", parent, ctid)
			}
		}
	}
	return "/" + r.cfg.CgroupParent + "/" + ctid
}

// openCgroupParent finds the parents of existing containers and prepares the delegated subtree, if that is in use.
func (r *Runtime) openCgroupParent() error {
	entries, err := os.ReadDir(r.stateRoot())
	if err != nil {
		return err
	}
	for _, e := range entries {
		lc, err := r.load(e.Name())
		if lc == nil || err != nil {
			continue // Sweep reports it
		}
		path := lc.Config().Cgroups.Path + "/"
		if i := strings.LastIndex(path, "/"+e.Name()+"/"); i > 0 {
			r.addOldParent(path[1:i])
		}
	}
	if r.cfg.CgroupParent != DelegatedCgroup {
		return nil
	}
	r.addOldParent("vzcluster") // a container that is still migrating here has no state file yet
	if err := vacate(filepath.Join(cgroupMount, DelegatedCgroup)); err != nil {
		return fmt.Errorf("prepare cgroup %s: %w", DelegatedCgroup, err)
	}
	return nil
}

func (r *Runtime) addOldParent(parent string) {
	if parent != r.cfg.CgroupParent && !slices.Contains(r.oldParents, parent) {
		r.oldParents = append(r.oldParents, parent)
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
