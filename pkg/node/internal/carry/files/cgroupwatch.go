package files

import (
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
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
	info, _ := os.ReadFile(fmt.Sprint("/proc/self/fdinfo/", fd)) // if unreadable, it is treated like any other
	for line := range strings.Lines(string(info)) {
		if !strings.HasPrefix(line, "inotify ") {
			continue
		}
		var skip uint64
		var dev, mask uint32
		var kind int32
		var text string
		_, err := fmt.Sscanf(line, "inotify wd:%x ino:%x sdev:%x mask:%x ignored_mask:%x fhandle-bytes:%x fhandle-type:%x f_handle:%s",
			&skip, &skip, &dev, &mask, &skip, &skip, &kind, &text)
		handle, herr := hex.DecodeString(text)
		if err != nil || herr != nil || mask != unix.IN_MODIFY || dev != unix.Major(root.Dev)<<20|unix.Minor(root.Dev) {
			return nil
		}
		watched = append(watched, unix.NewFileHandle(kind, handle))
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
