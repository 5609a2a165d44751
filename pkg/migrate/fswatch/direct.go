package fswatch

import (
	"crypto/rand"
	"io"
	"math"
	"os"
	"strconv"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/procfd"
)

// writesEnded waits for the direct writes through a descriptor. They move the time stamp when they begin; an asynchronous one ends without an
// event, also under the freeze. If the result is false, the file's time stamp proves nothing.
func (p *process) writesEnded(tid, number int, i inode, st *unix.Statx_t) bool {
	if !p.tree.stamps() {
		return p.tree.kind == unix.NFS_SUPER_MAGIC || p.tree.kind == unix.CEPH_SUPER_MAGIC // there a read waits for them
	}
	if time.Since(time.Unix(st.Ctime.Sec, int64(st.Ctime.Nsec))) > time.Second { // the next write gets another
		p.quiet[i] = st.Ctime
	}
	if p.last.quiet[i] == st.Ctime {
		return true
	}
	if state, err := procfd.State(tid, number); err == nil && state.Flags&unix.O_DIRECT == 0 { // a duplicate would outlast its close
		return true
	}
	// Opening it for writing would raise events in the container, and break its leases.
	if p.pidfd < 0 {
		p.pidfd, _ = unix.PidfdOpen(tid, 0) // the next call fails too
	}
	fd, err := unix.PidfdGetfd(p.pidfd, number, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	var now unix.Stat_t
	if unix.Fstat(fd, &now) != nil || i != (inode{now.Dev, now.Ino}) {
		return false
	}
	flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFL, 0)
	return err == nil && (flags&unix.O_DIRECT == 0 || flags&unix.O_ACCMODE == unix.O_RDONLY || p.barrier.wait(fd, &now))
}

// barrier waits for direct writes. No system call is made for that, but those that exchange or share blocks do it before they find out that
// there is nothing to do.
type barrier struct {
	tree  tree
	once  sync.Once
	other *os.File // without a name, on the same file system: one random block on XFS, and a hole on ext4
	block int64
}

func (b *barrier) open() {
	var st unix.Stat_t
	var fs unix.Statfs_t
	dir := ".."
	if unix.Fstatat(b.tree.root, dir, &st, 0) != nil || st.Dev != b.tree.dev {
		dir = "."
	}
	fd, err := unix.Openat(b.tree.root, dir, unix.O_RDWR|unix.O_TMPFILE|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return
	}
	f := os.NewFile(uintptr(fd), dir)
	if err = unix.Fstatfs(fd, &fs); err == nil {
		b.block, err = fs.Bsize, f.Truncate(fs.Bsize)
	}
	if err == nil && b.tree.kind == unix.XFS_SUPER_MAGIC {
		_, err = io.CopyN(f, rand.Reader, b.block)
	}
	if err != nil {
		f.Close()
		return
	}
	b.other = f
}

func (b *barrier) close() {
	if b.other != nil {
		b.other.Close()
	}
}

// wait takes a file that is open for writing, and tells whether it could wait.
func (b *barrier) wait(fd int, st *unix.Stat_t) bool {
	if b.tree.btrfs { // on a descriptor of our own: each hears of a failed write only once
		own, err := openProc("/proc/self/fd/"+strconv.Itoa(fd), unix.O_RDONLY|unix.O_NONBLOCK)
		if err != nil {
			return false
		}
		defer unix.Close(own)
		return unix.Fdatasync(own) == nil
	}
	if b.once.Do(b.open); b.other == nil || st.Size < b.block || st.Mode&(unix.S_ISUID|unix.S_ISGID) != 0 { // those are refused at once
		return false
	}
	if b.tree.kind == unix.XFS_SUPER_MAGIC {
		r := unix.FileDedupeRange{Src_length: uint64(b.block), Info: []unix.FileDedupeRangeInfo{{Dest_fd: int64(fd)}}}
		return unix.IoctlFileDedupeRange(int(b.other.Fd()), &r) == nil && r.Info[0].Status == unix.FILE_DEDUPE_RANGE_DIFFERS
	}
	const moveExtents = 0xc028660f // EXT4_IOC_MOVE_EXT
	// Nothing can move: no file has a block of this number, and the other file has none at all. A length of 0 would not do: it can mean all.
	nothing := struct {
		_, donor            uint32
		from, to, blocks, _ uint64
	}{donor: uint32(fd), from: math.MaxUint32, to: math.MaxUint32, blocks: 1}
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, b.other.Fd(), moveExtents, uintptr(unsafe.Pointer(&nothing)))
	return errno == unix.EINVAL
}
