package files

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/sockets"
)

// Times is the unit for the modification times that a restore changes on disks: CRIU binds each unix socket again, and makes each
// deleted file for a moment. It also has the sockets' extended attributes, such as an ACL. [Tmpfs] has those in memory.
type Times struct {
	Files []modified

	names []modified // found before the freeze. A directory that gets such a file later has a time of that moment anyway
}

type modified struct {
	PID    int // who sees it
	Name   string
	Time   unix.Timespec
	Xattrs map[string][]byte
}

// Name implements [carry.Unit].
func (*Times) Name() string { return "file-times" }

// Arm implements [carry.Armer].
func (u *Times) Arm(g *carry.Guest) error {
	seen := map[inode]bool{}
	// add tells whether the file exists.
	add := func(p *carry.Process, name string) bool {
		fd, err := p.Open(name, unix.O_PATH|unix.O_NOFOLLOW)
		if err != nil {
			return false
		}
		defer unix.Close(fd)
		var st unix.Stat_t
		var fs unix.Statfs_t
		if unix.Fstat(fd, &st) != nil || unix.Fstatfs(fd, &fs) != nil || seen[inode{st.Dev, st.Ino}] {
			return true
		}
		// Others may change the directories of the host meanwhile.
		bound := func(b cluster.Bind) bool { return strings.HasPrefix(name+"/", b.MountPoint+"/") }
		if seen[inode{st.Dev, st.Ino}] = true; fs.Type != unix.TMPFS_MAGIC && !slices.ContainsFunc(g.Container.Spec.Binds, bound) {
			u.names = append(u.names, modified{PID: p.PID, Name: name})
		}
		return true
	}
	addParent := func(p *carry.Process, name string) {
		for name != "/" && path.IsAbs(name) && !add(p, path.Dir(name)) {
			name = path.Dir(name)
		}
	}
	deleted, _, err := unlinkedFiles(g)
	if err != nil {
		return err
	}
	for f := range carry.While(g, deleted) {
		addParent(rootOf(g, f.holder), f.name)
	}
	return sockets.EachBoundFile(g, func(holder *carry.Process, first, now string) {
		p := rootOf(g, holder)
		add(p, now)
		addParent(p, now)
		addParent(p, first)
	})
}

// Save implements [carry.Saver].
func (u *Times) Save(g *carry.Guest) error {
	for f := range carry.While(g, u.names) {
		if p, gone := g.Process(f.PID); gone == nil {
			if st, gone := p.Lstat(f.Name); gone == nil {
				if f.Time = st.Mtim; st.Mode&unix.S_IFMT == unix.S_IFSOCK {
					if err := withSocket(p, f.Name, func(file string) (err error) { f.Xattrs, err = readXattrs(file); return err }); err != nil && !absent(err) {
						return fmt.Errorf("%q: %w", f.Name, err)
					}
				}
				u.Files = append(u.Files, f)
			}
		}
	}
	return nil
}

// withSocket calls use with a path that leads to a socket's file, if the name is one.
func withSocket(p *carry.Process, name string, use func(file string) error) error {
	fd, err := p.Open(name, unix.O_PATH|unix.O_NOFOLLOW)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFSOCK {
		return err
	}
	return use(carry.OwnPath(fd))
}

// Tidy implements [carry.Tidier].
func (u *Times) Tidy(g *carry.Guest) error { return u.Restore(g, carry.Held) }

// Restore implements [carry.Restorer].
func (u *Times) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Held {
		return nil
	}
	for _, f := range u.Files {
		p, err := g.Process(f.PID)
		if err == nil && len(f.Xattrs) > 0 {
			err = withSocket(p, f.Name, func(file string) error { return writeXattrs(file, f.Xattrs) })
		}
		if err == nil {
			err = p.At(f.Name, func(dir int, base string) error {
				return unix.UtimesNanoAt(dir, base, []unix.Timespec{{Nsec: unix.UTIME_OMIT}, f.Time}, unix.AT_SYMLINK_NOFOLLOW)
			})
		}
		if err != nil && !absent(err) && err != unix.EROFS && err != unix.EPERM { // then the restore has not changed it either
			return fmt.Errorf("%q: %w", f.Name, err)
		}
	}
	return nil
}
