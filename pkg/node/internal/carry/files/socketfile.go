package files

import (
	"errors"
	"path"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// socketFile is the file of a unix socket in a tmpfs. Archives omit it, and CRIU makes it only if the socket is open.
type socketFile struct{ UID, GID, Mode uint32 }

// restore makes the file below top if it is missing. s may be nil.
func (s *socketFile) restore(g *carry.Guest, top int, name string) error {
	if s == nil {
		return nil
	}
	dir, err := beneath(top, path.Dir(name))
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	base := path.Base(name)
	if err := unix.Fstatat(dir, base, new(unix.Stat_t), unix.AT_SYMLINK_NOFOLLOW); err != unix.ENOENT {
		return err
	}
	err = asGuestRoot(g, func() error { // a tmpfs of a user namespace refuses new entries from an id that is not mapped into it
		return unix.Mknodat(dir, base, unix.S_IFSOCK, 0)
	})
	if err == unix.EROFS {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(unix.Fchownat(dir, base, int(s.UID), int(s.GID), unix.AT_SYMLINK_NOFOLLOW), unix.Fchmodat(dir, base, s.Mode&^unix.S_IFMT, 0))
}
