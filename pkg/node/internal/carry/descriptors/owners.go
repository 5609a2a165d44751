package descriptors

import (
	"errors"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// Owners is the unit for the owners and modes of pipes and sockets, which are restored as root's. They decide who may open /dev/stdout.
type Owners struct{ Files []owned }

type owned struct {
	Ref            carry.Ref
	UID, GID, Mode uint32
}

// Name implements [carry.Unit].
func (*Owners) Name() string { return "descriptor-owners" }

// Save implements [carry.Saver].
func (u *Owners) Save(g *carry.Guest) error {
	u.Files = nil
	seen := map[string]bool{}
	sockets, err := g.Sockets()
	for _, s := range sockets {
		seen[s.Link] = s.IP() && (s.UID != g.IDBase() || s.GID == g.IDBase()) // their owners travel with their options, unless only the group is another
	}
	return errors.Join(err, g.EachFile("", func(f carry.File) error {
		pipe := strings.HasPrefix(f.Link, "pipe:")
		if seen[f.Link] || !pipe && !strings.HasPrefix(f.Link, "socket:") {
			return nil
		}
		seen[f.Link] = true
		var st unix.Stat_t
		if err := unix.Stat(f.Path(), &st); err != nil {
			return err
		}
		o := owned{f.Ref(), st.Uid, st.Gid, st.Mode &^ unix.S_IFMT}
		if !pipe || o != (owned{o.Ref, g.IDBase(), g.IDBase(), 0o600}) { // the agent itself makes some of root's sockets
			u.Files = append(u.Files, o)
		}
		return nil
	}))
}

// Restore implements [carry.Restorer].
func (u *Owners) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored {
		return nil
	}
	for _, o := range u.Files {
		err := g.With(o.Ref, func(fd int) error {
			var fs unix.Statfs_t
			if err := unix.Fstatfs(fd, &fs); err != nil || fs.Type != unix.PIPEFS_MAGIC && fs.Type != unix.SOCKFS_MAGIC {
				return errors.Join(errors.New("it is neither a pipe nor a socket"), err)
			}
			return errors.Join(unix.Fchown(fd, int(o.UID), int(o.GID)), unix.Fchmod(fd, o.Mode))
		})
		if err != nil {
			return err
		}
	}
	return nil
}
