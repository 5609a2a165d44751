// Package cgtree delegates a cgroup v2 subtree to a container and carries it through a migration: the cgroups, their owners, limits,
// extended attributes and members. The limits of the subtree's root belong to the host and are not touched.
package cgtree

import (
	"errors"
	"os"
	"path/filepath"
)

// MaxCgroups is how many cgroups a container may make.
const MaxCgroups = 4096

// delegated are the files that go with the ownership of a cgroup (cgroup-v2.rst, "Model of Delegation").
var delegated = []string{".", "cgroup.procs", "cgroup.threads", "cgroup.subtree_control"}

// settings are the interface files that are carried, with the value that they have in a new cgroup. Each can be written as it is read.
var settings = map[string]string{
	"cgroup.max.depth": "max", "cgroup.max.descendants": "max",
	"cpu.weight": "100", "cpu.idle": "0", "cpu.max": "max 100000", "cpu.max.burst": "0", "cpuset.cpus": "", "cpuset.mems": "",
	"memory.min": "0", "memory.low": "0", "memory.high": "max", "memory.max": "max", "memory.oom.group": "0",
	"memory.swap.high": "max", "memory.swap.max": "max", "memory.zswap.max": "max", "memory.zswap.writeback": "1",
	"pids.max": "max", "io.weight": "default 100", "io.bfq.weight": "default 100",
}

// Tree lists cgroups, parents first. The first is the root, with the path ".".
type Tree []Cgroup

// Cgroup is one directory of the tree.
type Cgroup struct {
	Path        string
	Creator     Owner            // owns every file that Owners does not name
	Owners      map[string]Owner // of delegated files
	Mode        uint32
	Controllers []string // enabled for its children
	Settings    map[string]string
	Xattrs      map[string][]byte
	Members     []int // pids in the container
}

// Owner holds host ids, which are the same on every node.
type Owner struct {
	UID int
	GID int
}

// Delegate lets a user manage the cgroups below dir.
func Delegate(dir string, owner int) error {
	err := write(dir, "cgroup.max.descendants", MaxCgroups)
	for _, name := range delegated {
		err = errors.Join(err, os.Chown(filepath.Join(dir, name), owner, owner))
	}
	return err
}
