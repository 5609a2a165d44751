package lab

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Disk is a node's /vz: a file system in a sparse file, which only that host has mounted. When the host loses its power, the file system
// stops in that instant: what was not synced is gone.
type Disk struct {
	FS   string `json:"fs"`
	Size int64  `json:"size"`
}

// File systems of disks.
const (
	Ext4  = "ext4"
	XFS   = "xfs"
	Btrfs = "btrfs"
)

// DefaultDiskSize leaves room for the reservations of many containers. A disk's file takes only what is in use.
const DefaultDiskSize = 256 << 30

const (
	minDiskSize = 512 << 20 // XFS needs 300 MiB
	maxDiskSize = 4 << 40
)

var mkfs = map[string][]string{
	Ext4:  {"mkfs.ext4", "-q", "-m", "0", "-E", "nodiscard,assume_storage_prezeroed=1"},
	XFS:   {"mkfs.xfs", "-q", "-K", "-l", "size=64m"},
	Btrfs: {"mkfs.btrfs", "-q", "-K", "-m", "single"},
}

func (d Disk) String() string {
	if d == (Disk{}) {
		return "-"
	}
	return fmt.Sprintf("%s %.4gG", d.FS, float64(d.Size)/(1<<30))
}

// diskName has the lab's name: a loop device shows its file's name, but not the path that the machine knows it by.
func diskName(lab, host string) string { return "vzlab-" + lab + "." + host + ".img" }

func diskPath(dir, lab, host string) string { return filepath.Join(dir, host, diskName(lab, host)) }

// mount mounts the disk on to. At its first start it is made, with what is in the directory content.
func (d Disk) mount(image, content, to string) error {
	_, err := os.Stat(image)
	fresh := errors.Is(err, os.ErrNotExist)
	if fresh {
		if err := d.format(image); err != nil {
			return errors.Join(fmt.Errorf("make disk: %w", err), os.Remove(image))
		}
	}
	if err := os.MkdirAll(to, 0o755); err != nil {
		return fmt.Errorf("mount disk: %w", err)
	}
	// The loop device detaches itself when the host's mount namespace ends. discard gives freed blocks back to the machine.
	if err := run("mount", "-t", d.FS, "-o", "loop,noatime,discard", image, to); err != nil || !fresh {
		return err
	}
	if d.FS == Btrfs {
		if err := run("btrfs", "quota", "enable", to); err != nil {
			slog.Warn("the disk has no quota groups", "err", err)
		}
	}
	if err := run("cp", "-a", content+"/.", to); err != nil {
		return err
	}
	return run("sync", "-f", to)
}

func (d Disk) format(image string) error {
	f, err := os.OpenFile(image, os.O_CREATE|os.O_WRONLY|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Truncate(d.Size), f.Close()); err != nil {
		return err
	}
	argv := slices.Clone(mkfs[d.FS])
	if d.FS == Ext4 {
		argv = append(argv, "-J", fmt.Sprint("size=", min(max(d.Size>>27, 8), 128)))
	}
	return run(append(argv, image)...)
}

// anyHost stands for all hosts of a lab in loopDevices.
const anyHost = "*"

// loopDevices lists the devices that a host's disk is attached to.
func loopDevices(lab, host string) (devices []string) {
	attached, _ := filepath.Glob("/sys/block/loop*/loop")
	for _, dir := range attached {
		backing, _ := os.ReadFile(dir + "/backing_file") // detached meanwhile: no match
		name := filepath.Base(strings.TrimSuffix(strings.TrimSpace(string(backing)), " (deleted)"))
		if ok, _ := filepath.Match(diskName(lab, host), name); ok {
			devices = append(devices, "/dev/"+filepath.Base(filepath.Dir(dir)))
		}
	}
	return devices
}

// awaitDetached waits until the kernel has let go of the disk of a host that is off.
func awaitDetached(lab, host string) error {
	for deadline := time.Now().Add(powerTimeout); ; time.Sleep(10 * time.Millisecond) {
		devices := loopDevices(lab, host)
		if len(devices) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("the disk on %s is still in use %s after its host has ended: close the files that were opened on it", devices[0], powerTimeout)
		}
	}
}

// cutDisk stops the file system of a host that is on, without anything that was not synced.
func cutDisk(lab string, h *Host) error {
	root, err := os.Open(hostPath(h, "/vz")) // it also keeps the device from being given to somebody else
	if err != nil {
		return fmt.Errorf("cut the disk off: %w", err)
	}
	defer root.Close()
	for _, device := range loopDevices(lab, h.Name) {
		if err := cutDevice(device, int(root.Fd())); err != nil {
			return fmt.Errorf("cut %s off: %w", device, err)
		}
	}
	return nil
}

func cutDevice(device string, root int) error {
	loop, err := os.Open(device)
	if err != nil {
		return err
	}
	defer loop.Close()
	var dev, dir unix.Stat_t
	if err := errors.Join(unix.Fstat(int(loop.Fd()), &dev), unix.Fstat(root, &dir)); err != nil {
		return err
	}
	if dir.Dev == dev.Rdev { // ext4 or XFS, and surely not a file system of the machine
		const shutdown, noLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN, which is XFS_IOC_GOINGDOWN
		return unix.IoctlSetPointerInt(root, shutdown, noLogFlush)
	}
	// btrfs has no such call before Linux 6.19. Its device shrinks instead, to less than the offset of the first superblock.
	info, err := unix.IoctlLoopGetStatus64(int(loop.Fd()))
	if err != nil {
		return err
	}
	info.Sizelimit = 4096
	return unix.IoctlLoopSetStatus64(int(loop.Fd()), info)
}

func run(argv ...string) error {
	if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w: %s", argv, err, out)
	}
	return nil
}
