package twins

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// The copy of the files goes on under the twins. It may replace what they have open, mapped, watched, bound or mounted, which no image shows.
// Each witness describes one such thing, and must say the same at the end.
type witness struct {
	what  string
	files []uint32 // of the early dump, while one of which is in use it counts; nil: always
	look  func() (string, error)
	saw   string
}

type witnesses struct {
	all    map[string]*witness
	opened []int
}

func (w *witnesses) close() {
	for _, fd := range w.opened {
		unix.Close(fd)
	}
	w.opened = nil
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

func (t *twin) link(name string) string { return fmt.Sprintf("/proc/%d/%s", t.hosts[0], name) }

func (t *twin) descriptorLink(fd int) string { return t.link(fmt.Sprint("fd/", fd)) }

func (t *twin) mappingLink(address uint64) (string, error) {
	all, err := proc.Maps(t.hosts[0])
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
	s.held.all = map[string]*witness{}
	for _, t := range s.twins {
		if err := s.callWitnessesOf(t); err != nil {
			return err
		}
	}
	return nil
}

func (s *Set) callWitnessesOf(t *twin) (err error) {
	add := func(key, what string, file uint32, call func() (func() (string, error), error)) {
		if err == nil {
			err = s.held.add(key, what, file, call)
		}
	}
	named := func(id uint32, private bool, link func() (string, error)) {
		f := s.early.files[id]
		if f.GetFifo() != nil {
			f = s.early.files[f.Fifo.GetRegfId()]
		}
		if f.GetReg() == nil {
			return
		}
		add(fmt.Sprint(f.Reg.GetMntId(), private, f.Reg.GetName()), describe(f), id, func() (func() (string, error), error) {
			path, err := link()
			return nameOf(path, private), err
		})
	}
	for name, id := range map[string]uint32{"exe": t.mm.GetExeFileId(), "cwd": t.fs.GetCwdId(), "root": t.fs.GetRootId()} {
		named(id, false, func() (string, error) { return t.link(name), nil })
	}
	for _, a := range t.mm.Vmas {
		if a.GetStatus()&ofFile != 0 {
			named(uint32(a.GetShmid()), a.GetStatus()&areaPrivateFile != 0, func() (string, error) { return t.mappingLink(a.GetStart()) })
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
				return s.socketFile(carry.Ref{PID: t.pid, FD: fd})
			})
		}
	}
	add(fmt.Sprint("mounts ", t.ids.GetMntNsId(), t.fs.GetRootId()), "a mount point", 0, contentOf(t.link("mountinfo")))
	return err
}

// socketFile is the witness of a bound unix socket.
func (s *Set) socketFile(at carry.Ref) (look func() (string, error), err error) {
	const openFile = 0x89e0 // SIOCUNIXFILE
	err = s.with(at, func(fd int) error {
		file, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), openFile, 0)
		switch errno {
		case 0:
			s.held.opened, look = append(s.held.opened, int(file)), nameOf(carry.OwnPath(int(file)), false)
		case unix.ENOENT: // it only has its peer's name
			look = func() (string, error) { return "", nil }
		default:
			return errno
		}
		return nil
	})
	return look, err
}

func (u *Update) askWitnesses() error {
	used := make(map[uint32]bool, len(u.pairs.last))
	for was := range u.pairs.last {
		used[was] = true
	}
	for pair, err := range u.pairs.named {
		used[pair[0]] = used[pair[0]] || err == nil
	}
	for _, w := range u.held.all {
		counts := w.files == nil
		for _, id := range w.files {
			counts = counts || used[id]
		}
		if !counts {
			continue
		}
		if now, err := w.look(); err != nil {
			return fmt.Errorf("the twin that has %s is gone: %w", w.what, err)
		} else if now != w.saw {
			return fmt.Errorf("%s was replaced under its twin", w.what)
		}
	}
	return nil
}
