package inject

import (
	"errors"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Identity is a set of effective ids, as the container sees them.
type Identity struct {
	UID, GID int
	Groups   string // an array of gid_t
}

// Become gives the task an identity until the session ends. It keeps root's access to files.
func (t *Task) Become(id Identity) error {
	if t.identity == nil {
		groups := make([]byte, 4*len(strings.Fields(proc.Field(t.Status, "Groups"))))
		if len(groups) > 0 {
			if err := t.Do(unix.SYS_GETGROUPS, len(groups)/4, groups); err != nil {
				return err
			}
		}
		t.original = &Identity{Groups: string(groups)}
		if t.twin { // it may not be root
			uid, err := t.Call(unix.SYS_GETEUID)
			gid, failed := t.Call(unix.SYS_GETEGID)
			if t.original.UID, t.original.GID = uid, gid; err != nil || failed != nil {
				return errors.Join(err, failed)
			}
		}
		t.identity = t.original
	}
	if *t.identity == id {
		return nil
	}
	was := *t.identity
	t.identity = &id
	var err error
	if was.UID != 0 {
		err = t.Do(unix.SYS_SETRESUID, -1, 0, -1)
	}
	if was.Groups != id.Groups {
		err = errors.Join(err, t.Do(unix.SYS_SETGROUPS, len(id.Groups)/4, []byte(id.Groups)))
	}
	err = errors.Join(err, t.Do(unix.SYS_SETRESGID, -1, id.GID, -1))
	if err != nil || id.UID == 0 {
		return err
	}
	return errors.Join(t.Do(unix.SYS_SETRESUID, -1, id.UID, -1), t.Do(unix.SYS_SETFSUID, 0))
}

// resetIdentity makes the task root again. CRIU then gives it its real credentials.
func (t *Task) resetIdentity() error {
	if t.identity == nil {
		return nil
	}
	return t.Become(*t.original)
}
