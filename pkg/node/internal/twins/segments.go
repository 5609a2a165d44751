package twins

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/memfd"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sysvshm"
	"github.com/vzcluster/vzcluster/pkg/node/sharedmem"
)

// sharedMemory is a segment, or a large file in a tmpfs. It is opened when it first changes.
type sharedMemory struct {
	set  *Set
	open func() (*os.File, error)
	f    *os.File
}

func (m *sharedMemory) file() (_ *os.File, size int64, err error) {
	if m.f == nil {
		if m.f, err = m.open(); err != nil {
			return nil, 0, err
		}
	}
	var st unix.Stat_t
	err = unix.Fstat(int(m.f.Fd()), &st)
	return m.f, st.Size, err
}

// write leaves out what lies beyond the end: see [Update.CompleteFile].
func (m *sharedMemory) write(first uint64, content []byte) error {
	f, size, err := m.file()
	if at := int64(first * memory.PageSize); err == nil && at < size {
		_, err = f.WriteAt(content[:min(int64(len(content)), size-at)], at)
	}
	return err
}

func (m *sharedMemory) expect(pages *memory.Pages) error {
	if !m.set.mustCharge(pages.Len()) {
		return nil
	}
	f, size, err := m.file()
	if err != nil {
		return err
	}
	return inject.Run(m.set.guest, func(s *inject.Session) error {
		init, err := m.set.twins[1].in(s)
		if err != nil {
			return err
		}
		return charge(init, int(f.Fd()), pages, size)
	})
}

// mustCharge tells whether new pages in memory are too many, with all before them, to count as the agent's.
func (s *Set) mustCharge(pages uint64) bool {
	if s.uncharged+pages > sharedmem.FewPages {
		return pages > 0
	}
	s.uncharged += pages
	return false
}

// charge has a twin make pages of a file of some size, so that they count as the container's.
func charge(t *inject.Task, file int, pages *memory.Pages, size int64) error {
	return t.Lend(file, func(fd int) error {
		for first, n := range pages.Runs() {
			at := int64(first * memory.PageSize)
			if length := min(int64(n*memory.PageSize), size-at); length > 0 {
				if err := t.Do(unix.SYS_FALLOCATE, fd, unix.FALLOC_FL_KEEP_SIZE, int(at), int(length)); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func (m *sharedMemory) drop(first, n uint64) error {
	f, _, err := m.file()
	if err != nil {
		return err
	}
	return os.NewSyscallError("fallocate", unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(first*memory.PageSize), int64(n*memory.PageSize)))
}

func (*sharedMemory) takes(uint64) uint64 { return 0 }

func (m *sharedMemory) close() {
	m.f.Close()
	m.f = nil
}

// AddFile has a file in memory, which was restored with these pages of a segment, follow the store. It comes just after Stand.
func (s *Set) AddFile(segment uint64, pages *memory.Pages, open func() (*os.File, error)) (err error) {
	s.segments[segment], err = s.newSpace(memory.Space{Shared: true, ID: segment}, pages, &sharedMemory{set: s, open: open})
	return err
}

// CompleteFile is for [Hooks.Files]. It gives such a file its last size and pages.
func (u *Update) CompleteFile(segment uint64, pages *memory.Pages, was, size int64) error {
	p := u.segments[segment]
	if size != was {
		f, _, err := p.sink.(*sharedMemory).file()
		if err == nil {
			err = f.Truncate(size)
		}
		if err != nil {
			return err
		}
		if edge := uint64(min(was, size)) / memory.PageSize; pages.Has(edge) { // it had only a part of that. A hole is punched below
			p.has.Remove(edge, 1)
		}
	}
	return p.complete(u.cfg.Store, pages)
}

// findSegments finds a way to each that CRIU's images list.
func (s *Set) findSegments() error {
	ways := map[uint64]func() (*os.File, error){}
	through := func(link func() (string, error)) func() (*os.File, error) {
		return func() (*os.File, error) {
			path, err := link()
			if err != nil {
				return nil, err
			}
			return os.OpenFile(path, os.O_RDWR, 0)
		}
	}
	for _, t := range s.twins {
		for fd, e := range t.fds {
			if f := s.early.files[e.GetId()].GetMemfd(); f != nil {
				ways[uint64(f.GetInodeId())] = through(func() (string, error) { return t.descriptorLink(fd), nil })
			}
		}
		for _, a := range t.mm.Vmas {
			mapped := through(func() (string, error) { return t.mappingLink(a.GetStart(), a.GetEnd()) })
			if a.GetStatus()&areaMemfd != 0 {
				ways[uint64(s.early.files[uint32(a.GetShmid())].GetMemfd().GetInodeId())] = mapped
			} else if a.GetStatus()&(areaSharedAnonymous|areaSystemV) == areaSharedAnonymous {
				ways[a.GetShmid()] = mapped
			}
		}
	}
	for id, pages := range s.early.segments {
		open := ways[id]
		if open == nil {
			open = func() (f *os.File, err error) {
				err = sysvshm.Inside(s.guest.Init, func() (err error) { f, err = sysvshm.Open(int(id)); return err })
				return f, err
			}
		}
		if err := s.AddFile(id, pages, open); err != nil {
			return err
		}
	}
	return nil
}

// compareSegments also opens those that may be out of reach once twins have ended, or their mappings and descriptors have changed.
func (u *Update) compareSegments() error {
	for number, now := range u.last.memfds {
		if was := u.early.memfds[number]; was != nil && !proto.Equal(was, now) {
			return fmt.Errorf("the memfd %q has changed in more than its content", now.GetName())
		}
	}
	moving := len(u.ends) > 0 || slices.ContainsFunc(u.changes, func(c *change) bool { return c.execs || len(c.areas.gone) > 0 })
	for id := range u.last.segments {
		switch _, made := u.memfds[id]; {
		case made:
		case u.early.segments[id] == nil:
			return fmt.Errorf("the shared memory %d is new", id)
		case moving:
			_, _, _ = u.segments[id].sink.(*sharedMemory).file() // only one that has changed is needed
		}
	}
	return nil
}

func (u *Update) completeSegments() error {
	for id, named := range u.last.segments {
		if err := u.segments[id].complete(u.cfg.Store, named); err != nil {
			return fmt.Errorf("shared memory %d: %w", id, err)
		}
	}
	for number, fd := range u.memfds { // last: a seal may forbid what the twins have done
		if seals := u.last.memfds[number].GetSeals(); seals != unix.F_SEAL_SEAL {
			if _, err := unix.FcntlInt(uintptr(fd), unix.F_ADD_SEALS, int(seals)); err != nil {
				return fmt.Errorf("seal a memfd: %w", err)
			}
		}
	}
	return nil
}

// planMemfd is for one that is opened or mapped anew. CRIU takes anonymous shared memory for one too.
func (u *Update) planMemfd(f *memfd.MemfdFileEntry) error {
	number := uint64(f.GetInodeId())
	inode := proto.CloneOf(u.last.memfds[number])
	if inode == nil {
		return errors.New("the images lack its inode")
	}
	if u.early.memfds[number] != nil {
		segment := u.segments[number]
		if segment == nil {
			return errors.New("no twin has it")
		}
		_, _, err := segment.sink.(*sharedMemory).file()
		return err
	}
	u.memfds[number] = -1
	if criuimg.TakeNumber(inode, fieldMemfdMode); inode.GetHugetlbFlag() != 0 || len(inode.ProtoReflect().GetUnknown())+len(f.ProtoReflect().GetUnknown()) > 0 {
		return errors.New("it is of an unknown kind")
	}
	return nil
}

// makeMemfd leaves its content and its seals for later.
func (o *opener) makeMemfd(inode *memfd.MemfdInodeEntry) (int, error) {
	flags := unix.MFD_ALLOW_SEALING
	if inode.GetSeals() == unix.F_SEAL_SEAL {
		flags = 0
	}
	fd, err := o.make(unix.SYS_MEMFD_CREATE, []byte(inode.GetName()+"\x00"), flags)
	uid, badUID := o.u.hostID(uint64(inode.GetUid()))
	gid, badGID := o.u.hostID(uint64(inode.GetGid()))
	if err := errors.Join(err, badUID, badGID); err != nil {
		return fd, err
	}
	err = errors.Join(unix.Ftruncate(fd, int64(inode.GetSize())), unix.Fchown(fd, uid, gid))
	if mode, known := criuimg.TakeNumber(proto.CloneOf(inode), fieldMemfdMode); known {
		err = errors.Join(err, unix.Fchmod(fd, uint32(mode)&^unix.S_IFMT))
	}
	return fd, errors.Join(err, o.u.AddFile(uint64(inode.GetShmid()), &memory.Pages{}, func() (*os.File, error) {
		own, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
		return os.NewFile(uintptr(own), inode.GetName()), err
	}))
}

// openMemfd opens it again, but for the first writer of a new one: a program can be executed while only that has it open.
func (u *Update) openMemfd(f *memfd.MemfdFileEntry, flags int, mapped bool) (int, error) {
	number := uint64(f.GetInodeId())
	fd, isNew := u.memfds[number]
	if !isNew {
		fd = int(u.segments[number].sink.(*sharedMemory).f.Fd())
	} else if flags&unix.O_ACCMODE == unix.O_RDWR && (mapped || !u.written[number]) {
		u.written[number] = u.written[number] || !mapped
		return unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	}
	return unix.Open(carry.OwnPath(fd), flags&(unix.O_ACCMODE|unix.O_PATH)|unix.O_CLOEXEC, 0)
}
