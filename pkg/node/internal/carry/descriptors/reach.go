package descriptors

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/lxcfs"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// CRIU opens every file again by its path, in the namespace of its mount. So that path must still lead to it.

// view is one look at the container's mounts.
type view struct {
	guest  *carry.Guest
	mounts map[uint64]*mount // of all namespaces, by id
	depth  int               // of its pid namespace
	mapped map[mapped]bool
}

type mount struct {
	*mountinfo.Info
	root     *carry.Process // sees it
	parent   *mount
	children []*mount
}

type mapped struct {
	namespace, device, inode, path string
	executed                       bool
}

func newView(g *carry.Guest) (*view, error) {
	v := &view{guest: g, mounts: map[uint64]*mount{}, mapped: map[mapped]bool{}}
	roots, err := g.Roots()
	for _, p := range roots {
		v.depth = len(proc.IDs(roots[0].Status))
		all, err := g.Mounts(p)
		if err != nil {
			return nil, err
		}
		for _, m := range all {
			v.mounts[uint64(m.ID)] = &mount{Info: m, root: p}
		}
		for _, info := range all {
			if m, parent := v.mounts[uint64(info.ID)], v.mounts[uint64(info.Parent)]; parent != nil && parent != m {
				m.parent, parent.children = parent, append(parent.children, m)
			}
		}
	}
	return v, err
}

// cover returns a mount that hides a path in m, or nil.
func (m *mount) cover(name string) *mount {
	for below := (*mount)(nil); m != nil; below, m = m, m.parent {
		for _, c := range m.children {
			if c != below && carry.Within(name, c.Mountpoint) {
				return c
			}
		}
		name = m.Mountpoint
	}
	return nil
}

// reach judges the path of a file. use completes "has the file ...".
func (v *view) reach(use, link string, st unix.Statx_t) objection {
	name, deleted := strings.CutSuffix(link, " (deleted)")
	has := fmt.Sprintf("has %s %s", fstree.Quote(name), use)
	m := v.mounts[st.Mnt_id]
	if m == nil {
		return objection{"mount", has + ", on a file system that is not mounted in the container", endIt}
	}
	if c := m.cover(name); c != nil {
		return objection{"mount", fmt.Sprintf("%s, which the mount at %s hides", has, fstree.Quote(c.Mountpoint)), "unmount that, or " + endIt}
	}
	switch m.FSType {
	case lxcfs.FSType, "devpts":
		return objection{}
	case "proc":
		if use == "open" && m.Mountpoint == "/proc" { // it may pass, so it is for Busy
			return objection{}
		}
		return inProc(v.guest, m.root, name, path.Join(m.Root, strings.TrimPrefix(name, m.Mountpoint)), st)
	case "sysfs", "cgroup", "cgroup2":
	default:
		if deleted { // package files judges it
			return objection{}
		}
	}
	if len(link) <= carry.MaxPath && !leadsTo(m.root, name, st) {
		return objection{"path", has + ", which is no longer at that path", endIt}
	}
	return objection{}
}

// execute judges whether the kernel would still let a reachable file be mapped as code, or be made a process's program.
func (v *view) execute(use, link string, st unix.Statx_t, program bool) objection {
	has := fmt.Sprintf("has %s %s", fstree.Quote(link), use)
	switch m := v.mounts[st.Mnt_id]; {
	case slices.Contains(strings.Split(m.Options, ","), "noexec"):
		return objection{"mount", fmt.Sprintf("%s, and %s has since been mounted noexec", has, fstree.Quote(m.Mountpoint)), "mount it with exec, or " + endIt}
	case program && st.Mode&0o111 == 0:
		return objection{"path", has + ", which is no longer executable", "make it executable again, or " + endIt}
	}
	return objection{}
}

func leadsTo(p *carry.Process, name string, file unix.Statx_t) bool {
	st, err := p.Lstat(name)
	return err == nil && st.Ino == file.Ino && st.Dev == unix.Mkdev(file.Dev_major, file.Dev_minor)
}

// memoryObjects have the link of a deleted file, and no path.
var memoryObjects = []string{"/memfd:", "/dev/zero (deleted)", "/SYSV", "/[aio]", "/anon_hugepage", "/secretmem"}

func isMemory(link string) bool {
	return strings.HasSuffix(link, " (deleted)") && slices.ContainsFunc(memoryObjects, func(s string) bool { return strings.HasPrefix(link, s) })
}

// otherFiles judges the files that a process uses without a descriptor.
func (v *view) otherFiles(p *carry.Process) (found []cluster.Blocker) {
	look := func(use, entry string, executed bool) {
		link, err := os.Readlink(p.Proc(entry))
		if st, serr := statx(unix.AT_FDCWD, p.Proc(entry)); err == nil && serr == nil && !isMemory(link) { // else it has exited
			no := v.reach(use, link, st)
			if no.reason == "" && executed {
				no = v.execute(use, link, st, entry == "exe")
			}
			found = append(found, no.against(p)...)
		}
	}
	look("as its working directory", "cwd", false)
	look("as its root directory", "root", false)
	look("as its program", "exe", true)
	namespace, _ := os.Readlink(p.Proc("ns/mnt"))
	maps, _ := proc.Maps(p.Host)
	for m := range maps {
		if id := (mapped{namespace, m.Device, m.Inode, m.Path, strings.Contains(m.Permissions, "x")}); strings.HasPrefix(m.Path, "/") && !v.mapped[id] {
			before := len(found)
			look("mapped", m.Link(), id.executed)
			v.mapped[id] = len(found) == before // so that the same process is blamed at each look
		}
	}
	return found
}

// socketFile judges the file that a unix socket is bound to.
func (v *view) socketFile(s *carry.Socket, fd int) objection {
	if _, err := unix.Getpeername(fd); err == nil && s.Type != unix.SOCK_DGRAM { // it has the name of its listener
		return objection{}
	}
	file, err := carry.OpenSocketFile(fd)
	if err != nil { // it has none
		return objection{}
	}
	defer unix.Close(file)
	link, err := os.Readlink(carry.OwnPath(file))
	st, serr := statx(file, "")
	if err != nil || serr != nil {
		return objection{}
	}
	if no := v.reach("bound as a unix socket", link, st); no.reason != "" || st.Nlink > 0 {
		return no
	}
	// CRIU makes the missing directories of an absolute path for a moment.
	address, _ := unix.Getsockname(fd)
	bound, _ := address.(*unix.SockaddrUnix)
	dir, err := v.mounts[st.Mnt_id].root.Lstat(path.Dir(link))
	if err == nil && dir.Mode&unix.S_IFMT == unix.S_IFDIR || errors.Is(err, unix.ENOENT) && bound != nil && path.IsAbs(bound.Name) {
		return objection{}
	}
	return objection{"socket", fmt.Sprintf("has the unix socket %s, whose directory cannot be recreated", fstree.Quote(link)), endIt}
}
