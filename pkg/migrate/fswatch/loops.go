package fswatch

import (
	"maps"
	"os"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// loops follows the files behind loop devices, which the host or a guest may attach. Writes through them cause no event.
type loops struct {
	uevents string // the kernel's count at the last listing; an attachment raises it
	files   map[inode]struct{}
}

// look adds the files that are attached now, or were at the last look.
func (l *loops) look(open map[inode]struct{}) {
	maps.Copy(open, l.files)
	count := kernelText("/sys/kernel/uevent_seqnum")
	if count != "" && count == l.uevents {
		return
	}
	l.uevents, l.files = count, map[inode]struct{}{}
	for line := range strings.Lines(kernelText("/proc/partitions")) { // only those in use
		if f := strings.Fields(line); len(f) == 4 && strings.HasPrefix(f[3], "loop") {
			l.files[attached(f[3], f[2])] = struct{}{}
		}
	}
	delete(l.files, inode{})
	maps.Copy(open, l.files)
}

func kernelText(path string) string {
	text, _ := os.ReadFile(path)
	return strings.TrimSuffix(string(text), "\n")
}

// attachments has an attachment for each device's name, so that all watchers together ask for it once.
var attachments sync.Map

type attachment struct {
	diskseq string
	file    inode
}

// attached returns the file behind a device of so many KiB, or the zero inode.
func attached(name, kib string) inode {
	seq := kernelText("/sys/block/" + name + "/diskseq")
	if a, ok := attachments.Load(name); ok && a.(attachment).diskseq == seq {
		return a.(attachment).file
	}
	file := backingFile(name, kib)
	if seq != "" && file != (inode{}) {
		attachments.Store(name, attachment{seq, file})
	}
	return file
}

// backingFile asks the device only if its path seems to be of another mount namespace: that question waits for a file's server.
func backingFile(name, kib string) (file inode) {
	path := kernelText("/sys/block/" + name + "/loop/backing_file")
	var st unix.Statx_t
	if follow(unix.AT_FDCWD, path, &st) {
		file = inode{unix.Mkdev(st.Dev_major, st.Dev_minor), st.Ino}
	}
	if path == "" || strconv.FormatUint(st.Size>>10, 10) == kib {
		return file
	}
	fd, err := unix.Open("/dev/"+name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return file
	}
	defer unix.Close(fd)
	if info, err := unix.IoctlLoopGetStatus64(fd); err == nil {
		return inode{info.Device, info.Inode}
	}
	return file
}
