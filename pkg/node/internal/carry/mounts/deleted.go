package mounts

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
)

// Deleted has the attributes of a deleted file or directory that a bind mount shows. CRIU makes a new one for root, with the mode 0600.
type Deleted struct {
	PID      int // of a process in its namespace
	Path     string
	UID, GID int // in the container
	Mode     uint32
	Times    [2]unix.Timespec
}

// saveDeleted leaves out one that another mount covers.
func (u *Unit) saveDeleted(g *carry.Guest, p *carry.Process, path string) {
	if st, err := p.Lstat(path); err == nil && st.Nlink == 0 {
		base := int(g.Container.IDBase)
		u.Deleted = append(u.Deleted, Deleted{p.PID, path, int(st.Uid) - base, int(st.Gid) - base, st.Mode &^ unix.S_IFMT, [2]unix.Timespec{st.Atim, st.Mtim}})
	}
}

// hasXattrs leaves out the label that the target's SELinux gives a file anew.
func hasXattrs(p *carry.Process, path string) bool {
	fd, err := p.Open(path, unix.O_PATH|unix.O_NOFOLLOW)
	if err != nil {
		return false // it was unmounted meanwhile
	}
	defer unix.Close(fd)
	const label = "security.selinux\x00"
	names := make([]byte, len(label))
	n, err := unix.Listxattr(fmt.Sprint("/proc/self/fd/", fd), names)
	return errors.Is(err, unix.ERANGE) || n > 0 && string(names[:n]) != label
}

func (d Deleted) restore(g *carry.Guest) error {
	p, err := g.Process(d.PID)
	if err != nil {
		return err
	}
	fd, err := p.Open(d.Path, unix.O_PATH|unix.O_NOFOLLOW)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if st := new(unix.Stat_t); unix.Fstat(fd, st) != nil || st.Nlink != 0 {
		return errors.New("it is not deleted")
	}
	if err = d.apply(fd, int(g.Container.IDBase)); !errors.Is(err, unix.EROFS) {
		return err
	}
	writable, err := guest.WritableClone(p.Host, fd)
	if err != nil {
		return err
	}
	defer unix.Close(writable)
	return d.apply(writable, int(g.Container.IDBase))
}

func (d Deleted) apply(fd, idBase int) error {
	name := fmt.Sprint("/proc/self/fd/", fd)
	if err := os.Chown(name, idBase+d.UID, idBase+d.GID); err != nil {
		return err
	}
	return errors.Join(unix.Chmod(name, d.Mode), unix.UtimesNano(name, d.Times[:]))
}
