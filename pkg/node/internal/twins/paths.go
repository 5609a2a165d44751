package twins

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/fsnotify"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/files"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/mounts"
)

// mountTables are the same in all dumps that fit.
type mountTables struct {
	tables    map[uint32]mounts.Table // by namespace
	namespace map[int32]uint32        // by mount
	bound     map[int32]bool          // the mounts that show a part of a bind mount
	kinds     map[int32]string        // the type of each mount's file system
}

// readMounts takes the mount points of the bind mounts, and the namespace in which they are.
func readMounts(dir string, binds []string, namespace uint32) (m mountTables, err error) {
	m.namespace, m.bound, m.kinds = map[int32]uint32{}, map[int32]bool{}, map[int32]string{}
	m.tables, err = mounts.ReadNamespaces(dir)
	bound := slices.DeleteFunc(slices.Clone(m.tables[namespace]), func(b mounts.Mount) bool {
		return !slices.ContainsFunc(binds, func(point string) bool { return carry.Within(b.Point, point) })
	})
	for number, table := range m.tables {
		for _, e := range table {
			m.namespace[int32(e.ID)], m.kinds[int32(e.ID)] = number, e.Type
			if slices.ContainsFunc(bound, func(b mounts.Mount) bool { return b.Device == e.Device && carry.Within(e.Root, b.Root) }) {
				m.bound[int32(e.ID)] = true
			}
		}
	}
	return m, err
}

// rootFor returns the root from which a path leads into a mount, and not into one that covers it.
func (s *Set) rootFor(mount int32, name string) (int, error) {
	namespace, known := s.mounts.namespace[mount]
	root, seen := s.roots[namespace]
	if !known || !seen || !path.IsAbs(name) {
		return -1, errors.New("no twin sees its mount")
	}
	onTheWay := map[uint32]uint32{}
	for _, m := range s.mounts.tables[namespace] {
		if carry.Within(name, m.Point) {
			onTheWay[m.ID] = m.Parent
		}
	}
	for at, found := uint32(mount), true; found; {
		id := at
		at, found = onTheWay[id]
		delete(onTheWay, id)
	}
	if len(onTheWay) > 0 {
		return -1, errors.New("another mount covers it")
	}
	return root, nil
}

// opening is a file of the last dump, and the flags with which it is opened.
type opening struct {
	id    uint32
	flags int
}

// checkPath tells why a file cannot be opened.
func (u *Update) checkPath(id uint32) error {
	f := u.last.files[id]
	switch {
	case f.GetMemfd() != nil:
		u.explained[id] = true
		return u.planMemfd(f.Memfd)
	case f.GetReg() == nil || f.Reg.GetExt() || len(f.Reg.ProtoReflect().GetUnknown())+len(f.ProtoReflect().GetUnknown()) > 0:
		return errors.New("it has no path")
	}
	_, err := u.rootFor(f.Reg.GetMntId(), f.Reg.GetName())
	if u.explained[id] = true; err == nil && u.last.remaps[id] != nil {
		err = u.planDeleted(f.Reg, u.last.remaps[id])
	}
	return err
}

// planMapped is for a file that is mapped, executed or entered.
func (u *Update) planMapped(id uint32, flags int) error {
	if _, known := u.mapped[opening{id, flags}]; known {
		return nil
	}
	if u.mapped[opening{id, flags}] = -1; len(u.mapped) > mostNew {
		return errTooMany
	}
	if err := u.checkPath(id); err != nil {
		return fmt.Errorf("%s: %w", describe(u.last.files[id]), err)
	}
	return nil
}

// opener makes files in init's twin. So they have the rights of the container's root, as after a restore, and no more.
type opener struct {
	*inject.Task
	u     *Update
	s     *inject.Session
	roots map[int]int // its descriptors of the agent's
}

func (u *Update) withOpener(s *inject.Session, use func(*opener) error) error {
	task, err := u.twins[1].in(s)
	if err != nil {
		return err
	}
	o := &opener{task, u, s, map[int]int{}}
	err = use(o)
	for _, fd := range o.roots {
		err = errors.Join(err, task.Do(unix.SYS_CLOSE, fd))
	}
	return err
}

// make returns the agent's descriptor of what a call returns.
func (o *opener) make(number uintptr, args ...any) (int, error) {
	fd, err := o.Call(number, args...)
	if err != nil {
		return -1, err
	}
	return o.Take(fd)
}

// openFlags are those that openat2 takes and an open file keeps.
const openFlags = unix.O_ACCMODE | settable | unix.O_SYNC | unix.O_DIRECT | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_NOATIME | unix.O_PATH

func (o *opener) openPath(mount int32, name string, flags int) (int, error) {
	root, err := o.u.rootFor(mount, name)
	if _, given := o.roots[root]; err == nil && !given {
		o.roots[root], err = o.Give(root)
	}
	if flags&unix.O_PATH == 0 {
		flags |= unix.O_NOCTTY
	}
	how, fd := unix.OpenHow{Flags: uint64(flags), Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_SYMLINKS}, -1
	for try := 0; err == nil && fd < 0; try++ {
		fd, err = o.make(unix.SYS_OPENAT2, o.roots[root], []byte(name+"\x00"), inject.Bytes(&how), unix.SizeofOpenHow)
		if errors.Is(err, unix.EAGAIN) && try < 100 { // any rename on the host can interrupt the lookup
			err = nil
		}
	}
	return fd, err
}

// open opens a file of the last dump, and checks it as a restore does.
func (o *opener) open(id uint32, flags int) (fd int, err error) {
	f := o.u.last.files[id].Reg
	if r := o.u.last.remaps[id]; r != nil {
		fd, err = o.u.deleted[r.GetRemapId()].open(id, flags&openFlags)
	} else {
		fd, err = o.openPath(f.GetMntId(), f.GetName(), flags&openFlags)
	}
	var st unix.Stat_t
	if err == nil {
		err = unix.Fstat(fd, &st)
	}
	if err == nil && (f.Mode != nil && st.Mode != f.GetMode() || f.Size != nil && st.Mode&unix.S_IFMT == unix.S_IFREG && uint64(st.Size) != f.GetSize()) {
		err = fmt.Errorf("it has the mode %o and the size %d", st.Mode, st.Size)
	}
	if err != nil {
		err = fmt.Errorf("open %q: %w", f.GetName(), err)
	}
	return fd, err
}

// openMapped also makes the new memfds and deleted files.
func (u *Update) openMapped() error {
	if len(u.mapped)+len(u.memfds)+len(u.deleted) == 0 {
		return nil
	}
	return inject.Run(u.guest, func(s *inject.Session) error {
		return u.withOpener(s, func(o *opener) (err error) {
			for number := range u.memfds {
				if u.memfds[number], err = o.makeMemfd(u.last.memfds[number]); err != nil {
					return fmt.Errorf("make a memfd: %w", err)
				}
			}
			for _, d := range u.deleted {
				if err := o.makeDeleted(d); err != nil {
					return fmt.Errorf("make the deleted file %q: %w", d.place.GetName(), err)
				}
			}
			for file := range u.mapped {
				if f := u.last.files[file.id]; f.Memfd != nil {
					u.mapped[file], err = u.openMemfd(f.Memfd, file.flags, true)
				} else {
					u.mapped[file], err = o.open(file.id, file.flags)
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
	})
}

// compareWatches clears those of two inotify instances. With all, the first has lost some.
func (u *Update) compareWatches(was, now *fsnotify.InotifyFileEntry, all bool) (changes []fileChange, err error) {
	had := map[uint32]*fsnotify.InotifyWdEntry{}
	for _, w := range was.Wd {
		had[w.GetWd()], w.Id = w, nil
	}
	var added []fileChange
	for _, w := range now.Wd {
		if w.Id = nil; !all && proto.Equal(had[w.GetWd()], w) {
			delete(had, w.GetWd())
			continue
		}
		name := path.Join("/", w.FHandle.GetPath())
		root, failed := u.rootFor(int32(w.FHandle.GetMntId()), name)
		if w.FHandle.Path == nil || len(w.ProtoReflect().GetUnknown()) > 0 || failed != nil {
			return nil, errors.Join(errors.New("a new watch has no path"), failed)
		}
		added = append(added, func(fd int) error { return addWatch(fd, root, name, w) })
	}
	for wd := range had {
		changes = append(changes, func(fd int) error {
			_, _ = unix.InotifyRmWatch(fd, wd) // it may have gone with its file
			return nil
		})
	}
	was.Wd, now.Wd = nil, nil
	return append(changes, added...), nil
}

func addWatch(instance, root int, name string, w *fsnotify.InotifyWdEntry) error {
	file, err := carry.OpenInRoot(root, name, unix.O_PATH|unix.O_NOFOLLOW)
	if err != nil {
		return err
	}
	defer unix.Close(file)
	return files.AddWatch(instance, file, int(w.GetWd()), w.GetMask())
}
