package memcopy

import (
	"encoding/binary"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/procfd"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// writers finds files that nobody can have written to. Writes through a mapping cause no event, but need the file open for writing until it is unmapped. So a
// writer either still has it open, or has closed it, which is an event. The zero value is ready for use.
type writers struct {
	inotify int
	fired   map[int]bool // by watch; nil: there is no inotify yet
}

// overflow is the watch in the event that says that others were lost.
const overflow = -1

// watch returns a number for none, or 0 if the file cannot be watched.
func (w *writers) watch(f *os.File) int {
	if w.fired == nil {
		fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
		if err != nil {
			return 0
		}
		w.inotify, w.fired = fd, map[int]bool{}
	}
	watch, _ := unix.InotifyAddWatch(w.inotify, ownPath(f), unix.IN_MODIFY|unix.IN_CLOSE_WRITE|unix.IN_ONESHOT)
	return max(watch, 0)
}

// seen tells whether a watch has had an event.
func (w *writers) seen(watch int) bool {
	var buf [64 * unix.SizeofInotifyEvent]byte // those of a file have no name
	for {
		n, err := unix.Read(w.inotify, buf[:])
		if err != nil {
			return err != unix.EAGAIN || w.fired[watch] || w.fired[overflow]
		}
		for at := 0; at < n; at += unix.SizeofInotifyEvent {
			w.fired[int(int32(binary.NativeEndian.Uint32(buf[at:])))] = true
		}
	}
}

// none tells whether the file has had no writer since watch. The container must be frozen: the lease would fail an open of its own.
func (w *writers) none(f *os.File, watch int) bool {
	// The kernel grants a read lease only to a file without writers. A close sends its event before it stops counting as one.
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_RDLCK); err != nil {
		return false
	}
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
	return err == nil && !w.seen(watch)
}

func (w *writers) close() {
	if w.fired != nil {
		unix.Close(w.inotify)
		w.fired = nil
	}
}

// openForWriting lists files that running processes have open or mapped for writing. It may miss some, so it serves only the estimate.
func openForWriting(pids []int) map[identity]bool {
	all := map[identity]bool{}
	note := func(l procfd.Link) {
		if st := new(unix.Statx_t); l.Writes() && l.Stat(st) == nil { // it may have been closed
			all[identityOf(st)] = true
		}
	}
	for _, pid := range sharing(pids) {
		for l := range procfd.All(pid) {
			note(l)
		}
		maps, _ := proc.Maps(pid)
		for m := range maps {
			if m.Shared() {
				note(procfd.Link{Dir: unix.AT_FDCWD, Name: fmt.Sprintf("/proc/%d/%s", pid, m.Link())})
			}
		}
	}
	return all
}
