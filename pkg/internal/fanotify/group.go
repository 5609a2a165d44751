// Package fanotify reads the kernel's events about files, which name them by their handles.
package fanotify

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// Changes are the events of a change. FAN_CLOSE_WRITE is for the stores to a mapping and the asynchronous writes that came before it.
const Changes = unix.FAN_MODIFY | unix.FAN_ATTRIB | unix.FAN_CLOSE_WRITE | unix.FAN_CREATE | unix.FAN_DELETE |
	unix.FAN_MOVED_FROM | unix.FAN_MOVED_TO | unix.FAN_ONDIR

// Group is a queue of events. It has one user at a time.
type Group struct {
	fd  int
	buf []byte
}

// New makes a group. queue is 0 or FAN_UNLIMITED_QUEUE.
func New(queue uint) (*Group, error) {
	fd, err := unix.FanotifyInit(unix.FAN_CLASS_NOTIF|unix.FAN_CLOEXEC|unix.FAN_NONBLOCK|unix.FAN_UNLIMITED_MARKS|
		unix.FAN_REPORT_DFID_NAME_TARGET|queue, 0)
	switch err {
	case nil:
	case unix.EPERM:
		return nil, errors.New("no permission: fanotify needs CAP_SYS_ADMIN")
	case unix.EINVAL, unix.ENOSYS:
		return nil, errors.New("this kernel can't report files by handle: Linux 5.17 or newer is needed")
	default:
		return nil, fmt.Errorf("fanotify_init: %w", err)
	}
	return &Group{fd, make([]byte, 256<<10)}, nil
}

// Close ends all marks.
func (g *Group) Close() error { return unix.Close(g.fd) }

// Mark asks for the events of a whole mount or file system, as scope says. In a btrfs subvolume the kernel refuses that, but takes a directory above it.
func (g *Group) Mark(dir int, scope uint, mask uint64) error {
	dir, err := unix.Dup(dir)
	for err == nil {
		err = unix.FanotifyMark(g.fd, unix.FAN_MARK_ADD|scope, mask, dir, ".")
		if err != unix.EXDEV {
			break
		}
		up, upErr := unix.Openat2(dir, "..", &unix.OpenHow{Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_XDEV})
		if upErr != nil || sameFile(up, dir) {
			if upErr == nil {
				unix.Close(up)
			}
			break
		}
		unix.Close(dir)
		dir, err = up, nil
	}
	unix.Close(dir)
	switch err {
	case nil:
		return nil
	case unix.EXDEV:
		return errors.New("it is in a btrfs subvolume that is mounted by itself; mount the file system's top and put the tree below that")
	case unix.EOPNOTSUPP, unix.ENODEV:
		return errors.New("its file system has no persistent file handles (an overlay needs the mount options index=on,nfs_export=on)")
	}
	return fmt.Errorf("fanotify_mark: %w", err)
}

func sameFile(a, b int) bool {
	var x, y unix.Stat_t
	return unix.Fstat(a, &x) == nil && unix.Fstat(b, &y) == nil && x.Dev == y.Dev && x.Ino == y.Ino
}

// Drain calls f for the events that are there now.
func (g *Group) Drain(f func(Event)) error {
	// On a busy host new ones come as fast as they are read: stop after those that were there at the beginning.
	waiting, err := unix.IoctlGetInt(g.fd, unix.TIOCINQ)
	for left := waiting / metadataLen; left > 0 && (err == nil || err == unix.EINTR); {
		var n int
		if n, err = unix.Read(g.fd, g.buf); err == nil {
			err = events(g.buf[:n], func(e Event) {
				left--
				f(e)
			})
		}
	}
	if err != nil && err != unix.EAGAIN {
		return fmt.Errorf("read events: %w", err)
	}
	return nil
}
