package files

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

const cgroupMount = "/sys/fs/cgroup"

// cgroupWatches returns the files that an inotify instance watches, if it waits only for modifications on a pure cgroup v2 host's hierarchy, as one of
// systemd's does. Its queue is never empty under the freeze, because freezing modifies every cgroup.events. Such events only say "read this file again", so
// the target can replace them.
func cgroupWatches(fd int) (watched []unix.FileHandle) {
	var root unix.Stat_t
	if unix.Stat(cgroupMount+"/cgroup.controllers", &root) != nil {
		return nil
	}
	// If unreadable, it is treated like any other.
	watches, _ := readWatches(func() (string, error) { return proc.ReadFile(fmt.Sprint("/proc/self/fdinfo/", fd)) })
	for _, w := range watches {
		if w.mask != unix.IN_MODIFY || w.dev != unix.Major(root.Dev)<<20|unix.Minor(root.Dev) {
			return nil
		}
		watched = append(watched, w.handle)
	}
	return watched
}

// notifyModified queues IN_MODIFY for each cgroup file, by setting only its modification time.
func notifyModified(watched []unix.FileHandle) error {
	if len(watched) == 0 {
		return nil
	}
	mount, err := os.Open(cgroupMount)
	if err != nil {
		return err
	}
	defer mount.Close()
	for _, handle := range watched {
		fd, err := unix.OpenByHandleAt(int(mount.Fd()), handle, unix.O_PATH|unix.O_CLOEXEC)
		if err == nil {
			times := []unix.Timespec{{Nsec: unix.UTIME_OMIT}, {Nsec: unix.UTIME_NOW}}
			err = errors.Join(unix.UtimesNanoAt(fd, "", times, unix.AT_EMPTY_PATH), unix.Close(fd))
		}
		if err != nil {
			return fmt.Errorf("notify the watcher of a cgroup file: %w", err)
		}
	}
	return nil
}
