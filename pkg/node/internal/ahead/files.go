package ahead

import (
	"cmp"
	"encoding/binary"
	"path/filepath"
	"slices"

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
	id   uint32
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
		if s.ids[state.File] == 0 {
			s.ids[state.File] = firstFileID + uint32(len(s.ids))
		}
		d := descriptor{asleep.File{FD: l.FD, Link: string(buf[:n]), Place: file.Like.Place, Stateless: stateless(&st)}, state.File, s.ids[state.File], file.Like}
		p.descriptors, p.polls = append(p.descriptors, d), p.polls || d.Link == "anon_inode:[eventpoll]"
		numbers = appendWords(numbers, d.FD, int(d.id))
	})
	return cmp.Or(failed, err, quick.WriteFile(filepath.Join(s.dir, "descriptions"), numbers, 0o600))
}

func appendWords(b []byte, words ...int) []byte {
	for _, w := range words {
		b = binary.NativeEndian.AppendUint32(b, uint32(w))
	}
	return b
}

// openFiles are those of a frozen container's sleepers.
type openFiles map[kernel.ID]*openFile

type openFile struct {
	kernel.OpenFile
	held           int  // by how many descriptors of kept sleepers
	wanted, listed bool // the dump has to have it; it will
}

// look adds the files of a process, and tells whether it can be kept. Only the process itself can tell a file's owner in its own numbers.
func (all openFiles) look(wires *kernel.Tripwires, p *sleeper) bool {
	for _, d := range p.descriptors {
		f := all[d.file]
		if f == nil {
			now, ok := wires.LookAtFile(d.file)
			if !ok {
				return false
			}
			f = &openFile{OpenFile: now}
			all[d.file] = f
		}
		if f.Signals || d.Stateless && f.Like != d.like {
			return false
		}
	}
	return true
}

// choose returns CRIU's file "kept", and the files that its dump will lack. It wants every holder of a lock, and all descriptors beside an epoll set.
func (all openFiles) choose(sleepers []*sleeper) (list []byte, copies [][2]uint32) {
	for _, p := range sleepers {
		for _, d := range p.descriptors {
			f := all[d.file]
			f.held, f.wanted = f.held+1, f.wanted || !d.Stateless || f.Locked || p.polls
		}
	}
	originals := map[kernel.Likeness]uint32{}
	for _, p := range sleepers {
		list = appendWords(list, p.Host, -1, 0)
		for _, d := range p.descriptors {
			f := all[d.file]
			if f.listed && !f.Locked && !p.polls {
				continue
			}
			original := originals[f.Like]
			if f.listed = true; original != 0 && !f.wanted && f.held == f.References {
				copies = append(copies, [2]uint32{d.id, original})
				continue
			}
			if list = appendWords(list, p.Host, d.FD, int(d.id)); original == 0 && d.Stateless {
				originals[f.Like] = d.id
			}
		}
	}
	return list, copies
}
