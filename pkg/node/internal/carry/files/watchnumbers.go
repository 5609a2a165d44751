package files

import (
	"encoding/binary"
	"os"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// Frozen learns the number that each instance gives to its next watch. Nothing shows that but adding one.
func (u *Inotify) Frozen(g *carry.Guest) error {
	if !u.Used || !g.Supported(u) {
		return nil
	}
	probe, err := unix.MemfdCreate("probe", unix.MFD_CLOEXEC)
	if err != nil {
		return os.NewSyscallError("memfd_create", err)
	}
	defer unix.Close(probe)
	u.Next = map[carry.Ref]int{}
	return g.EachFile(inotifyLink, func(f carry.File) error {
		return f.With(func(fd int) error {
			if carry.Poll(fd, 0) != 0 { // the probe's event could not be taken out
				return nil
			}
			wd, err := unix.InotifyAddWatch(fd, carry.OwnPath(probe), unix.IN_DELETE_SELF)
			if err != nil { // it has all the watches that it may have
				return nil
			}
			u.Next[f.Ref()] = wd
			return withdraw(fd, wd)
		})
	})
}

// withdraw leaves no trace of a watch. An event that precedes its IN_IGNORED was caused by this agent: the container is frozen.
func withdraw(fd, wd int) error {
	if _, err := unix.InotifyRmWatch(fd, uint32(wd)); err != nil {
		return err
	}
	buf := make([]byte, unix.SizeofInotifyEvent+unix.NAME_MAX+1)
	for carry.Poll(fd, 0)&unix.POLLIN != 0 {
		n, err := unix.Read(fd, buf[:unix.SizeofInotifyEvent])
		if err == unix.EINVAL { // it has a name
			n, err = unix.Read(fd, buf)
		}
		if err != nil {
			return err
		}
		if n == unix.SizeofInotifyEvent && int(binary.NativeEndian.Uint32(buf)) == wd {
			break
		}
	}
	return unix.IoctlSetInt(fd, inotifySetNextWD, wd)
}
