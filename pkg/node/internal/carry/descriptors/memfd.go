package descriptors

import (
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// MemfdTimes is the unit for the access and modification times of memfds.
type MemfdTimes struct{ Times map[carry.Ref][]unix.Timespec }

// Name implements [carry.Unit].
func (*MemfdTimes) Name() string { return "memfd-times" }

// Save implements [carry.Saver].
func (u *MemfdTimes) Save(g *carry.Guest) error {
	u.Times = map[carry.Ref][]unix.Timespec{}
	seen := map[uint64]bool{}
	return g.EachFile("/memfd:", func(f carry.File) error {
		var st unix.Stat_t
		err := unix.Stat(f.Path(), &st)
		if err == nil && !seen[st.Ino] {
			seen[st.Ino], u.Times[f.Ref()] = true, []unix.Timespec{st.Atim, st.Mtim}
		}
		return err
	})
}

// Restore implements [carry.Restorer].
func (u *MemfdTimes) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Held {
		return nil
	}
	for ref, times := range u.Times {
		f, err := g.File(ref)
		if err == nil {
			err = unix.UtimesNano(f.Path(), times)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
