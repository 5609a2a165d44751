package files

import (
	"errors"
	"fmt"
	"path"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/hostpath"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// checkSockets refuses a socket's name that others have taken since the processes ended. CRIU would replace their socket.
func (u *Bound) checkSockets(g *carry.Guest) error {
	return u.eachDir(g, func(b cluster.Bind, d *boundDir, root int, _ hostpath.Inode) error {
		for _, name := range d.Sockets {
			err := alsoAsGuest(g, func() error { return checkSocketName(root, name) })
			if err != nil && !errors.Is(err, unix.ENOENT) {
				return fmt.Errorf("a process has a socket at %q, which is %q on the host: %w", path.Join(b.MountPoint, name), path.Join(b.Source, name), err)
			}
		}
		return nil
	})
}

func checkSocketName(root int, name string) error {
	file, err := carry.OpenInRoot(root, name, unix.O_PATH|unix.O_NOFOLLOW)
	if err != nil {
		return err
	}
	defer unix.Close(file)
	probe, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0) // its connect sends nothing, so a server does not notice
	if err != nil {
		return err
	}
	defer unix.Close(probe)
	switch unix.Connect(probe, &unix.SockaddrUnix{Name: carry.OwnPath(file)}) {
	case nil, unix.EPROTOTYPE, unix.EPERM: // for datagrams, of another type, connected to another
		return errors.New("another program has its socket there now, and would become unreachable; end it")
	}
	return nil
}
