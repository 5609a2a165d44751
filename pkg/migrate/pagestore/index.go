package pagestore

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"os"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/zeebo/xxh3"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// run is a part of the index: n pages from page on that are in consecutive slots, or all zeros.
type run struct {
	page uint64
	n    uint32
	at   entry // of the first page
}

// Run is a part of a space.
type Run struct {
	First, N uint64 // pages
	Data     []byte // their content, valid until the store is closed; nil if they are all zeros, or missing
	Missing  bool   // they never came
	Changed  bool   // they were something else before: somebody works with them

	file *os.File
	at   int64 // where Data is in it
}

// Place tells where Data is in a file of the store, which stays the store's; nil if there is no Data.
func (r Run) Place() (file *os.File, at int64) { return r.file, r.at }

// NeverArrived is the error of who needs pages that are missing.
func (r Run) NeverArrived() error {
	return fmt.Errorf("%d pages at %x never arrived", r.N, r.First*pageSize)
}

// AppendTo writes the content at a file's position, which for zeros must be its end. The kernel copies it: by the mapping, each page would be a fault first. What
// is missing is an error.
func (r Run) AppendTo(to *os.File) error {
	left := int(r.N * pageSize)
	if r.Missing {
		return r.NeverArrived()
	}
	if r.Data == nil { // a hole reads as zeros
		end, err := to.Seek(int64(left), io.SeekCurrent)
		if err != nil {
			return err
		}
		return to.Truncate(end)
	}
	for at := r.at; left > 0; {
		n, err := unix.Sendfile(int(to.Fd()), int(r.file.Fd()), &at, left)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err == nil && n == 0 {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return fmt.Errorf("copy pages to %s: %w", to.Name(), err)
		}
		left -= n
	}
	return nil
}

// Seal ends the collecting: from now on the store can be read, and opened by others.
func (s *Store) Seal() error {
	if err := s.allSegments((*Store).Seal); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sealed {
		return errSealed
	}
	s.sealed = true
	s.index = make(map[memory.Space][]run, len(s.spaces))
	for sp, ls := range s.spaces {
		s.index[sp] = ls.runs()
	}
	s.spaces, s.hints = nil, nil
	b := s.encode()
	end := int64(len(s.slots)) * pageSize
	if err := s.f.Truncate(end); err != nil {
		return fmt.Errorf("seal page store: %w", err)
	}
	if _, err := s.f.WriteAt(b, end); err != nil {
		return fmt.Errorf("seal page store: %w", err)
	}
	return nil
}

func (ls leaves) runs() []run {
	var out []run
	for _, base := range slices.Sorted(maps.Keys(ls)) {
		for i, e := range ls[base] {
			if e&^changed == absent {
				continue
			}
			page := base*leafPages + uint64(i)
			if n := len(out); n > 0 && out[n-1].takes(page, e) {
				out[n-1].n++
				continue
			}
			out = append(out, run{page, 1, e})
		}
	}
	return out
}

// behind is for a search for the first run that does not end before a page.
func behind(r run, page uint64) int {
	if r.page+uint64(r.n) <= page {
		return -1
	}
	return 1
}

// takes tells whether a page goes on where the run ends.
func (r run) takes(page uint64, e entry) bool {
	if r.page+uint64(r.n) != page || r.n == 1<<31 {
		return false
	}
	if r.at == zeros || e == zeros {
		return r.at == e
	}
	return r.at+entry(r.n) == e // a slot's number does not reach the flag
}

// The file's end: what is in the slots, the runs of each space, and a footer.
//
//	hash of each slot | shared, id, count, runs ... for each space | slots, length of all before, its hash, magic
const (
	magic      = 0x3165726f74537a76 // "vzStore1"
	footerSize = 5 * 8
	runSize    = 16
)

func (s *Store) encode() []byte {
	size := 8*len(s.slots) + footerSize
	for _, rs := range s.index {
		size += 24 + runSize*len(rs)
	}
	b := make([]byte, 0, size)
	le := binary.LittleEndian
	for _, sl := range s.slots {
		b = le.AppendUint64(b, sl.hash)
	}
	for _, sp := range slices.SortedFunc(maps.Keys(s.index), compareSpaces) {
		kind := uint64(0)
		if sp.Shared {
			kind = 1
		}
		b = le.AppendUint64(b, kind)
		b = le.AppendUint64(b, sp.ID)
		b = le.AppendUint64(b, uint64(len(s.index[sp])))
		for _, r := range s.index[sp] {
			b = le.AppendUint64(b, r.page)
			b = le.AppendUint32(b, r.n)
			b = le.AppendUint32(b, uint32(r.at))
		}
	}
	sum := xxh3.Hash128(b)
	for _, v := range []uint64{uint64(len(s.slots)), uint64(len(b)), sum.Hi, sum.Lo, magic} {
		b = le.AppendUint64(b, v)
	}
	return b
}

func compareSpaces(a, b memory.Space) int {
	if a.Shared != b.Shared {
		if a.Shared {
			return 1
		}
		return -1
	}
	return cmp.Compare(a.ID, b.ID)
}

// Open opens a sealed store for reading.
func Open(path string) (*Store, error) {
	s, err := open(path)
	if err != nil {
		return nil, err
	}
	if err := s.openSegments(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func open(path string) (*Store, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("page store: %w", err)
	}
	s := &Store{path: path, f: f, sealed: true, segments: map[uint64]*Store{}}
	if err := s.read(); err != nil {
		return nil, errors.Join(fmt.Errorf("page store %s: %w", path, err), s.Close())
	}
	return s, nil
}

var errDamaged = errors.New("not sealed, or damaged")

func (s *Store) read() error {
	fi, err := s.f.Stat()
	if err != nil {
		return err
	}
	if fi.Size() < footerSize {
		return errDamaged
	}
	all, err := unix.Mmap(int(s.f.Fd()), 0, int(fi.Size()), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	s.data = all
	le := binary.LittleEndian
	foot := all[len(all)-footerSize:]
	n, length := le.Uint64(foot), le.Uint64(foot[8:])
	if le.Uint64(foot[32:]) != magic || n > uint64(len(all))/pageSize || n*pageSize+length+footerSize != uint64(len(all)) || length < 8*n {
		return errDamaged
	}
	b := all[n*pageSize : n*pageSize+length]
	if sum := xxh3.Hash128(b); sum.Hi != le.Uint64(foot[16:]) || sum.Lo != le.Uint64(foot[24:]) {
		return errDamaged
	}
	s.slots = make([]slot, n)
	for i := range s.slots {
		s.slots[i].hash = le.Uint64(b[8*i:])
	}
	s.index = map[memory.Space][]run{}
	for b = b[8*n:]; len(b) > 0; {
		sp, count := memory.Space{Shared: le.Uint64(b) == 1, ID: le.Uint64(b[8:])}, le.Uint64(b[16:])
		b = b[24:]
		rs := make([]run, count)
		for i := range rs {
			rs[i] = run{le.Uint64(b), le.Uint32(b[8:]), entry(le.Uint32(b[12:]))}
			b = b[runSize:]
		}
		s.index[sp] = rs
	}
	return nil
}

// Verify compares every page with what it was when it came.
func (s *Store) Verify() error {
	if err := s.allSegments((*Store).Verify); err != nil {
		return err
	}
	const part = 1 << 12
	var g errgroup.Group
	g.SetLimit(4)
	for from := 0; from < len(s.slots); from += part {
		g.Go(func() error {
			for i := from; i < min(from+part, len(s.slots)); i++ {
				if hashOf(s.slotData(uint32(i))) != s.slots[i].hash {
					return fmt.Errorf("page store %s: page %d is damaged", s.path, i)
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// Runs yields the n pages of a sealed store from first on, in order and without a gap.
func (s *Store) Runs(space memory.Space, first, n uint64) iter.Seq[Run] {
	if p := s.segments[space.ID]; space.Shared && p != nil {
		return p.Runs(space, first, n)
	}
	rs := s.index[space]
	i, _ := slices.BinarySearchFunc(rs, first, behind)
	return func(yield func(Run) bool) {
		at, end := first, first+n
		for ; at < end; i++ {
			if i == len(rs) || rs[i].page >= end {
				yield(Run{First: at, N: end - at, Missing: true})
				return
			}
			r := rs[i]
			if r.page > at {
				if !yield(Run{First: at, N: r.page - at, Missing: true}) {
					return
				}
				at = r.page
			}
			out := Run{First: at, N: min(end, r.page+uint64(r.n)) - at, Changed: r.at&changed != 0}
			if slot, ok := r.at.slot(); ok {
				from := (uint64(slot) + at - r.page) * pageSize
				out.Data = s.data[from : from+out.N*pageSize : from+out.N*pageSize]
				out.file, out.at = s.f, int64(from)
			}
			if !yield(out) {
				return
			}
			at += out.N
		}
	}
}
