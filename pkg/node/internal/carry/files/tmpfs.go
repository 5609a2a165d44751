package files

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/census"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// Tmpfs is the unit for what the archives of a tmpfs lack: extended attributes, ACLs, exact times, and the files of closed sockets.
type Tmpfs struct{ Mounts []tmpfsMount }

type tmpfsMount struct {
	PID   int // who sees it
	Path  string
	Files []attributes
}

type attributes struct {
	Name         string
	Atime, Mtime int64
	FarTimes     []unix.Timespec // both again, if nanoseconds since 1970 cannot hold one of them
	Xattrs       map[string][]byte
	Socket       *socketFile
}

// Name implements [carry.Unit].
func (*Tmpfs) Name() string { return "tmpfs" }

// maxTmpfsPath is the longest path below the mount point of a tmpfs, in bytes. The tar that CRIU runs cannot unpack much more.
const maxTmpfsPath = 4000

// Count implements [carry.Counter]. It walks, since a tmpfs without a limit on inodes does not count them.
func (*Tmpfs) Count(g *carry.Guest, c *census.Counts) error {
	return eachTmpfs(g, func(m *tmpfsMount, device uint64) (visited bool, err error) {
		err = m.walk(g, device, func(fd int, name string, _ *unix.Stat_t) error {
			visited = true
			return cmp.Or(c.Add(census.TmpfsFiles, 1), c.Add(census.Paths, len(name)), carry.CountXattrs(c, carry.OwnPath(fd)))
		})
		if _, many := errors.AsType[census.TooMany](err); !many {
			err = nil // Detect says what is wrong with it
		}
		return visited, err
	})
}

// Detect implements [carry.Detector].
func (*Tmpfs) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	err = eachTmpfs(g, func(m *tmpfsMount, device uint64) (visited bool, err error) {
		err = m.walk(g, device, func(_ int, name string, _ *unix.Stat_t) error {
			if visited = true; len(name) <= maxTmpfsPath {
				return nil
			}
			reason := fmt.Sprintf("a path in a tmpfs is longer than %d bytes: %s", maxTmpfsPath, fstree.Quote(path.Join(m.Path, name)))
			found = append(found, g.Stable(cluster.Blocker{Code: "tmpfs", Reason: reason, Remedy: "remove or move it, or " + carry.RestartRemedy}))
			return fs.SkipAll
		})
		if err == fs.SkipAll || carry.Gone(err) || errors.Is(err, unix.ENOTDIR) {
			err = nil
		}
		return visited, err
	})
	return found, err
}

// Save implements [carry.Saver].
func (u *Tmpfs) Save(g *carry.Guest) error {
	return eachTmpfs(g, func(m *tmpfsMount, device uint64) (bool, error) {
		err := u.read(g, m, device)
		if len(m.Files) > 0 {
			u.Mounts = append(u.Mounts, *m)
		}
		return len(m.Files) > 0, err
	})
}

// eachTmpfs offers the mounts of each tmpfs until visit has reached one.
func eachTmpfs(g *carry.Guest, visit func(m *tmpfsMount, device uint64) (reached bool, err error)) error {
	roots, err := g.Roots()
	type tree struct {
		minor int
		root  string
	}
	seen := map[tree]bool{}
	for _, p := range roots {
		mounts, err := g.Mounts(p)
		if err != nil {
			return err
		}
		for _, m := range mounts {
			// A read-only mount of a part is one of the host's masks, or a second view.
			partial := m.Root != "/" && (strings.HasPrefix(m.Options, "ro") || strings.HasPrefix(m.Mountpoint, "/proc/"))
			if m.FSType != "tmpfs" || m.Mountpoint == "/" || partial || seen[tree{m.Minor, "/"}] || seen[tree{m.Minor, m.Root}] {
				continue
			}
			reached, err := visit(&tmpfsMount{PID: p.PID, Path: m.Mountpoint}, unix.Mkdev(uint32(m.Major), uint32(m.Minor)))
			if err != nil && !absent(err) {
				return fmt.Errorf("%q: %w", m.Mountpoint, err)
			}
			seen[tree{m.Minor, m.Root}] = reached
		}
	}
	return err
}

func (m *tmpfsMount) open(g *carry.Guest) (int, error) {
	p, err := g.Process(m.PID)
	if err != nil {
		return -1, err
	}
	return p.Open(m.Path, unix.O_PATH)
}

func (m *tmpfsMount) walk(g *carry.Guest, device uint64, visit func(fd int, name string, st *unix.Stat_t) error) error {
	top, err := m.open(g)
	if err != nil {
		return err
	}
	defer unix.Close(top)
	return walk(top, ".", func(fd int, name string, st *unix.Stat_t) error {
		if st.Dev != device || name == "." && st.Mode&unix.S_IFMT != unix.S_IFDIR { // it is covered, or a single file
			return unix.EXDEV
		}
		if err := g.Err(); err != nil {
			return err
		}
		return visit(fd, name, st)
	})
}

func (u *Tmpfs) read(g *carry.Guest, m *tmpfsMount, device uint64) error {
	return m.walk(g, device, func(fd int, name string, st *unix.Stat_t) (err error) {
		if len(name) > maxTmpfsPath {
			return fmt.Errorf("%s: %w", fstree.Quote(name), unix.ENAMETOOLONG)
		}
		if st.Mode&unix.S_IFMT == unix.S_IFCHR { // the host makes these
			return nil
		}
		a := attributes{Name: name, Atime: st.Atim.Nano(), Mtime: st.Mtim.Nano()}
		if unix.NsecToTimespec(a.Atime) != st.Atim || unix.NsecToTimespec(a.Mtime) != st.Mtim {
			a.FarTimes = []unix.Timespec{st.Atim, st.Mtim}
		}
		if st.Mode&unix.S_IFMT == unix.S_IFSOCK {
			a.Socket = &socketFile{st.Uid, st.Gid, st.Mode}
		}
		if a.Xattrs, err = readXattrs(carry.OwnPath(fd)); len(a.Xattrs) > 0 {
			g.Require(u, "extended attributes in a tmpfs")
		}
		m.Files = append(m.Files, a)
		return err
	})
}

func readXattrs(file string) (map[string][]byte, error) {
	if n, _ := unix.Listxattr(file, nil); n <= 0 {
		return nil, nil
	}
	buf := make([]byte, 64<<10) // the kernel's limit for a list and for a value
	n, err := unix.Listxattr(file, buf)
	if err != nil {
		return nil, err
	}
	all := map[string][]byte{}
	for name := range strings.SplitSeq(string(buf[:n]), "\x00") {
		if carry.GuestXattr(name) {
			if n, err = unix.Getxattr(file, name, buf); err != nil {
				return nil, err
			}
			all[name] = append([]byte{}, buf[:n]...)
		}
	}
	return all, nil
}

func writeXattrs(file string, all map[string][]byte) error {
	for name, value := range all {
		if !carry.GuestXattr(name) {
			continue
		}
		if err := unix.Setxattr(file, name, value, 0); err != nil {
			return fmt.Errorf("set %q: %w", name, err)
		}
	}
	return nil
}

// Restore implements [carry.Restorer].
func (u *Tmpfs) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Held {
		return nil
	}
	for _, m := range u.Mounts {
		if err := m.restore(g); err != nil {
			return fmt.Errorf("%q: %w", m.Path, err)
		}
	}
	return nil
}

func (m *tmpfsMount) restore(g *carry.Guest) error {
	top, err := m.open(g)
	if err != nil {
		return err
	}
	defer unix.Close(top)
	if !readOnly(top) {
		return m.restoreAt(g, top)
	}
	p, err := g.Process(m.PID)
	if err != nil {
		return err
	}
	return throughWritable(g, p, top, func(top int) error { return m.restoreAt(g, top) })
}

func (m *tmpfsMount) restoreAt(g *carry.Guest, top int) error {
	for _, a := range m.Files { // first, since it changes the times of directories
		if err := a.Socket.restore(g, top, a.Name); err != nil && !absent(err) {
			return fmt.Errorf("%q: %w", a.Name, err)
		}
	}
	for _, a := range m.Files {
		if err := a.restore(top); err != nil && !absent(err) {
			return fmt.Errorf("%q: %w", a.Name, err)
		}
	}
	return nil
}

func (a attributes) restore(top int) error {
	fd, err := beneath(top, a.Name)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := writeXattrs(carry.OwnPath(fd), a.Xattrs); err != nil {
		return err
	}
	times := a.FarTimes
	if times == nil {
		times = []unix.Timespec{unix.NsecToTimespec(a.Atime), unix.NsecToTimespec(a.Mtime)}
	}
	err = unix.UtimesNanoAt(fd, "", times, unix.AT_EMPTY_PATH)
	if errors.Is(err, unix.EROFS) {
		return nil
	}
	return err
}
