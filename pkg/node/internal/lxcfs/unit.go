package lxcfs

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/mnt"
	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Key is what a dump calls these mounts, which it has to declare as external.
const Key = "vz-lxcfs"

// Unit exchanges the source's mounts for the target's.
type Unit struct {
	Open bool // a process has one of the files open
	// Services have the files over a /proc of their own, which init's mounts do not propagate to. Newer systemd does that.
	Services []int // a process of each
	// Copies have them over a copy of init's /proc, to which they may or may not propagate.
	Copies []int
	// Private are those of both whose mounts are no slaves, as systemd 262 makes them.
	Private []int
	Binds   []bind // at other paths, as in the /proc of a chroot

	mounted bool
	daemon  *Daemon
	ready   *guest.Detached
}

// NewUnit returns a unit. d may be nil.
func NewUnit(d *Daemon) *Unit { return &Unit{daemon: d} }

// Name implements [carry.Unit].
func (*Unit) Name() string { return "lxcfs" }

// Arm implements [carry.Armer].
func (u *Unit) Arm(g *carry.Guest) error {
	u.mounted = len(mounted(g.Init)) > 0
	return nil
}

// Save implements [carry.Saver].
func (u *Unit) Save(g *carry.Guest) error {
	u.Services, u.Copies, u.Private, u.Binds = nil, nil, nil, nil
	roots, err := g.Roots()
	if err != nil || !u.mounted {
		return err
	}
	var inits int
	for i, p := range roots {
		mounts, err := g.Mounts(p)
		if err != nil {
			return err
		}
		u.Binds = append(u.Binds, bindsOf(p, mounts)...)
		if proc := coveredProc(mounts); i == 0 {
			inits = proc
		} else if proc != 0 && proc != inits {
			u.Services = append(u.Services, p.PID)
		} else if proc != 0 {
			u.Copies = append(u.Copies, p.PID)
		}
		if at := slices.IndexFunc(mounts, isOurs); i > 0 && at >= 0 && !strings.Contains(mounts[at].Optional, "master:") {
			u.Private = append(u.Private, p.PID)
		}
	}
	return nil
}

// coveredProc returns the minor device number of the /proc that has files of lxcfs over it, or 0.
func coveredProc(mounts []*mountinfo.Info) int {
	if at := slices.IndexFunc(mounts, isOurs); at >= 0 {
		if parent := slices.IndexFunc(mounts, func(m *mountinfo.Info) bool { return m.ID == mounts[at].Parent }); parent >= 0 {
			return mounts[parent].Minor
		}
	}
	return 0
}

// Dumped implements [carry.Editor]. It removes the mounts from all namespaces, and moves open files to the mount below.
func (u *Unit) Dumped(g *carry.Guest, images string) error {
	all, err := g.Processes()
	if u.Open = slices.ContainsFunc(all, holdsFile); err != nil || !u.mounted {
		return err
	}
	below, err := removeMounts(images)
	if err != nil || !u.Open {
		return err
	}
	files, err := criuimg.Open(filepath.Join(images, "files.img"), &fdinfo.FileEntry{})
	if err != nil {
		return err
	}
	for _, f := range files.Entries {
		if parent, ok := below[uint32(f.GetReg().GetMntId())]; ok {
			f.Reg.MntId, f.Reg.Size = new(int32(parent)), nil // CRIU compares the size, and lxcfs makes one up
		}
	}
	return files.Save()
}

func holdsFile(p *carry.Process) bool {
	return slices.ContainsFunc(p.Files, func(f carry.File) bool { return isReplaced(f.Link) })
}

func isReplaced(path string) bool {
	dir, name := filepath.Split(path)
	return strings.HasSuffix(dir, "/proc/") && slices.Contains(Files, name)
}

// removeMounts returns the id of the mount below each one that it has removed.
func removeMounts(images string) (below map[uint32]uint32, err error) {
	names, err := criuimg.Glob(images, "mountpoints")
	var all []*criuimg.Image[*mnt.MntEntry]
	devices := map[uint32]bool{}
	for _, name := range names {
		img, err := criuimg.Open(name, &mnt.MntEntry{})
		if err != nil {
			return nil, err
		}
		all = append(all, img)
		for _, m := range img.Entries {
			if strings.HasPrefix(m.GetExtKey(), Key) && m.GetSource() == "lxcfs" {
				devices[m.GetRootDev()] = true
			}
		}
	}
	below = map[uint32]uint32{}
	for _, img := range all {
		img.Entries = slices.DeleteFunc(img.Entries, func(m *mnt.MntEntry) bool {
			if devices[m.GetRootDev()] {
				below[m.GetMntId()] = m.GetParentMntId()
			}
			return devices[m.GetRootDev()]
		})
		for _, m := range img.Entries {
			if _, gone := below[m.GetParentMntId()]; gone {
				return nil, fmt.Errorf("something is mounted over %s", m.GetMountpoint())
			}
		}
		if err := img.Save(); err != nil {
			return nil, err
		}
	}
	return below, err
}

// Prepare implements [carry.Preparer]. A failure is no reason to refuse a container.
func (u *Unit) Prepare() (err error) {
	if u.daemon == nil {
		return nil
	}
	if u.ready, err = u.daemon.Detached(context.Background()); err != nil {
		slog.Warn("a container will see the host's values in /proc", "err", err)
	}
	return nil
}

// Restore implements [carry.Restorer]. The mounts propagate from init's namespace to those of its services.
func (u *Unit) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored || u.ready == nil {
		return nil
	}
	g.Defer(u.ready.Close)
	if err := u.ready.Attach(g.Init); err != nil { // the guest may have taken /proc away
		slog.Warn("a container sees the host's values in /proc", "ctid", g.Container.CTID, "err", err)
		return nil
	}
	for i, pid := range slices.Concat(u.Services, u.Copies) {
		p, err := g.Process(pid)
		attr := unix.MountAttr{Propagation: unix.MS_SLAVE}
		if slices.Contains(u.Private, pid) {
			attr.Propagation = unix.MS_PRIVATE
		}
		if err == nil && i < len(u.Services) {
			attr.Attr_set = unix.MOUNT_ATTR_NOEXEC // as its /proc
			err = guest.Rebind(g.Init, p.Host, attr, u.daemon.paths()...)
		} else if err == nil && len(mounted(p.Host)) == 0 {
			err = guest.Rebind(g.Init, p.Host, attr, u.daemon.paths()...)
		}
		if err != nil {
			slog.Warn("a service sees the host's values in /proc", "ctid", g.Container.CTID, "pid", pid, "err", err)
		}
	}
	for _, b := range u.Binds {
		if err := b.restore(g); err != nil {
			return err
		}
	}
	if !u.Open {
		return nil
	}
	return inject.Run(g, func(s *inject.Session) error {
		return g.EachFile("/", func(f carry.File) error { return reopen(g, s, f) })
	})
}

// reopen moves a descriptor that CRIU has opened in /proc to the file that now covers it.
func reopen(g *carry.Guest, s *inject.Session, f carry.File) error {
	if !isReplaced(f.Link) || !isOn(f.Path(), unix.PROC_SUPER_MAGIC) {
		return nil
	}
	info, err := f.Info()
	if err != nil || strings.Contains(info, "lock:") {
		return err
	}
	fd, err := f.Process.Open(f.Link, unix.O_RDONLY|unix.O_NONBLOCK)
	if err != nil {
		return nil // it keeps the host's figures
	}
	defer unix.Close(fd)
	if !isOn(carry.OwnPath(fd), unix.FUSE_SUPER_MAGIC) {
		return nil
	}
	position, _ := strconv.ParseInt(proc.Field(info, "pos"), 10, 64)
	if _, err := unix.Seek(fd, position, io.SeekStart); err != nil {
		return err
	}
	var holders []carry.File
	err = g.EachFile(f.Link, func(other carry.File) error {
		if other.Compare(f) == 0 {
			holders = append(holders, other)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.Replace(holders, fd)
}

func isOn(path string, fileSystem int64) bool {
	var st unix.Statfs_t
	return unix.Statfs(path, &st) == nil && st.Type == fileSystem
}
