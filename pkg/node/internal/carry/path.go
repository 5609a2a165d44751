package carry

import (
	"errors"
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Open opens a path as the process sees it. Symbolic links cannot lead out of its root.
func (p *Process) Open(name string, flags int) (int, error) {
	root, err := unix.Open(p.Proc("root"), unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	defer unix.Close(root)
	return OpenInRoot(root, name, flags)
}

// OpenInRoot is [Process.Open] for an open root.
func OpenInRoot(root int, name string, flags int) (int, error) {
	how := unix.OpenHow{Flags: uint64(flags | unix.O_CLOEXEC), Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS}
	for try := 0; ; try++ {
		fd, err := unix.Openat2(root, name, &how)
		if err == nil {
			return fd, nil
		}
		if err != unix.EAGAIN || try == 100 { // any rename on the host can interrupt the lookup
			return -1, &os.PathError{Op: "open", Path: strconv.Quote(name), Err: err}
		}
	}
}

// At calls use with the open parent directory of a path, and its last element.
func (p *Process) At(name string, use func(dir int, base string) error) error {
	name = path.Clean("/" + name)
	dir, err := p.Open(path.Dir(name), unix.O_PATH|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	return use(dir, "./"+path.Base(name))
}

// Lstat is lstat as the process sees it.
func (p *Process) Lstat(name string) (st unix.Stat_t, err error) {
	err = p.At(name, func(dir int, base string) error { return unix.Fstatat(dir, base, &st, unix.AT_SYMLINK_NOFOLLOW) })
	return st, err
}

// Roots returns a process of each mount namespace that is not in a chroot, init first.
func (g *Guest) Roots() ([]*Process, error) {
	type key struct{}
	return Snapshot(g, key{}, func() (roots []*Process, err error) {
		all, err := g.Processes()
		seen := map[string]bool{}
		for _, p := range all {
			if ns, err := p.Namespace("mnt"); err == nil && !seen[ns] {
				if root, _ := os.Readlink(p.Proc("root")); root == "/" {
					seen[ns], roots = true, append(roots, p)
				}
			}
		}
		return roots, err
	})
}

// Locate returns one of [Guest.Roots] for which a path leads to a file, nil if there is none.
func (g *Guest) Locate(name string, file unix.Stat_t) *Process {
	roots, _ := g.Roots() // whoever has the file has listed the processes
	for _, p := range roots {
		if st, err := p.Lstat(name); err == nil && st.Dev == file.Dev && st.Ino == file.Ino {
			return p
		}
	}
	return nil
}

// OwnPath is the path in /proc of one of the agent's descriptors.
func OwnPath(fd int) string { return "/proc/self/fd/" + strconv.Itoa(fd) }

// Mounts is a snapshot of the mounts that a process sees; none if it has exited.
func (g *Guest) Mounts(p *Process) ([]*mountinfo.Info, error) {
	type key int
	return Snapshot(g, key(p.PID), func() ([]*mountinfo.Info, error) {
		text, err := proc.ReadFile(p.Proc("mountinfo"))
		if err != nil && !Gone(err) && !errors.Is(err, unix.EINVAL) {
			return nil, err
		}
		return mountinfo.GetMountsFromReader(strings.NewReader(text), nil)
	})
}

// PeerGroup returns the number in a mount's optional field "shared" or "master", or "".
func PeerGroup(m *mountinfo.Info, field string) string {
	for f := range strings.FieldsSeq(m.Optional) {
		if id, ok := strings.CutPrefix(f, field+":"); ok {
			return id
		}
	}
	return ""
}

// Within tells whether a clean path is a directory's, or one below it.
func Within(name, dir string) bool {
	return strings.HasPrefix(name+"/", strings.TrimSuffix(dir, "/")+"/")
}
