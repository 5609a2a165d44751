package ahead

import (
	"cmp"
	"encoding/binary"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/internal/procfd"
	"github.com/vzcluster/vzcluster/pkg/internal/asleep"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// A sleeper's descriptors do not change, but the open files behind them do. Each gets its number ahead, and each dump has it anew under that
// number. Of stateless ones that are alike and that only sleepers have, a dump has one.

// descriptor is one of a sleeper's.
type descriptor struct {
	asleep.File
	file kernel.ID
	open *openFile
	like kernel.Likeness // when it was dumped
}

// firstFileID lies above the numbers of mapped files.
const firstFileID = 2 * firstID

func stateless(st *unix.Statx_t) bool {
	const memory, null, zero, full, urandom = 1, 3, 5, 7, 9
	return st.Mode&unix.S_IFMT == unix.S_IFCHR && st.Rdev_major == memory && slices.Contains([]uint32{null, zero, full, urandom}, st.Rdev_minor)
}

// describe numbers the open files of a stopped process, for CRIU. An address can be another file's only when all sleepers that had it have run.
func (s *Sleepers) describe(p *sleeper) (err error) {
	pid := p.threads[0].tid
	table, ok := kernel.TableOf(pid)
	if !ok {
		return unix.ESRCH
	}
	defer table.Close()
	var numbers []byte
	var buf [unix.PathMax]byte
	failed := procfd.EachFrozen(pid, func(l procfd.Link) {
		var st unix.Statx_t
		n, unnamed := l.Target(buf[:])
		state, open := table.Descriptor(l.FD)
		file, seen := s.wires.LookAtFile(state.File)
		if err = cmp.Or(err, unnamed, l.Stat(&st)); err != nil || !open || !seen {
			err = cmp.Or(err, error(unix.EBADF))
			return
		}
		if s.files[state.File] == nil {
			s.files[state.File] = &openFile{id: firstFileID + uint32(len(s.files))}
		}
		d := descriptor{asleep.File{FD: l.FD, Link: string(buf[:n]), Place: file.Like.Place, Stateless: stateless(&st)}, state.File, s.files[state.File], file.Like}
		p.descriptors, p.polls = append(p.descriptors, d), p.polls || d.Link == "anon_inode:[eventpoll]"
		numbers = appendWords(numbers, d.FD, int(d.open.id))
	})
	return cmp.Or(failed, err, quick.WriteFile(filepath.Join(s.dir, "descriptions"), numbers, 0o600))
}

func appendWords(b []byte, words ...int) []byte {
	for _, w := range words {
		b = binary.NativeEndian.AppendUint32(b, uint32(w))
	}
	return b
}

// openFile is one of the sleepers'. All but its id is of one freeze.
type openFile struct {
	id uint32

	kernel.OpenFile
	look           sync.Once
	seen           bool
	held           int  // by how many descriptors of kept sleepers
	wanted, listed bool // the dump has to have it; it will
}

// lookAtFiles tells whether a frozen process can be kept. Only the process itself can tell a file's owner in its own numbers.
func (p *sleeper) lookAtFiles(wires *kernel.Tripwires) bool {
	for _, d := range p.descriptors {
		f := d.open
		f.look.Do(func() { f.OpenFile, f.seen = wires.LookAtFile(d.file) })
		if !f.seen || f.Signals || d.Stateless && f.Like != d.like {
			return false
		}
	}
	return true
}

// choose returns CRIU's file "kept", and the files that its dump will lack. It wants every holder of a lock, and all descriptors beside an epoll set.
func choose(sleepers []*sleeper) (list []byte, copies [][2]uint32) {
	for _, p := range sleepers {
		for _, d := range p.descriptors {
			f := d.open
			f.held, f.wanted = f.held+1, f.wanted || !d.Stateless || f.Locked || p.polls
		}
	}
	originals := map[kernel.Likeness]uint32{}
	for _, p := range sleepers {
		list = appendWords(list, p.Host, -1, 0)
		for _, d := range p.descriptors {
			f := d.open
			if f.listed && !f.Locked && !p.polls {
				continue
			}
			original := originals[f.Like]
			if f.listed = true; original != 0 && !f.wanted && f.held == f.References {
				copies = append(copies, [2]uint32{f.id, original})
				continue
			}
			if list = appendWords(list, p.Host, d.FD, int(f.id)); original == 0 && d.Stateless {
				originals[f.Like] = f.id
			}
		}
	}
	return list, copies
}
