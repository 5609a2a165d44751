package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const loopControl = "/dev/loop-control"

// attachLoop opens a loop device for an image, which detaches itself when nobody uses it. If the image has one already, that is shared:
// two devices would be two file systems writing to one file.
func attachLoop(file string) (loop *os.File, shared bool, err error) {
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
	// Direct I/O keeps the host from caching every block a second time. The kernel drops the flag where it cannot follow it.
	config := unix.LoopConfig{Fd: uint32(image.Fd()), Size: 4096, Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR | unix.LO_FLAGS_DIRECT_IO}}
	for try := range 100 { // others take free devices, too
		var n int
		if n, err = unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE); err != nil {
			break
		}
		if loop, err = os.OpenFile(fmt.Sprint("/dev/loop", n), os.O_RDWR, 0); err == nil {
			if err = unix.IoctlLoopConfigure(int(loop.Fd()), &config); err == nil {
				return loop, false, nil
			}
			loop.Close()
		}
		if !errors.Is(err, unix.EBUSY) && !errors.Is(err, unix.ENXIO) {
			break
		}
		time.Sleep(time.Duration(try) * time.Millisecond)
	}
	return nil, false, fmt.Errorf("attach a loop device: %w", err)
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
			if exists(dir + "/partition") {
				dir = filepath.Dir(dir)
			}
			disks = append(disks, dir)
		}
	}
	return disks
}
