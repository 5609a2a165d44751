package lxcfs

import (
	"os"
	"slices"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// bind is a mount that the guest has made of one of the files.
type bind struct {
	PID         int // who sees it
	File, Point string
}

func bindsOf(p *carry.Process, mounts []*mountinfo.Info) (all []bind) {
	if root, _ := os.Readlink(p.Proc("root")); root != "/" { // its paths are not those of its namespace
		return nil
	}
	for _, m := range mounts {
		if m.FSType == FSType && !isOurs(m) {
			all = append(all, bind{p.PID, m.Root, m.Mountpoint})
		}
	}
	return all
}

func (b bind) restore(g *carry.Guest) error {
	p, err := g.Process(b.PID)
	if err != nil {
		return err
	}
	mounts, err := sys.Mounts(p.Host)
	if err != nil || slices.ContainsFunc(mounts, func(m *mountinfo.Info) bool { return m.FSType == FSType && m.Mountpoint == b.Point }) {
		return err // it has propagated
	}
	return guest.RebindAt(g.Init, p.Host, unix.MountAttr{Propagation: unix.MS_SLAVE}, guest.Bind{Source: b.File, Target: b.Point})
}
