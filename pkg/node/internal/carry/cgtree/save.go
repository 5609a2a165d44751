package cgtree

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/internal/asleep"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// UnsupportedError names a cgroup that cannot be carried.
type UnsupportedError struct{ Path, Why string }

func (e *UnsupportedError) Error() string { return fmt.Sprintf("cgroup %q %s", e.Path, e.Why) }

// Save reads the tree below dir. It skips cgroups and processes that vanish meanwhile, so it can also check a running container.
func Save(dir string) (Tree, error) {
	var t Tree
	err := t.add(dir, ".")
	return t, err
}

func (t *Tree) add(root, path string) error {
	dir := filepath.Join(root, path)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	c, err := readCgroup(dir, path, entries)
	if err != nil {
		return err
	}
	*t = append(*t, c)
	for _, e := range entries {
		if !e.IsDir() {
			continue
		}
		if err := t.add(root, filepath.Join(path, e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ENODEV) {
			return err
		}
	}
	return nil
}

func readCgroup(dir, path string, entries []fs.DirEntry) (c Cgroup, err error) {
	c = Cgroup{Path: path, Owners: map[string]Owner{}, Settings: map[string]string{}}
	if path != "." {
		if err := errors.Join(c.readSettings(dir, entries), c.readOwners(dir)); err != nil {
			return c, err
		}
	}
	controllers, err := read(dir, "cgroup.subtree_control")
	if err != nil {
		return c, err
	}
	c.Controllers = strings.Fields(controllers)
	if c.Xattrs, err = readXattrs(dir); err != nil {
		return c, err
	}
	pids, err := members(dir)
	for _, pid := range pids {
		if id, ok := containerPid(pid); ok {
			c.Members = append(c.Members, id)
		}
	}
	return c, err
}

// unsupported are the files that must have a given value.
var unsupported = map[string]struct{ want, why string }{
	"cgroup.type":   {"domain", "is in threaded mode"},
	"cgroup.freeze": {"0", "is frozen"},
	"io.max":        {"", "has an I/O limit for a device of this host"},
}

func (c *Cgroup) readSettings(dir string, entries []fs.DirEntry) error {
	for _, e := range entries {
		initial, carried := settings[e.Name()]
		rule, checked := unsupported[e.Name()]
		if e.IsDir() || !carried && !checked {
			continue
		}
		switch value, err := read(dir, e.Name()); {
		case err != nil:
			return err
		case checked && value != rule.want:
			return &UnsupportedError{c.Path, rule.why}
		case strings.Contains(value, "\n"):
			return &UnsupportedError{c.Path, "has an I/O weight for a device of this host"}
		case carried && value != initial:
			c.Settings[e.Name()] = value
		}
	}
	if c.Settings["cpu.idle"] == "1" {
		delete(c.Settings, "cpu.weight") // it is derived then, and cannot be written
	}
	return nil
}

func (c *Cgroup) readOwners(dir string) error {
	var st unix.Stat_t
	if err := unix.Stat(filepath.Join(dir, "cgroup.type"), &st); err != nil {
		return err
	}
	c.Creator = Owner{int(st.Uid), int(st.Gid)}
	for _, name := range delegated {
		if err := unix.Stat(filepath.Join(dir, name), &st); err != nil {
			return err
		}
		if o := (Owner{int(st.Uid), int(st.Gid)}); o != c.Creator {
			c.Owners[name] = o
		}
		if name == "." {
			c.Mode = st.Mode & 0o777
		}
	}
	return nil
}

// readXattrs returns those that systemd uses to find a cgroup's unit and invocation.
func readXattrs(dir string) (map[string][]byte, error) {
	names, err := sized(func(b []byte) (int, error) { return unix.Listxattr(dir, b) })
	if err != nil {
		return nil, err
	}
	all := map[string][]byte{}
	for name := range strings.SplitSeq(string(names), "\x00") {
		if !carriedXattr(name) {
			continue
		}
		value, err := sized(func(b []byte) (int, error) { return unix.Getxattr(dir, name, b) })
		if err != nil && !errors.Is(err, unix.ENODATA) {
			return nil, err
		}
		all[name] = value
	}
	return all, nil
}

func carriedXattr(name string) bool {
	return strings.HasPrefix(name, "user.") || strings.HasPrefix(name, "trusted.")
}

// sized calls get with a growing buffer until the result fits.
func sized(get func([]byte) (int, error)) ([]byte, error) {
	for size := 256; ; size *= 16 {
		b := make([]byte, size)
		if n, err := get(b); !errors.Is(err, unix.ERANGE) {
			return b[:max(n, 0)], err
		}
	}
}

// members returns the host pids of the processes directly in a cgroup.
func members(dir string) (pids []int, err error) {
	procs, err := read(dir, "cgroup.procs")
	for field := range strings.FieldsSeq(procs) {
		if pid, _ := strconv.Atoi(field); pid > 0 {
			pids = append(pids, pid)
		}
	}
	return pids, err
}

// containerPid translates a host pid. ok is false for a process of the host, such as CRIU, and for one that has ended.
func containerPid(pid int) (id int, ok bool) {
	if p := asleep.Of(pid); p != nil {
		return p.ID, true
	}
	status, _ := proc.Read(pid, "status")
	if ids := proc.IDs(status); len(ids) > 1 {
		return ids[1], true
	}
	return 0, false
}

func read(dir, name string) (string, error) {
	text, err := proc.ReadFile(filepath.Join(dir, name))
	return strings.TrimSpace(text), err
}

func write(dir, name string, value any) error {
	f, err := quick.Open(filepath.Join(dir, name), os.O_WRONLY)
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(f, value)
	return errors.Join(err, f.Close())
}
