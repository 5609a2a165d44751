package guest

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// ttyGroup owns terminals in a container, as its devpts is mounted.
const ttyGroup = 5

// NewConsole allocates a pseudo terminal in a container, points /dev/console at it, and returns its master. dev is the host's side
// of the container's /dev, and owner the host id of its root. The container may run.
func NewConsole(pid int, dev string, owner int) (_ *os.File, err error) {
	master, err := openPtmx(pid)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			master.Close()
		}
	}()
	fd := int(master.Fd())
	index, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
	if err = errors.Join(err, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0), unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 80})); err != nil {
		return nil, fmt.Errorf("set up the console: %w", err)
	}
	slave, err := OpenSlave(master)
	if err != nil {
		return nil, err
	}
	defer slave.Close()
	if err := slave.Chown(owner, owner+ttyGroup); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(dev)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	if err := root.Remove("console"); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	return master, errors.Join(root.Symlink(fmt.Sprintf("pts/%d", index), "console"), root.Lchown("console", owner, owner))
}

// openPtmx opens a container's /dev/pts/ptmx, and nothing else that the container has put in its place.
func openPtmx(pid int) (*os.File, error) {
	root, err := os.OpenRoot(fmt.Sprintf("/proc/%d/root", pid))
	if err != nil {
		return nil, err
	}
	defer root.Close()
	path, err := root.OpenFile("dev/pts/ptmx", unix.O_PATH, 0)
	if err != nil {
		return nil, err
	}
	defer path.Close()
	var fs unix.Statfs_t
	if err := unix.Fstatfs(int(path.Fd()), &fs); err != nil || fs.Type != unix.DEVPTS_SUPER_MAGIC {
		return nil, errors.Join(errors.New("the container's /dev/pts is not a devpts mount"), err)
	}
	return os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", path.Fd()), os.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK, 0)
}

// OpenSlave opens the other end of a pseudo terminal, for writing only.
func OpenSlave(master *os.File) (*os.File, error) {
	fd, _, errno := unix.Syscall(unix.SYS_IOCTL, master.Fd(), unix.TIOCGPTPEER, unix.O_WRONLY|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC)
	if errno != 0 {
		return nil, fmt.Errorf("open the console's terminal: %w", errno)
	}
	return os.NewFile(fd, "console"), nil
}
