package audit

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

func (r *reader) readDescriptors(t thread) error {
	entries, err := os.ReadDir(t.path("fd"))
	if err != nil {
		return err
	}
	pidfd, err := unix.PidfdOpen(t.leader, 0)
	if err != nil {
		return os.NewSyscallError("pidfd_open", err)
	}
	defer unix.Close(pidfd)
	for _, e := range entries {
		fd, _ := strconv.Atoi(e.Name())
		name := t.name + " descriptor " + e.Name()
		s := r.subject(name)
		first, err := r.firstHolder(kcmpFile, holder{t.host, fd, name})
		if err != nil {
			return err
		}
		s.set("shares/file", first)
		info, err := proc.Read(t.host, "fdinfo/"+e.Name())
		if err != nil {
			return err
		}
		r.readInfo(s, info)
		if first != name {
			delete(s, "fdinfo/pos") // compared for the first holder
			continue
		}
		st := r.readLink(s, "fd", t.path("fd/"+e.Name()), name)
		if t.host != t.leader { // a table of its own, from which nothing can be borrowed
			continue
		}
		dup, err := unix.PidfdGetfd(pidfd, fd, 0)
		if err != nil {
			return os.NewSyscallError("pidfd_getfd", err)
		}
		r.readOpenFile(s, dup, st)
		unix.Close(dup)
	}
	return nil
}

// numbered matches the link of a file that has a number for a name.
var numbered = regexp.MustCompile(`^(\w+):\[\d+\]$`)

// readLink records a link of /proc, and the file that it leads to.
func (r *reader) readLink(s subject, field, path, name string) (st unix.Stat_t) {
	target, err := os.Readlink(path)
	s.result(field, numbered.ReplaceAllString(target, "$1"), err)
	if err := unix.Stat(path, &st); err != nil {
		s.result(field+"/stat", nil, err)
		return st
	}
	s.set(field+"/file", r.name(inode{st.Dev, st.Ino}, name))
	r.name(inode{ino: st.Ino}, name)
	s.set(field+"/mode", strconv.FormatUint(uint64(st.Mode), 8))
	s.set(field+"/owner", []uint32{st.Uid, st.Gid})
	if at := new(unix.Statx_t); len(r.binds) > 0 && unix.Statx(unix.AT_FDCWD, path, unix.AT_STATX_DONT_SYNC, unix.STATX_MNT_ID, at) == nil && r.bound[fmt.Sprint(at.Mnt_id)] {
		s.set(field+"/bound", "yes")
	}
	var fs unix.Statfs_t
	virtual := unix.Statfs(path, &fs) == nil && slices.Contains(generated, uint32(fs.Type))
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFREG:
		if !virtual {
			s.set(field+"/size", st.Size)
			s.set(field+"/links", st.Nlink)
			s.set(field+"/mtime", st.Mtim.Nano())
		}
	case unix.S_IFCHR, unix.S_IFBLK:
		s.set(field+"/device", st.Rdev)
	}
	return st
}

// generated are the file systems whose files the kernel or lxcfs make up when they are read.
var generated = []uint32{
	unix.PROC_SUPER_MAGIC, unix.SYSFS_MAGIC, unix.CGROUP_SUPER_MAGIC, unix.CGROUP2_SUPER_MAGIC, unix.FUSE_SUPER_MAGIC, unix.ANON_INODE_FS_MAGIC,
	unix.PID_FS_MAGIC, unix.NSFS_MAGIC,
}

// pair matches the parts of an epoll entry or an inotify watch in fdinfo.
var pair = regexp.MustCompile(`([\w-]+):\s*(\w+)`)

func (r *reader) readInfo(s subject, text string) {
	var locks []string
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(line, ":")
		switch value = squeeze(value); key {
		case "tfd", "inotify wd":
			r.readWatched(s, "fdinfo/"+strings.TrimSuffix(key, " wd"), line)
		case "lock":
			locks = append(locks, r.lock(value))
		case "mnt_id":
			s.set("fdinfo/mnt_id", r.mounts[value])
		case "Pid":
			s.set("fdinfo/Pid", r.id(value))
		case "NSpid": // of the same process as Pid
		case "flags":
			flags, _ := strconv.ParseUint(value, 8, 64)
			for ; flags != 0; flags &= flags - 1 {
				s.set(fmt.Sprintf("fdinfo/flags/%#o", flags&-flags), "set")
			}
		default:
			s.add("fdinfo/"+key, value)
		}
	}
	if slices.Sort(locks); locks != nil {
		s.set("fdinfo/lock", strings.Join(locks, ", "))
	}
}

// lock takes a line like "1: POSIX ADVISORY WRITE 4711 fe:00:123 0 EOF". The file is that of the descriptor.
func (r *reader) lock(line string) string {
	f := strings.Fields(line)
	if len(f) < 8 {
		return line
	}
	if f[4] = r.id(f[4]); f[1] != "POSIX" { // others belong to the open file, whoever took them
		f[4] = "-"
	}
	return strings.Join(slices.Concat(f[1:5], f[6:]), " ")
}

// readWatched records an entry of an epoll set or an inotify instance. Their order means nothing.
func (r *reader) readWatched(s subject, kind, line string) {
	var file inode
	var parts []string
	for _, m := range pair.FindAllStringSubmatch(line, -1) {
		n, _ := strconv.ParseUint(m[2], 16, 64)
		switch {
		case m[1] == "ino":
			file.ino = n
		case m[1] == "sdev":
			file.dev = unix.Mkdev(uint32(n>>20), uint32(n&(1<<20-1)))
		case !ignored(kind + "/" + m[1]):
			parts = append(parts, m[1]+":"+m[2])
		}
	}
	if len(parts) == 0 {
		return
	}
	r.later = append(r.later, func() {
		field := kind + "/" + parts[0]
		if kind == "fdinfo/tfd" { // a number may be there several times, with different files
			field += " " + cmp.Or(r.names[file], r.names[inode{ino: file.ino}]) // on btrfs, stat names another device
		}
		entries := append(strings.Split(s[field], ", "), strings.Join(parts[1:], " "))
		slices.Sort(entries)
		s.set(field, strings.TrimPrefix(strings.Join(entries, ", "), ", "))
	})
}

// readOpenFile records what only system calls tell. None of them changes the file.
func (r *reader) readOpenFile(s subject, fd int, st unix.Stat_t) {
	for name, command := range map[string]int{"F_GETSIG": unix.F_GETSIG, "F_GETLEASE": unix.F_GETLEASE, "F_GETPIPE_SZ": unix.F_GETPIPE_SZ} {
		n, err := unix.FcntlInt(uintptr(fd), command, 0)
		s.result("fcntl/"+name, n, err)
	}
	if strings.HasPrefix(s["fd"], "/memfd:") {
		n, err := unix.FcntlInt(uintptr(fd), unix.F_GET_SEALS, 0)
		s.result("fcntl/F_GET_SEALS", n, err)
	}
	var owner struct{ kind, pid int32 }
	if _, _, errno := unix.Syscall(unix.SYS_FCNTL, uintptr(fd), unix.F_GETOWN_EX, uintptr(unsafe.Pointer(&owner))); errno == 0 && owner.pid != 0 {
		s.set("fcntl/F_GETOWN_EX", fmt.Sprint(owner.kind, " ", r.id(fmt.Sprint(owner.pid))))
	}
	if s[fmt.Sprintf("fdinfo/flags/%#o", unix.O_PATH)] != "" {
		return
	}
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFSOCK:
		r.readSocket(s, fd)
	case unix.S_IFIFO:
		readQueue(s, fd)
	case unix.S_IFCHR:
		readTerminal(s, fd)
	}
}

func readQueue(s subject, fd int) {
	n, err := unix.IoctlGetUint32(fd, unix.TIOCINQ)
	s.result("ioctl/FIONREAD", n, err)
	s.set("poll", carry.Poll(fd, 0))
}

func readTerminal(s subject, fd int) {
	settings, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	if err != nil {
		return
	}
	s.set("ioctl/TCGETS", *settings)
	size, err := unix.IoctlGetWinsize(fd, unix.TIOCGWINSZ)
	s.result("ioctl/TIOCGWINSZ", size, err)
	for name, request := range map[string]uint{"TIOCGETD": unix.TIOCGETD, "TIOCGEXCL": unix.TIOCGEXCL, "TIOCGPKT": unix.TIOCGPKT, "TIOCGPTLCK": unix.TIOCGPTLCK} {
		n, err := unix.IoctlGetUint32(fd, request)
		s.result("ioctl/"+name, n, err)
	}
	carry.Poll(fd, 0) // waits for input that is on its way to the line discipline
	readQueue(s, fd)
}
