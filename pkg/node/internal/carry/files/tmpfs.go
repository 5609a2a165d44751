package files

import (
	"errors"
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// Tmpfs is the unit for what the archives of a tmpfs lack: extended attributes, ACLs and exact times.
type Tmpfs struct{ Mounts []tmpfsMount }

type tmpfsMount struct {
	PID   int // who sees it
	Path  string
	Files []attributes
}

type attributes struct {
	Name         string
	Atime, Mtime int64
	Xattrs       map[string][]byte
}

// Name implements [carry.Unit].
func (*Tmpfs) Name() string { return "tmpfs" }

// Save implements [carry.Saver].
func (u *Tmpfs) Save(g *carry.Guest) error {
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
			saved := tmpfsMount{PID: p.PID, Path: m.Mountpoint}
			if err := u.read(g, &saved, unix.Mkdev(uint32(m.Major), uint32(m.Minor))); err != nil && !absent(err) {
				return fmt.Errorf("%q: %w", m.Mountpoint, err)
			}
			if len(saved.Files) > 0 {
				seen[tree{m.Minor, m.Root}], u.Mounts = true, append(u.Mounts, saved)
			}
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

func (u *Tmpfs) read(g *carry.Guest, m *tmpfsMount, device uint64) error {
	top, err := m.open(g)
	if err != nil {
		return err
	}
	defer unix.Close(top)
	return walk(top, ".", func(fd int, name string, st *unix.Stat_t) (err error) {
		if st.Dev != device || name == "." && st.Mode&unix.S_IFMT != unix.S_IFDIR { // it is covered, or a single file
			return unix.EXDEV
		}
		if st.Mode&unix.S_IFMT == unix.S_IFCHR { // the host makes these
			return nil
		}
		a := attributes{Name: name, Atime: st.Atim.Nano(), Mtime: st.Mtim.Nano()}
		if a.Xattrs, err = readXattrs(carry.OwnPath(fd)); len(a.Xattrs) > 0 {
			g.Require(u, "extended attributes in a tmpfs")
		}
		m.Files = append(m.Files, a)
		return err
	})
}

// guestXattr excludes what belongs to the host, such as security labels.
func guestXattr(name string) bool {
	return name != "" && (name == "security.capability" || !strings.HasPrefix(name, "security."))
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
		if guestXattr(name) {
			if n, err = unix.Getxattr(file, name, buf); err != nil {
				return nil, err
			}
			all[name] = append([]byte{}, buf[:n]...)
		}
	}
	return all, nil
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
	for _, a := range m.Files {
		if err := a.restore(top); err != nil && !absent(err) { // archives omit the files of sockets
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
	for name, value := range a.Xattrs {
		if !guestXattr(name) {
			continue
		}
		if err := unix.Setxattr(carry.OwnPath(fd), name, value, 0); err != nil {
			return fmt.Errorf("set %q: %w", name, err)
		}
	}
	err = unix.UtimesNanoAt(fd, "", []unix.Timespec{unix.NsecToTimespec(a.Atime), unix.NsecToTimespec(a.Mtime)}, unix.AT_EMPTY_PATH)
	if errors.Is(err, unix.EROFS) {
		return nil
	}
	return err
}
