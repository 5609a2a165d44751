package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

const loopControl = "/dev/loop-control"

// attachLoop opens a loop device for an image, which detaches itself when nobody uses it. If the image has one already, that is shared:
// two devices would be two file systems writing to one file. Else it gets the number want, if that is not 0 and free.
func attachLoop(file string, want int) (loop *os.File, shared bool, err error) {
	image, err := os.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		return nil, false, err
	}
	defer image.Close()
	var st unix.Stat_t
	if err := unix.Fstat(int(image.Fd()), &st); err != nil {
		return nil, false, err
	}
	if loop = findLoop(filepath.Base(file), &st); loop != nil {
		return loop, true, nil
	}
	control, err := os.OpenFile(loopControl, os.O_RDWR, 0)
	if err != nil {
		return nil, false, err
	}
	defer control.Close()
	config := unix.LoopConfig{Fd: uint32(image.Fd()), Size: 4096, Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}}
	if !sumsData(file) { // direct I/O keeps the host from caching every block a second time; the kernel drops the flag where it cannot follow it
		config.Info.Flags |= unix.LO_FLAGS_DIRECT_IO
	}
	for try := 0; try < 3 && want != 0 && loopFree(want); try++ { // it may be removed, or let go of another file, just now
		if _, err := addLoop(control, want); err != nil && err != unix.EEXIST {
			break
		}
		if loop, err = configureLoop(want, &config); err == nil {
			return loop, false, nil
		}
		time.Sleep(10 * time.Millisecond)
	}
	for try := range 100 { // others take free devices, too
		var n int
		if n, err = unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE); err == nil && n >= firstPlanned {
			n, err = addLoop(control, -1)
		}
		if err != nil {
			break
		}
		if loop, err = configureLoop(n, &config); err == nil {
			return loop, false, nil
		}
		if !errors.Is(err, unix.EBUSY) && !errors.Is(err, unix.ENXIO) {
			break
		}
		time.Sleep(time.Duration(try) * time.Millisecond)
	}
	return nil, false, fmt.Errorf("attach a loop device: %w", err)
}

// sumsData tells whether a file's system has checksums of its data. An image there must not have direct I/O: its own file system changes pages
// while they are being written, so ZFS fails those writes, and btrfs before Linux 6.15 stores wrong sums.
func sumsData(file string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(file, &fs) != nil || fs.Type == fstree.ZFSMagic || fs.Type == unix.BTRFS_SUPER_MAGIC
}

// BufferImages turns off the direct I/O that an earlier release has given to mounted images, where it harms them.
func (s *Store) BufferImages() (err error) {
	if !sumsData(s.images.base) {
		return nil
	}
	devices, _ := filepath.Glob("/sys/block/loop*")
	for _, dir := range devices {
		direct, _ := os.ReadFile(dir + "/loop/dio")
		backing, _ := os.ReadFile(dir + "/loop/backing_file")
		name := filepath.Base(strings.TrimSpace(string(backing)))
		var st unix.Stat_t
		if string(direct) != "1\n" || unix.Stat(filepath.Join(s.images.base, name), &st) != nil {
			continue
		}
		if loop := findLoop(name, &st); loop != nil {
			err = errors.Join(err, os.NewSyscallError(loop.Name(), unix.IoctlSetInt(int(loop.Fd()), unix.LOOP_SET_DIRECT_IO, 0)), loop.Close())
		}
	}
	return err
}

// addLoop makes the device n, or with -1 the first that does not exist.
func addLoop(control *os.File, n int) (int, error) {
	made, _, errno := unix.Syscall(unix.SYS_IOCTL, control.Fd(), unix.LOOP_CTL_ADD, uintptr(n))
	if errno != 0 {
		return 0, errno
	}
	return int(made), nil
}

func configureLoop(n int, config *unix.LoopConfig) (*os.File, error) {
	loop, err := os.OpenFile(fmt.Sprint("/dev/loop", n), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.IoctlLoopConfigure(int(loop.Fd()), config); err != nil {
		loop.Close()
		return nil, err
	}
	return loop, nil
}

// loopFree tells whether a device has no file, or does not exist.
func loopFree(n int) bool { return !sys.Exists(fmt.Sprint("/sys/block/loop", n, "/loop")) }

// removeIdleLoops removes the planned devices without a file, of which a host would else keep one for each image that it ever had.
func removeIdleLoops() {
	control, err := os.OpenFile(loopControl, os.O_RDWR, 0)
	if err != nil {
		return
	}
	defer control.Close()
	devices, _ := filepath.Glob("/sys/block/loop*")
	for _, dir := range devices {
		if n, _ := strconv.Atoi(strings.TrimPrefix(dir, "/sys/block/loop")); n >= firstPlanned && loopFree(n) {
			_ = unix.IoctlSetInt(int(control.Fd()), unix.LOOP_CTL_REMOVE, n) // refused if it is in use by now
		}
	}
}

// findLoop returns the device that has a file, or nil.
func findLoop(name string, file *unix.Stat_t) *os.File {
	devices, _ := filepath.Glob("/sys/block/loop*")
	for _, dir := range devices {
		if backing, _ := os.ReadFile(dir + "/loop/backing_file"); !strings.Contains(string(backing), name) {
			continue
		}
		loop, err := os.OpenFile("/dev/"+filepath.Base(dir), os.O_RDWR, 0)
		if err != nil {
			continue // it is being detached
		}
		if info, err := unix.IoctlLoopGetStatus64(int(loop.Fd())); err == nil && info.Device == file.Dev && info.Inode == file.Ino {
			return loop
		}
		loop.Close()
	}
	return nil
}

// Disks lists the whole block devices that hold a directory, as their directories in /sys. A network file system has none.
func Disks(path string) (disks []string) {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return nil
	}
	devices := []string{fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev))}
	_ = withDir(path+"/.", func(dir int) error {
		if sysfs := btrfsSysfs(dir); sysfs != "" {
			devices, _ = filepath.Glob(sysfs + "/devices/*")
		}
		return nil
	})
	for _, link := range devices {
		if dir, err := filepath.EvalSymlinks(link); err == nil {
			if sys.Exists(dir + "/partition") {
				dir = filepath.Dir(dir)
			}
			disks = append(disks, dir)
		}
	}
	return disks
}
