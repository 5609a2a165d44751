package sockets

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/mnt"
	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// Binds is the unit for bind mounts of socket files, such as /dev/log in HAProxy's chroot. CRIU restores mounts before the
// sockets exist, so these are taken out of the images and made afterwards.
type Binds struct {
	Mounts      []bind
	Propagation []propagation // agents of 8d99bff0 and earlier neither send nor read it
}

type bind struct {
	PID      int // who sees the paths
	From, To string
	Flags    int

	id uint32
}

var mountFlags = map[string]int{"ro": unix.MS_RDONLY, "nosuid": unix.MS_NOSUID, "nodev": unix.MS_NODEV, "noexec": unix.MS_NOEXEC}

// Name implements [carry.Unit].
func (*Binds) Name() string { return "socket-mounts" }

// Detect also collects the mounts that can be repeated.
func (u *Binds) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	u.Mounts = nil
	var sockets, others []mount
	roots, err := g.Roots()
	for _, p := range roots {
		mounts, err := g.Mounts(p)
		if err != nil {
			return nil, err
		}
		for _, m := range mounts {
			if m.Root == "/" || !isSocket(p, m.Mountpoint) {
				others = append(others, mount{m, p})
				continue
			}
			sockets = append(sockets, mount{m, p})
			b := bind{PID: p.PID, From: origin(p, m, mounts), To: m.Mountpoint, id: uint32(m.ID)}
			if b.From == "" {
				reason := fmt.Sprintf("has a unix socket mounted at %q whose original path is gone", b.To)
				found = append(found, p.Blocker("mount", reason, "restart it, or "+carry.RestartRemedy))
			}
			for option := range strings.SplitSeq(m.Options, ",") {
				b.Flags |= mountFlags[option]
			}
			u.Mounts = append(u.Mounts, b)
		}
	}
	steps, blockers := planPropagation(sockets, others)
	u.Propagation = steps
	return append(found, blockers...), err
}

func isSocket(p *carry.Process, name string) bool {
	st, err := p.Lstat(name)
	return err == nil && st.Mode&unix.S_IFMT == unix.S_IFSOCK
}

// origin returns the path of a mounted file within a mounted directory, "" if there is none.
func origin(p *carry.Process, file *mountinfo.Info, mounts []*mountinfo.Info) string {
	for _, dir := range mounts {
		rest, below := strings.CutPrefix(file.Root, strings.TrimSuffix(dir.Root, "/")+"/")
		if name := path.Join(dir.Mountpoint, rest); below && dir.Minor == file.Minor && sameFile(p, name, file.Mountpoint) {
			return name
		}
	}
	return ""
}

func sameFile(p *carry.Process, a, b string) bool {
	x, errA := p.Lstat(a)
	y, errB := p.Lstat(b)
	return errA == nil && errB == nil && x.Dev == y.Dev && x.Ino == y.Ino
}

// Save implements [carry.Saver].
func (u *Binds) Save(g *carry.Guest) error {
	err := carry.Refuse(u.Detect(g))
	if len(u.Mounts) > 0 {
		g.Require(u, "mounted unix sockets")
	}
	return err
}

// Dumped implements [carry.Editor].
func (u *Binds) Dumped(_ *carry.Guest, images string) error {
	if len(u.Mounts) == 0 {
		return nil
	}
	names, err := criuimg.Glob(images, "mountpoints")
	for _, name := range names {
		image, err := criuimg.Open(name, &mnt.MntEntry{})
		if err != nil {
			return err
		}
		image.Entries = slices.DeleteFunc(image.Entries, func(m *mnt.MntEntry) bool {
			return slices.ContainsFunc(u.Mounts, func(b bind) bool { return b.id == m.GetMntId() })
		})
		if err := image.Save(); err != nil {
			return err
		}
	}
	return err
}

// Restore implements [carry.Restorer].
func (u *Binds) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored || len(u.Mounts) == 0 {
		return nil
	}
	defer g.Refresh()
	return inject.Run(g, func(s *inject.Session) error {
		for _, b := range u.Mounts {
			t, err := s.Task(b.PID)
			if err != nil {
				return err
			}
			from, to := []byte(b.From+"\x00"), []byte(b.To+"\x00")
			if b.From == b.To || !sameFile(t.Process, b.From, b.To) { // else it has propagated from another namespace
				err = t.Do(unix.SYS_MOUNT, from, to, 0, unix.MS_BIND, 0)
			}
			if err = errors.Join(err, t.Do(unix.SYS_MOUNT, 0, to, 0, unix.MS_REMOUNT|unix.MS_BIND|b.Flags, 0)); err != nil {
				return fmt.Errorf("mount %q at %q: %w", b.From, b.To, err)
			}
		}
		return restorePropagation(g, u.Propagation)
	})
}
