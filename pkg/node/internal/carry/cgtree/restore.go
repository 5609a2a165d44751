package cgtree

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Validate checks a tree that came from another node: it stays below its root, leaves the root's limits alone, and gives files only to
// the ids from first to last.
func (t Tree) Validate(first, last int) error {
	if len(t) == 0 || len(t) > MaxCgroups+1 || t[0].Path != "." || len(t[0].Settings) > 0 {
		return errors.New("the cgroup tree has no valid root")
	}
	foreign := func(o Owner) bool { return o != Owner{} && (min(o.UID, o.GID) < first || max(o.UID, o.GID) > last) }
	for i, c := range t {
		bad := i > 0 && (!filepath.IsLocal(c.Path) || filepath.Clean(c.Path) == "." || foreign(c.Creator))
		for name, o := range c.Owners {
			bad = bad || foreign(o) || !slices.Contains(delegated, name)
		}
		for name := range c.Settings {
			_, known := settings[name]
			bad = bad || !known
		}
		for name := range c.Xattrs {
			bad = bad || !carriedXattr(name)
		}
		if bad {
			return fmt.Errorf("cgroup %q has a path, owner or setting that a container may not have", c.Path)
		}
	}
	return nil
}

// Leaf is the cgroup below dir in which the container's processes are restored. A cgroup with controllers for its children may hold
// no process, so in that case it is init's.
func (t Tree) Leaf(dir string) string {
	for _, c := range t {
		if len(t[0].Controllers) > 0 && slices.Contains(c.Members, 1) {
			return filepath.Join(dir, c.Path)
		}
	}
	return dir
}

// Make creates the cgroups below dir, before CRIU reopens and watches their files. The processes that are in dir go to [Tree.Leaf].
func (t Tree) Make(dir string) error {
	for _, c := range t[1:] {
		if err := os.Mkdir(filepath.Join(dir, c.Path), 0o755); err != nil {
			return err
		}
	}
	if leaf := t.Leaf(dir); leaf != dir {
		pids, err := members(dir)
		for _, pid := range pids {
			if e := write(leaf, "cgroup.procs", pid); !errors.Is(e, unix.ESRCH) {
				err = errors.Join(err, e)
			}
		}
		if err != nil {
			return err
		}
	}
	for _, c := range t {
		if err := c.configure(filepath.Join(dir, c.Path)); err != nil {
			return fmt.Errorf("cgroup /%s: %w", c.Path, err)
		}
	}
	return nil
}

func (t Tree) byPath() map[string]Cgroup {
	all := make(map[string]Cgroup, len(t))
	for _, c := range t {
		c.Members, c.Settings = nil, nil // see Populate
		all[c.Path] = c
	}
	return all
}

// follow is Make where an earlier tree was made.
func (t Tree) follow(dir string, early Tree) error {
	had, has := early.byPath(), t.byPath()
	for _, c := range slices.Backward(early) {
		if _, stays := has[c.Path]; !stays {
			if err := unix.Rmdir(filepath.Join(dir, c.Path)); err != nil {
				return fmt.Errorf("remove cgroup /%s: %w", c.Path, err)
			}
		}
	}
	changed := map[string]bool{}
	for _, c := range t {
		was, exists := had[c.Path]
		if !exists {
			if err := os.Mkdir(filepath.Join(dir, c.Path), 0o755); err != nil {
				return err
			}
		}
		// The parent's owner is given to all its entries, and its controllers bring files.
		if changed[c.Path] = !reflect.DeepEqual(was, has[c.Path]) || changed[filepath.Dir(c.Path)]; changed[c.Path] {
			if err := c.configure(filepath.Join(dir, c.Path)); err != nil {
				return fmt.Errorf("cgroup /%s: %w", c.Path, err)
			}
		}
	}
	return nil
}

func (c Cgroup) configure(dir string) error {
	if len(c.Controllers) > 0 {
		if err := write(dir, "cgroup.subtree_control", "+"+strings.Join(c.Controllers, " +")); err != nil {
			return fmt.Errorf("enable the controllers %v: %w", c.Controllers, err)
		}
	}
	for name, value := range c.Xattrs {
		if err := unix.Setxattr(dir, name, value, 0); err != nil {
			return fmt.Errorf("set %s: %w", name, err)
		}
	}
	if c.Path == "." {
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	names, err := d.Readdirnames(0) // children too: each gets its own owner afterwards
	for _, name := range append(names, ".") {
		o, ok := c.Owners[name]
		if !ok {
			o = c.Creator
		}
		err = errors.Join(err, unix.Fchownat(int(d.Fd()), name, o.UID, o.GID, 0))
	}
	return errors.Join(err, d.Chmod(os.FileMode(c.Mode).Perm()))
}

// Populate moves the restored processes from [Tree.Leaf] to their cgroups, and then sets the limits.
func (t Tree) Populate(dir string) error {
	leaf := t.Leaf(dir)
	pids, err := members(leaf)
	if err != nil {
		return err
	}
	hostPid := map[int]int{}
	for _, pid := range pids {
		if id, ok := containerPid(pid); ok {
			hostPid[id] = pid
		}
	}
	for _, c := range t {
		at := filepath.Join(dir, c.Path)
		for _, id := range c.Members {
			// A process that was exiting at the source is a zombie here, and in no cgroup.
			if pid, ok := hostPid[id]; ok && at != leaf {
				err = errors.Join(err, write(at, "cgroup.procs", pid))
			}
		}
	}
	for _, c := range t {
		for _, name := range slices.Sorted(maps.Keys(c.Settings)) {
			err = errors.Join(err, write(filepath.Join(dir, c.Path), name, c.Settings[name]))
		}
	}
	return err
}
