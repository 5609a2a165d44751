package descriptors

import (
	"fmt"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// highestPty is the highest number of a pseudo terminal that CRIU has room for.
const highestPty = 1000

func isPty(link string) bool { return link == "/dev/ptmx" || strings.HasPrefix(link, "/dev/pts/") }

// terminal judges either side of a pseudo terminal, or /dev/tty.
func (v *view) terminal(o *open, fd int) objection {
	name := fstree.Quote(o.Link)
	controlling := o.stat.Rdev_major == ttyMajor && o.stat.Rdev_minor == ttyMinor
	device, err := unix.IoctlGetUint32(fd, unix.TIOCGDEV)
	switch {
	case err != nil && controlling:
		return refuse("has %s open, a terminal that was hung up", name)
	case err != nil:
		return objection{}
	}
	discipline, _ := unix.IoctlGetUint32(fd, unix.TIOCGETD)
	exclusive, _ := unix.IoctlGetUint32(fd, unix.TIOCGEXCL)
	switch {
	case discipline != 0:
		return refuse("has set line discipline %d on the terminal %s", discipline, name)
	case exclusive != 0:
		return refuse("has the terminal %s in exclusive mode", name)
	case unix.Minor(uint64(device)) > highestPty:
		return refuse("has the terminal %s, whose number is above %d", name, highestPty)
	case !controlling && !v.inFirstDevpts(o):
		return refuse("has the terminal %s of a second devpts file system", name)
	case !controlling && o.stat.Rdev_major == ttyMajor && v.awaitsSlave(fd, unix.Minor(uint64(device))):
		return refuse("has typed into a terminal (descriptor %d) whose slave was never opened", o.FD)
	case controlling:
		if own, _, ok := sessionOf(o.Process); ok && own != device {
			return refuse("has %s open, which is no longer its controlling terminal", name)
		}
	}
	return objection{}
}

// awaitsSlave tells whether a master holds echo although nobody has had its slave. Reading the input would hang the master up.
func (v *view) awaitsSlave(master int, number uint32) bool {
	_, noSession := unix.IoctlGetUint32(master, unix.TIOCGSID)
	if carry.Poll(master, 0) != unix.POLLIN || noSession == nil {
		return false
	}
	slave, held := fmt.Sprint("/dev/pts/", number), false
	_ = v.guest.EachFile(slave, func(f carry.File) error { held = held || f.Link == slave; return nil }) // the master is from them
	return !held
}

// inFirstDevpts tells whether a terminal is of the file system at /dev/pts. CRIU tells terminals apart by their numbers alone.
func (v *view) inFirstDevpts(o *open) bool {
	init, err := v.guest.Process(1)
	if m := v.mounts[o.stat.Mnt_id]; err != nil || m.FSType != "devpts" {
		return true
	}
	pts, err := init.Lstat("/dev/pts")
	return err != nil || pts.Dev == unix.Mkdev(o.stat.Dev_major, o.stat.Dev_minor)
}

// sessionOf returns the device number of a process's controlling terminal, and whether it leads its session.
func sessionOf(p *carry.Process) (terminal uint32, leader, ok bool) {
	text, _ := proc.Read(p.Host, "stat")
	fields := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
	if len(fields) < 5 { // it has exited
		return 0, false, false
	}
	number, _ := strconv.ParseInt(fields[4], 10, 64)
	return uint32(number), fields[3] == strconv.Itoa(p.Host), true
}

func controllingTerminal(g *carry.Guest, p *carry.Process) objection {
	if !g.CRIUHas("controlling-terminals") {
		if terminal, leader, _ := sessionOf(p); terminal != 0 && !leader {
			return needsCRIU("has a controlling terminal and does not lead its session")
		}
	}
	return objection{}
}

// unreadInTerminal is for a CRIU that would pass the data through the line discipline again.
func unreadInTerminal(f carry.File) (no objection) {
	_ = f.With(func(fd int) error { // it was closed
		if n, err := unix.IoctlGetUint32(fd, unix.TIOCINQ); err == nil && n > 0 {
			no = needsCRIU("has unread data in the terminal %s", fstree.Quote(f.Link))
		}
		return nil
	})
	return no
}
