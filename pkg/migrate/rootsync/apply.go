package rootsync

import (
	"errors"
	"fmt"
	"slices"
	"unsafe"

	"github.com/vzcluster/vzcluster/pkg/migrate/wire"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"golang.org/x/sys/unix"
)

// applier applies the entries of one batch.
type applier struct {
	r       *Receiver
	data    []byte // content of the entries to come
	dir     int    // the directory of the last entry, kept open; -1: none
	dirPath string
	inherit bool // what is made in dir may begin with an ACL
	xattrs  xattrReader
	buf     []byte // of content that was here already

	touched map[string]struct{}
	times   map[string]int64
	files   []string
	rest    bool
}

func (a *applier) close() {
	a.leave()
	wire.Recycle(a.buf)
	a.buf = nil
}

// leave closes the directory that is kept open.
func (a *applier) leave() {
	if a.dir >= 0 {
		unix.Close(a.dir)
		a.dir = -1
	}
}

// entry applies one entry. Whatever it says, only what is below the root is touched: the directory is resolved from the root's descriptor
// without following any link, and then there is one name in it.
func (a *applier) entry(e *vzpb.TreeEntry) error {
	path := string(e.Path)
	if path == "" {
		if e.Action != vzpb.TreeAction_TREE_ACTION_PUT || e.Mode&unix.S_IFMT != unix.S_IFDIR {
			return errors.New("the root must be a directory")
		}
		return a.dirMeta(a.r.root, path, e)
	}
	if err := CheckPath(path); err != nil {
		return err
	}
	dir, name := split(path)
	parent, err := a.parent(dir)
	if gone(err) && e.Action == vzpb.TreeAction_TREE_ACTION_DELETE {
		return nil
	}
	if err != nil {
		return err
	}
	switch e.Action {
	case vzpb.TreeAction_TREE_ACTION_PUT:
		return a.put(parent, path, name, e)
	case vzpb.TreeAction_TREE_ACTION_BEGIN:
		fd, err := a.create(parent, path, name, 0o600, e)
		if err != nil {
			return err
		}
		return unix.Close(fd)
	case vzpb.TreeAction_TREE_ACTION_WRITE, vzpb.TreeAction_TREE_ACTION_FINISH:
		return a.patch(parent, path, name, e)
	case vzpb.TreeAction_TREE_ACTION_LINK:
		defer a.r.numbers.named(parent, path, name)
		return a.link(parent, name, string(e.Link))
	case vzpb.TreeAction_TREE_ACTION_DELETE:
		a.rest = true
		return removeAll(parent, name)
	case vzpb.TreeAction_TREE_ACTION_PARK:
		a.rest = true
		return a.r.parking(func(p *parking) error { return p.take(parent, name, e.Parked) })
	case vzpb.TreeAction_TREE_ACTION_UNPARK:
		defer a.r.numbers.named(parent, path, name)
		a.rest = true
		return a.r.parking(func(p *parking) error {
			if err := removeAll(parent, name); err != nil {
				return err
			}
			return p.give(parent, name, e.Parked)
		})
	}
	return fmt.Errorf("unknown action %d", e.Action)
}

// parent opens the directory dir below the root; neighbours come one after the other, so the last one is kept.
func (a *applier) parent(dir string) (int, error) {
	if a.dir >= 0 && a.dirPath == dir {
		return a.dir, nil
	}
	fd, err := beneath(a.r.root, dir, unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return -1, err
	}
	a.leave()
	a.dir, a.dirPath = fd, dir
	has, err := a.xattrs.list(fd, false)
	if err != nil {
		return -1, err
	}
	a.inherit = slices.Contains(has, defaultACL)
	if a.touched == nil {
		a.touched = map[string]struct{}{}
	}
	a.touched[dir] = struct{}{}
	return fd, nil
}

func (a *applier) put(parent int, path, name string, e *vzpb.TreeEntry) error {
	if e.Mode&unix.S_IFMT != unix.S_IFREG {
		a.rest = true
	}
	switch e.Mode & unix.S_IFMT {
	case unix.S_IFDIR:
		return a.directory(parent, path, name, e)
	case unix.S_IFREG:
		fd, err := a.create(parent, path, name, e.Mode&0o777, e)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		if err := a.write(fd, e); err != nil {
			return err
		}
		return a.finish(fd, e, true)
	case unix.S_IFLNK:
		return a.symlink(parent, name, e)
	case unix.S_IFIFO, unix.S_IFSOCK:
		return a.special(parent, name, e, 0)
	case unix.S_IFCHR, unix.S_IFBLK:
		if !deviceAllowed(e.Mode, e.Rdev) {
			return fmt.Errorf("device node %d:%d is not allowed", unix.Major(e.Rdev), unix.Minor(e.Rdev))
		}
		return a.special(parent, name, e, e.Rdev)
	}
	return fmt.Errorf("unknown kind of file %o", e.Mode)
}

// make makes something new under a name, in place of what has it now.
func (a *applier) make(parent int, name string, create func() error) error {
	if err := a.r.room.inode(); err != nil {
		return err
	}
	err := create()
	for tries := 0; errors.Is(err, unix.EEXIST) && tries < 3; tries++ {
		if err := removeAll(parent, name); err != nil {
			return err
		}
		err = create()
	}
	return err
}

// numbered returns a function that creates with the inode number of e, if that names one.
func (a *applier) numbered(e *vzpb.TreeEntry, c creation) func() error {
	if e.Inode == 0 {
		return c.create
	}
	return func() error {
		if !a.r.keepInodes {
			return errors.New("inode numbers are kept only in an image")
		}
		return a.r.numbers.create(a.r.root, string(e.Path), e.Inode, c)
	}
}

// create makes a new, empty regular file.
func (a *applier) create(parent int, path, name string, mode uint32, e *vzpb.TreeEntry) (fd int, err error) {
	a.files = append(a.files, path)
	err = a.make(parent, name, a.numbered(e, creation{parent, name, func() (err error) {
		fd, err = unix.Openat(parent, name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_NOFOLLOW|unix.O_CLOEXEC, mode)
		return err
	}, &fd}))
	return fd, err
}

// patch changes the regular file that has the name.
func (a *applier) patch(parent int, path, name string, e *vzpb.TreeEntry) error {
	a.files = append(a.files, path)
	// O_NONBLOCK: a FIFO that is there instead must not make us wait.
	fd, err := unix.Openat(parent, name, unix.O_WRONLY|unix.O_NONBLOCK|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	if st.Mode&unix.S_IFMT != unix.S_IFREG {
		return errors.New("content for something that is no regular file")
	}
	if err := a.write(fd, e); err != nil || e.Action == vzpb.TreeAction_TREE_ACTION_WRITE {
		return err
	}
	if e.Mode&unix.S_IFMT != unix.S_IFREG {
		return fmt.Errorf("a regular file of kind %o", e.Mode)
	}
	return a.finish(fd, e, false)
}

// write puts the extents of e, whose content comes next in the batch, into the file.
func (a *applier) write(fd int, e *vzpb.TreeEntry) error {
	if len(e.Extents)%2 != 0 {
		return errors.New("half an extent")
	}
	if len(e.Known) > 0 {
		batch := a.data
		defer func() { a.data = batch }()
		var err error
		if a.data, e.Extents, err = a.reuse(e); err != nil {
			return err
		}
	}
	end := uint64(0)
	for i := 0; i < len(e.Extents); i += 2 {
		off, size, hole := end+e.Extents[i], e.Extents[i+1]>>1, e.Extents[i+1]&1 != 0
		if off < end || size == 0 || off+size < off || off+size > maxFile {
			return fmt.Errorf("extent of %d bytes at %d", size, off)
		}
		end = off + size
		if hole {
			if err := punch(fd, int64(off), int64(size)); err != nil {
				return err
			}
			continue
		}
		if size > uint64(len(a.data)) {
			return fmt.Errorf("extent of %d bytes, %d came", size, len(a.data))
		}
		if e.Action != vzpb.TreeAction_TREE_ACTION_WRITE && end > e.Size {
			return fmt.Errorf("content up to %d of %d announced bytes", end, e.Size)
		}
		if err := a.r.room.bytes(off, size); err != nil {
			return err
		}
		if err := pwriteFull(fd, a.data[:size], int64(off)); err != nil {
			return err
		}
		a.data = a.data[size:]
	}
	return nil
}

// maxFile is the largest file of ext4 with its usual blocks, in bytes.
const maxFile = 16 << 40

func pwriteFull(fd int, p []byte, off int64) error {
	for len(p) > 0 {
		n, err := unix.Pwrite(fd, p, off)
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			return err
		}
		p, off = p[n:], off+int64(n)
	}
	return nil
}

// punch makes a hole; a file system without them gets zeros where the file has something.
func punch(fd int, off, size int64) error {
	err := unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, off, size)
	if err != unix.EOPNOTSUPP {
		return err
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	for end := min(off+size, st.Size); off < end; off += int64(len(zeroPage)) {
		if err := pwriteFull(fd, zeroPage[:min(int64(len(zeroPage)), end-off)], off); err != nil {
			return err
		}
	}
	return nil
}

// finish gives the file its size, owner, mode, xattrs and times.
func (a *applier) finish(fd int, e *vzpb.TreeEntry, fresh bool) error {
	if e.Size > maxFile {
		return fmt.Errorf("%d bytes", e.Size)
	}
	// What was written last need not have been the end.
	if n := len(e.Extents); !fresh || n != 2 || e.Extents[0] != 0 || e.Extents[1] != e.Size*2 {
		if !fresh || e.Size > 0 {
			if err := unix.Ftruncate(fd, int64(e.Size)); err != nil {
				return err
			}
		}
	}
	if err := a.setMeta(fd, false, fresh && !a.inherit, e); err != nil {
		return err
	}
	return setTimes(fd, e.MtimeNs)
}

func (a *applier) directory(parent int, path, name string, e *vzpb.TreeEntry) error {
	const flags = unix.O_RDONLY | unix.O_DIRECTORY
	fd, err := beneath(parent, name, flags)
	if gone(err) {
		if err := a.make(parent, name, a.numbered(e, creation{parent, name, func() error { return unix.Mkdirat(parent, name, 0o700) }, nil})); err != nil {
			return err
		}
		fd, err = beneath(parent, name, flags)
	}
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return a.dirMeta(fd, path, e)
}

func (a *applier) dirMeta(fd int, path string, e *vzpb.TreeEntry) error {
	if a.times == nil {
		a.times = map[string]int64{}
	}
	a.times[path] = e.MtimeNs
	if a.touched == nil {
		a.touched = map[string]struct{}{}
	}
	a.touched[path] = struct{}{}
	if path == a.dirPath {
		a.leave() // its ACL may be another one now
	}
	return a.setMeta(fd, false, false, e)
}

func (a *applier) symlink(parent int, name string, e *vzpb.TreeEntry) error {
	if len(e.Link) == 0 || len(e.Link) > maxPath {
		return fmt.Errorf("symbolic link of %d bytes", len(e.Link))
	}
	target := string(e.Link) // any text: nothing on this host ever follows it
	if err := a.make(parent, name, a.numbered(e, creation{parent, name, func() error { return unix.Symlinkat(target, parent, name) }, nil})); err != nil {
		return err
	}
	if err := unix.Fchownat(parent, name, int(e.Uid), int(e.Gid), unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	if len(e.Xattrs) > 0 {
		fd, err := unix.Openat(parent, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		if err := a.xattrs.set(fd, true, e.Xattrs); err != nil {
			return err
		}
	}
	return unix.UtimesNanoAt(parent, name, timesOf(e.MtimeNs), unix.AT_SYMLINK_NOFOLLOW)
}

func (a *applier) special(parent int, name string, e *vzpb.TreeEntry, rdev uint64) error {
	err := a.make(parent, name, a.numbered(e, creation{parent, name, func() error { return unix.Mknodat(parent, name, e.Mode&unix.S_IFMT|0o600, int(rdev)) }, nil}))
	if err != nil {
		return err
	}
	fd, err := beneath(parent, name, unix.O_PATH)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := a.setMeta(fd, true, false, e); err != nil {
		return err
	}
	return unix.UtimesNanoAt(parent, name, timesOf(e.MtimeNs), unix.AT_SYMLINK_NOFOLLOW)
}

// link makes name another name of what has the path to; if that is a symbolic link, of the link itself.
func (a *applier) link(parent int, name, to string) error {
	a.rest = true
	if err := CheckPath(to); err != nil {
		return err
	}
	dir, base := split(to)
	from, err := beneath(a.r.root, dir, unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer unix.Close(from)
	var want, have unix.Stat_t
	if err := unix.Fstatat(from, base, &want, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	if want.Mode&unix.S_IFMT == unix.S_IFDIR {
		return fmt.Errorf("hard link to the directory %q", to)
	}
	err = unix.Fstatat(parent, name, &have, unix.AT_SYMLINK_NOFOLLOW)
	if err == nil && have.Ino == want.Ino && have.Dev == want.Dev {
		return nil
	}
	return a.make(parent, name, func() error { return unix.Linkat(from, base, parent, name, 0) })
}

// setMeta sets owner, mode and xattrs of an opened file of any kind but a symbolic link; only: it was opened with O_PATH. The order matters:
// chown clears setuid and capabilities, chmod rewrites an ACL's mask. What is right already is left alone, for the file system would write
// that to its journal, too. bare: the file has no xattrs yet.
func (a *applier) setMeta(fd int, only, bare bool, e *vzpb.TreeEntry) error {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	mode := e.Mode & 0o7777
	chown := st.Uid != e.Uid || st.Gid != e.Gid
	chmod := st.Mode&0o7777 != mode || chown && mode&0o6000 != 0
	var err error
	switch {
	case only && chown:
		err = unix.Chown(fdPath(fd), int(e.Uid), int(e.Gid))
	case chown:
		err = unix.Fchown(fd, int(e.Uid), int(e.Gid))
	}
	switch {
	case err != nil || !chmod:
	case only:
		err = unix.Chmod(fdPath(fd), mode)
	default:
		err = unix.Fchmod(fd, mode)
	}
	if err != nil {
		return fmt.Errorf("owner and mode: %w", err)
	}
	if bare && len(e.Xattrs) == 0 {
		return nil
	}
	return a.xattrs.set(fd, only, e.Xattrs)
}

func timesOf(ns int64) []unix.Timespec {
	return []unix.Timespec{{Nsec: unix.UTIME_NOW}, unix.NsecToTimespec(ns)}
}

// setTimes is futimens: the package unix has it only by way of a path.
func setTimes(fd int, ns int64) error {
	t := [2]unix.Timespec{{Nsec: unix.UTIME_NOW}, unix.NsecToTimespec(ns)}
	_, _, errno := unix.Syscall6(unix.SYS_UTIMENSAT, uintptr(fd), 0, uintptr(unsafe.Pointer(&t)), 0, 0, 0)
	if errno != 0 {
		return fmt.Errorf("utimensat: %w", errno)
	}
	return nil
}

// removeAll removes name in the directory dirfd, with everything below it, by descriptors and without following a link.
func removeAll(dirfd int, name string) error {
	err := unix.Unlinkat(dirfd, name, 0)
	if err == nil || err == unix.ENOENT {
		return nil
	}
	if err != unix.EISDIR && err != unix.EPERM {
		return err
	}
	fd, err := beneath(dirfd, name, unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	err = emptyDir(fd)
	unix.Close(fd)
	if err != nil {
		return err
	}
	return unix.Unlinkat(dirfd, name, unix.AT_REMOVEDIR)
}

// emptyDir removes everything in an opened directory.
func emptyDir(fd int) error {
	buf := make([]byte, 16<<10)
	for {
		if _, err := unix.Seek(fd, 0, 0); err != nil {
			return err
		}
		n, err := unix.Getdents(fd, buf)
		if err != nil {
			return err
		}
		_, _, names := unix.ParseDirent(buf[:n], -1, nil)
		if len(names) == 0 {
			return nil
		}
		for _, name := range names {
			if err := removeAll(fd, name); err != nil {
				return err
			}
		}
	}
}
