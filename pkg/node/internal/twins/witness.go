package twins

import (
	"errors"
	"fmt"
	"os"
	"path"
	"strings"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/regfile"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// The copy of the files goes on under the twins. It may replace what they have open, mapped, watched, bound or mounted, which no image shows.
// Each witness describes one such thing, and must say the same at the end.
type witness struct {
	what  string
	files []uint32 // of the early dump, of which it speaks; nil: of all twins
	look  func() (string, error)
	saw   string
}

type witnesses struct {
	all     map[string]*witness
	sockets map[uint32]int // the files of bound ones
}

// add calls a witness, unless there is one for the same key.
func (w *witnesses) add(key, what string, file uint32, call func() (look func() (string, error), err error)) (err error) {
	known := w.all[key]
	if known == nil {
		known = &witness{what: what}
		if known.look, err = call(); err == nil {
			known.saw, err = known.look()
		}
		if err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		w.all[key] = known
	}
	if n := len(known.files); file != 0 && (n == 0 || known.files[n-1] != file) {
		known.files = append(known.files, file)
	}
	return nil
}

func (t *twin) link(name string) string { return fmt.Sprintf("/proc/%d/%s", t.host(), name) }

func (t *twin) descriptorLink(fd int) string { return t.link(fmt.Sprint("fd/", fd)) }

// mappingLink searches the mappings only if the kernel has merged or split this one: a search for each would be quadratic.
func (t *twin) mappingLink(address, end uint64) (string, error) {
	link := t.link(proc.Mapping{Start: address, End: end}.Link())
	if _, err := os.Lstat(link); err == nil {
		return link, nil
	}
	all, err := proc.Maps(t.host())
	if err != nil {
		return "", err
	}
	for m := range all {
		if m.Start <= address && address < m.End {
			return t.link(m.Link()), nil
		}
	}
	return "", fmt.Errorf("%s has nothing at %#x", t.name(), address)
}

// nameOf has a witness tell the name of a file, which ends in "(deleted)" once it has been replaced. With untouched it tells of a write too:
// a truncation takes away the pages that a private mapping has written to.
func nameOf(link string, untouched bool) func() (string, error) {
	return func() (string, error) {
		name, err := os.Readlink(link)
		if err != nil || !untouched {
			return name, err
		}
		var st unix.Stat_t
		err = unix.Stat(link, &st)
		return fmt.Sprint(name, st.Mtim, st.Size), err
	}
}

func contentOf(path string) func() (func() (string, error), error) {
	return func() (func() (string, error), error) {
		return func() (string, error) { return proc.ReadFile(path) }, nil
	}
}

func (s *Set) callWitnesses() error {
	s.held.all, s.held.sockets = map[string]*witness{}, map[uint32]int{}
	for _, t := range s.twins {
		if err := s.callWitnessesOf(t); err != nil {
			return err
		}
	}
	sent, err := s.early.inFlight()
	for _, id := range sent {
		if f := s.early.withPath(id); f != nil && s.early.remaps[f.GetId()] == nil && err == nil {
			err = s.held.add(fmt.Sprint("sent ", id), describe(f), id, func() (func() (string, error), error) { return s.inodeAt(f.Reg) })
		}
	}
	return err
}

// withPath returns the entry that has the path of a file; nil if it has none.
func (d *dump) withPath(id uint32) *fdinfo.FileEntry {
	f := d.files[id]
	if f.GetFifo() != nil {
		f = d.files[f.Fifo.GetRegfId()]
	}
	if f.GetReg() == nil {
		return nil
	}
	return f
}

// inodeAt is the witness of a file that no twin has a descriptor of. Its number is no other's while it is open.
func (s *Set) inodeAt(f *regfile.RegFileEntry) (look func() (string, error), err error) {
	root, err := s.rootFor(f.GetMntId(), f.GetName())
	return func() (string, error) {
		fd, err := carry.OpenInRoot(root, f.GetName(), unix.O_PATH|unix.O_NOFOLLOW)
		if err != nil {
			return "", err
		}
		defer unix.Close(fd)
		var st unix.Stat_t
		err = unix.Fstat(fd, &st)
		return fmt.Sprint(st.Dev, st.Ino), err
	}, err
}

func (s *Set) callWitnessesOf(t *twin) (err error) {
	add := func(key, what string, file uint32, call func() (func() (string, error), error)) {
		if err == nil {
			err = s.held.add(key, what, file, call)
		}
	}
	named := func(id uint32, private bool, link func() (string, error)) {
		f := s.early.withPath(id)
		if f == nil {
			return
		}
		gone := s.early.remaps[f.GetId()] // another file may have its name
		add(fmt.Sprint(f.Reg.GetMntId(), gone != nil, gone.GetRemapId(), private, f.Reg.GetName()), describe(f), id, func() (func() (string, error), error) {
			path, err := link()
			return nameOf(path, private), err
		})
	}
	for name, id := range map[string]uint32{"exe": t.mm.GetExeFileId(), "cwd": t.fs.GetCwdId(), "root": t.fs.GetRootId()} {
		named(id, false, func() (string, error) { return t.link(name), nil })
	}
	for _, a := range t.mm.Vmas {
		if a.GetStatus()&ofFile != 0 {
			named(uint32(a.GetShmid()), a.GetStatus()&areaPrivateFile != 0, func() (string, error) { return t.mappingLink(a.GetStart(), a.GetEnd()) })
		}
	}
	for fd, e := range t.fds {
		id, f := e.GetId(), s.early.files[e.GetId()]
		named(id, false, func() (string, error) { return t.descriptorLink(fd), nil })
		if f.GetIfy() != nil {
			add(fmt.Sprint("watches ", id), "a watched file", id, contentOf(t.link(fmt.Sprint("fdinfo/", fd))))
		}
		if name := string(f.GetUsk().GetName()); name != "" && !strings.HasPrefix(name, "\x00") {
			add(fmt.Sprint("socket ", id), fmt.Sprintf("the socket %q", strings.TrimRight(name, "\x00")), id, func() (func() (string, error), error) {
				return s.socketFile(id)
			})
		}
	}
	add(fmt.Sprint("mounts ", t.ids.GetMntNsId(), t.fs.GetRootId()), "a mount point", 0, contentOf(t.link("mountinfo")))
	return err
}

// socketFile is the witness of a bound unix socket.
func (s *Set) socketFile(id uint32) (look func() (string, error), err error) {
	fd, err := s.holders[id].dup()
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	file, err := carry.OpenSocketFile(fd)
	if err == unix.ENOENT { // it only has its peer's name
		return func() (string, error) { return "", nil }, nil
	}
	if err == nil {
		s.held.sockets[id] = file
	}
	return nameOf(carry.OwnPath(file), false), err
}

// askWitnesses returns the files that twins no longer have as they were, and why.
func (s *Set) askWitnesses() (map[uint32]error, error) {
	stale := map[uint32]error{}
	for _, w := range s.held.all {
		now, err := w.look()
		if err == nil && now == w.saw {
			continue
		}
		if err = errors.Join(fmt.Errorf("%s was replaced under its twin", w.what), err); w.files == nil {
			return nil, err
		}
		for _, id := range w.files {
			stale[id] = err
		}
	}
	s.doubtWatches(stale)
	return stale, nil
}

// doubtWatches adds the inotify instances that watch a stale file. Such a watch lasts, and looks the same, while a twin has the file open.
func (s *Set) doubtWatches(stale map[uint32]error) {
	if len(stale) == 0 {
		return
	}
	byName := map[string]error{}
	for id, why := range stale {
		byName[s.early.files[id].GetReg().GetName()] = why
	}
	for id, f := range s.early.files {
		for _, w := range f.GetIfy().GetWd() {
			if why := byName[path.Join("/", w.GetFHandle().GetPath())]; why != nil {
				stale[id] = why
			}
		}
	}
}

// LetGo has the twins close the files that the copy has removed or replaced, so that others can get their inode numbers.
func (s *Set) LetGo() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	stale, err := s.askWitnesses()
	for _, t := range s.twins {
		for fd, e := range t.fds {
			if err == nil && stale[e.GetId()] != nil && s.early.files[e.GetId()].Reg != nil {
				err = s.thread(t, t.pid).do(unix.SYS_CLOSE, uint64(fd))
				delete(t.fds, fd)
				s.guest.Changed(t.host())
			}
		}
	}
	s.findHolders()
	return err
}
