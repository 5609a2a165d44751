package rootsync

import (
	"context"
	"errors"
	"sync"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"golang.org/x/sys/unix"
)

// Reflink has the receiver, which is in this process, share the blocks of each changed file instead of getting its content. It changes
// nothing and returns false unless both trees are on one file system with reflinks. Call it before the first round.
func (s *Sender) Reflink(r *Receiver) bool {
	var fds [2]int
	for i := range fds {
		fd, err := unix.Openat(r.root, ".", unix.O_RDWR|unix.O_TMPFILE|unix.O_CLOEXEC, 0o600)
		if err != nil {
			return false
		}
		defer unix.Close(fd)
		fds[i] = fd
	}
	// The kernel says EXDEV before it minds a directory, so nothing has to be made in the sender's tree.
	if fstree.Reflink(fds[0], fds[1]) != nil || fstree.Reflink(fds[0], s.root) != unix.EISDIR {
		return false
	}
	s.lent = &lentFiles{fds: map[uint32]int{}}
	r.lent = s.lent
	return true
}

// lentFiles are the sender's opened files, which entries name by their field parked.
type lentFiles struct {
	mu   sync.Mutex
	last uint32
	fds  map[uint32]int
}

func (l *lentFiles) lend(fd int) (uint32, error) {
	own, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last++
	l.fds[l.last] = own
	return l.last, nil
}

func (l *lentFiles) take(number uint32) (fd int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fd, ok = l.fds[number]
	delete(l.fds, number)
	return fd, ok
}

func (l *lentFiles) close() {
	for number := range l.fds {
		fd, _ := l.take(number)
		unix.Close(fd)
	}
}

// lend is small for a receiver that shares blocks, and for a file of any size.
func (w *worker) lend(ctx context.Context, it *item, f fstree.File) error {
	const weight = 16 << 10 // so that a batch holds few files open
	if err := w.p.room(ctx, 0); err != nil {
		return err
	}
	e, err := w.fileEntry(it, f)
	if err != nil {
		return err
	}
	if e.Parked, err = w.s.lent.lend(f.FD); err != nil {
		return err
	}
	if it.n.file == nil {
		e.Action = vzpb.TreeAction_TREE_ACTION_PUT
		it.n.has(&file{})
	}
	w.p.meta += weight
	w.s.meter.bytes.Add(e.Size)
	w.finished(it, e, int(e.Size))
	return nil
}

// share replaces the content of the file fd by that of a lent one.
func (a *applier) share(fd int, e *vzpb.TreeEntry) error {
	from, ok := a.r.lent.take(e.Parked)
	if !ok {
		return errors.New("no file was lent for it")
	}
	defer unix.Close(from)
	if e.Action != vzpb.TreeAction_TREE_ACTION_PUT {
		if err := unix.Ftruncate(fd, 0); err != nil {
			return err
		}
	}
	err := cloneFile(fd, from)
	if err != unix.EINVAL && err != unix.EOPNOTSUPP && err != unix.ETXTBSY {
		return err
	}
	return a.copyFile(fd, fstree.File{FD: from}, int64(e.Size))
}

func cloneFile(to, from int) error {
	err := fstree.Reflink(to, from)
	if err == unix.EINVAL && copyNoCOW(to, from) {
		err = fstree.Reflink(to, from)
	}
	return err
}

// copyFile copies a file that cannot be shared. If it shrinks meanwhile, the next round sees that.
func (a *applier) copyFile(to int, from fstree.File, size int64) error {
	buf := make([]byte, readSize)
	for _, x := range from.Extents(size) {
		for off, end := x.Offset, x.Offset+x.Length; off < end; off += readSize {
			n, err := preadFull(from.FD, buf[:min(readSize, end-off)], off)
			if err == nil {
				err = a.r.room.bytes(uint64(off), uint64(n))
			}
			if err == nil {
				err = fstree.File{FD: to}.WriteAt(buf[:n], off)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// copyNoCOW gives an empty file the other one's attribute C, without which btrfs lets them share nothing.
func copyNoCOW(to, from int) bool {
	const noCOW = 0x800000 // FS_NOCOW_FL
	want, err := unix.IoctlGetUint32(from, unix.FS_IOC_GETFLAGS)
	has, err2 := unix.IoctlGetUint32(to, unix.FS_IOC_GETFLAGS)
	return err == nil && err2 == nil && (want^has)&noCOW != 0 && unix.IoctlSetPointerInt(to, unix.FS_IOC_SETFLAGS, int(has^noCOW)) == nil
}
