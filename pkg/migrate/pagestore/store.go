package pagestore

import (
	"bytes"
	"errors"
	"fmt"
	"math/bits"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/internal/hidden"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
)

const pageSize = memory.PageSize

// ErrFull: more distinct pages came than the store was allowed to hold.
var ErrFull = errors.New("more memory than was reserved")

// Store collects pages. Its methods may be called side by side.
type Store struct {
	path string
	f    *os.File
	data []byte // the file's mapping; only slots that were allocated may be touched

	lowMemory atomic.Bool

	mu     sync.Mutex
	sealed bool
	limit  uint32        // slots
	room   *atomic.Int64 // for slots, here and in all segments
	spaces map[memory.Space]leaves
	leaves uint64 // in all spaces
	slots  []slot
	free   []uint32
	hints  []uint32 // where a page of that hash may be: slot + 1, by the hash's low bits
	index  map[memory.Space][]run

	plain    bool // of a segment: each page keeps its slot, and shares it with none
	segments map[uint64]*Store
	name     string // as memory.Run has it
	puts     uint64 // see SegmentVersion
	listed   map[uint64]memory.Segment

	extension
}

type slot struct {
	hash uint64
	refs uint32
}

// leaves are the pages of one space, leafPages at a time.
type leaves map[uint64]*[leafPages]entry

const (
	leafPages = 512
	// spareLeaves is how many there may be besides one for each page of the limit: zeros take no page, and yet the index must not grow for ever.
	spareLeaves = 1 << 12
)

// entry says where a page is: nowhere, nowhere because it is all zeros, or in a slot.
type entry uint32

const (
	absent entry = iota
	zeros
	firstSlot
	changed entry = 1 << 31 // it was something else before: it is in use
)

func (e entry) slot() (uint32, bool) {
	e &^= changed
	return uint32(e - firstSlot), e >= firstSlot
}

// Create makes an empty store at path, which must be on a tmpfs, for at most limit bytes of distinct pages.
func Create(path string, limit uint64) (*Store, error) {
	var host unix.Sysinfo_t
	if err := unix.Sysinfo(&host); err != nil {
		return nil, fmt.Errorf("page store: %w", err)
	}
	n := min(limit, (host.Totalram+host.Totalswap)*uint64(host.Unit)) / pageSize
	room := &atomic.Int64{}
	room.Store(int64(n))
	return create(path, uint32(min(n, uint64(changed-firstSlot))), room)
}

func create(path string, limit uint32, room *atomic.Int64) (*Store, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, fmt.Errorf("page store: %w", err)
	}
	s := &Store{path: path, f: f, limit: limit, room: room, spaces: map[memory.Space]leaves{}, segments: map[uint64]*Store{}}
	s.extension = hidden.Extend(unsealer{s})
	size := int64(limit) * pageSize
	err = f.Truncate(size)
	if err == nil && size > 0 {
		s.data, err = unix.Mmap(int(f.Fd()), 0, int(size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_NORESERVE)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("page store: %w", err), f.Close(), os.Remove(path))
	}
	return s, nil
}

// Path of the store's file.
func (s *Store) Path() string { return s.path }

// Bytes that the pages take.
func (s *Store) Bytes() uint64 {
	sum := uint64(0)
	_ = s.allSegments(func(p *Store) error { sum += p.Bytes(); return nil })
	s.mu.Lock()
	defer s.mu.Unlock()
	return sum + uint64(len(s.slots)-len(s.free))*pageSize
}

// Close lets go of the file, which stays.
func (s *Store) Close() error {
	err := s.allSegments((*Store).Close)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.f == nil {
		return err
	}
	if s.data != nil {
		go release(s.data)
	}
	err = errors.Join(err, s.f.Close())
	s.f, s.data, s.sealed, s.index = nil, nil, true, nil
	return err
}

// release unmaps in small steps: it is done when a container has just come to life, which has better use for the processor.
func release(data []byte) {
	const step = 8 << 20
	for at := 0; at < len(data); at += step {
		_ = unix.Madvise(data[at:min(at+step, len(data))], unix.MADV_DONTNEED)
		time.Sleep(2 * time.Millisecond)
	}
	_ = unix.Munmap(data)
}

// Remove closes the store and removes its file. Another process that has it open keeps what it needs.
func (s *Store) Remove() error { return errors.Join(s.Close(), Remove(s.path)) }

var errSealed = errors.New("page store: it is closed to new pages")

// Put takes pages in the place of what earlier calls brought for them. It copies what it keeps.
func (s *Store) Put(r memory.Run) error {
	if r.Content != nil && uint64(len(r.Content)) != r.Pages*pageSize {
		return fmt.Errorf("page store: %d bytes for %d pages", len(r.Content), r.Pages)
	}
	if r.Space.Shared && !s.plain {
		p, err := s.segment(r.Space.ID, true)
		if err != nil {
			return err
		}
		if r.Name != "" {
			p.mu.Lock()
			p.name = r.Name
			p.mu.Unlock()
		}
		return p.Put(r)
	}
	hashes := make([]uint64, 0, len(r.Content)/pageSize)
	for page := range slices.Chunk(r.Content, pageSize) {
		h := uint64(0)
		if !bytes.Equal(page, zeroPage[:]) {
			h = hashOf(page)
		}
		hashes = append(hashes, h)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sealed {
		return errSealed
	}
	s.puts++
	if err := s.put(r, hashes); err != nil {
		s.sealed = true // some entries may name what was not written
		return fmt.Errorf("page store: %w", err)
	}
	return nil
}

var _ memory.Reader = (*Store)(nil)

// Read implements [memory.Reader], for a store that is not sealed yet.
func (s *Store) Read(id, first uint64, buf []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sealed {
		return errSealed
	}
	ls, page := s.spaces[memory.Space{ID: id}], first
	for to := range slices.Chunk(buf, pageSize) {
		l := ls[page/leafPages]
		if l == nil || l[page%leafPages] == absent {
			return fmt.Errorf("page store: page %#x of process %d has not come", page, id)
		}
		if at, ok := l[page%leafPages].slot(); ok {
			copy(to, s.slotData(at))
		} else {
			clear(to)
		}
		page++
	}
	return nil
}

var zeroPage [pageSize]byte

// hashOf is never 0, which stands for zeros.
func hashOf(page []byte) uint64 { return xxh3.Hash(page) | 1 }

func (s *Store) put(r memory.Run, hashes []uint64) error {
	w := writer{s: s}
	for i := range r.Pages {
		e, err := s.entry(r.Space, r.First+i)
		if err != nil {
			return err
		}
		zero := r.Content == nil || hashes[i] == 0
		if at, ok := e.slot(); ok && s.plain {
			content := zeroPage[:]
			if !zero {
				content = r.Content[i*pageSize : (i+1)*pageSize]
			}
			s.slots[at].hash = hashOf(content)
			copy(s.slotData(at), content)
			continue
		}
		if zero {
			s.drop(*e)
			*e = zeros
			continue
		}
		if at, ok := e.slot(); ok && s.slots[at].hash == hashes[i] {
			// The same again, but for one chance in 2^64, which the comparison rules out.
			if bytes.Equal(s.slotData(at), r.Content[i*pageSize:(i+1)*pageSize]) {
				continue
			}
		}
		old := *e
		at, err := w.place(old, hashes[i], r.Content[i*pageSize:(i+1)*pageSize])
		if err != nil {
			return err
		}
		*e = entry(at) + firstSlot
		if old != absent {
			*e |= changed
		}
	}
	return w.flush()
}

func (s *Store) entry(space memory.Space, page uint64) (*entry, error) {
	ls := s.spaces[space]
	if ls == nil {
		ls = leaves{}
		s.spaces[space] = ls
	}
	l := ls[page/leafPages]
	if l == nil {
		if s.leaves++; s.leaves > uint64(s.limit)+spareLeaves {
			return nil, fmt.Errorf("%w: too many places", ErrFull)
		}
		l = new([leafPages]entry)
		ls[page/leafPages] = l
	}
	return &l[page%leafPages], nil
}

func (s *Store) drop(e entry) {
	at, ok := e.slot()
	if !ok {
		return
	}
	if s.slots[at].refs--; s.slots[at].refs == 0 {
		s.free = append(s.free, at)
	}
}

func (s *Store) slotData(at uint32) []byte { return s.data[int(at)*pageSize : (int(at)+1)*pageSize] }

// hint returns where to look for, and to note, pages of a hash.
func (s *Store) hint(h uint64) *uint32 {
	if len(s.hints) < 2*len(s.slots) || s.hints == nil {
		s.hints = make([]uint32, max(1<<12, 1<<bits.Len(uint(4*len(s.slots)))))
		for i, sl := range s.slots {
			*s.probe(sl.hash) = uint32(i) + 1
		}
	}
	return s.probe(h)
}

// probe looks at a few hints for one of that hash, or one that is free. A page that is missed takes a second slot.
func (s *Store) probe(h uint64) *uint32 {
	const tries = 8
	mask := uint64(len(s.hints) - 1)
	for i := range uint64(tries) {
		if hint := &s.hints[(h>>1+i)&mask]; *hint == 0 || s.slots[*hint-1].hash == h {
			return hint
		}
	}
	return &s.hints[h>>1&mask]
}

// writer gathers pages for new slots, which are written by one call: writing a page that the file lacks by way of the mapping would end in a signal
// where the tmpfs is full, and costs a fault each.
type writer struct {
	s     *Store
	first uint32
	pages [][]byte
}

// place finds a slot for a page's content; old is where the page was.
func (w *writer) place(old entry, h uint64, page []byte) (uint32, error) {
	s := w.s
	if !s.plain {
		if at := *s.hint(h); at > 0 && at <= w.written() {
			at--
			if sl := &s.slots[at]; sl.hash == h && sl.refs > 0 && bytes.Equal(s.slotData(at), page) {
				sl.refs++ // before the drop, which may be of the same slot
				s.drop(old)
				return at, nil
			}
		}
	}
	s.drop(old)
	at := uint32(len(s.slots))
	if n := len(s.free); n > 0 {
		at, s.free = s.free[n-1], s.free[:n-1]
		s.slots[at] = slot{h, 1}
		copy(s.slotData(at), page)
	} else {
		if at >= s.limit || s.room.Add(-1) < 0 {
			return 0, fmt.Errorf("%w: %d MiB", ErrFull, uint64(s.limit)*pageSize>>20)
		}
		s.slots = append(s.slots, slot{h, 1})
		if len(w.pages) == 0 {
			w.first = at
		}
		w.pages = append(w.pages, page)
	}
	if !s.plain {
		*s.hint(h) = at + 1
	}
	return at, nil
}

// written is the number of slots that have their content.
func (w *writer) written() uint32 {
	if len(w.pages) > 0 {
		return w.first
	}
	return uint32(len(w.s.slots))
}

func (w *writer) flush() error {
	const most = 1024 // IOV_MAX
	at := int64(w.first) * pageSize
	for pages := range slices.Chunk(w.pages, most) {
		n, err := unix.Pwritev(int(w.s.f.Fd()), pages, at)
		if err == nil && n != len(pages)*pageSize {
			err = unix.ENOSPC
		}
		if err != nil {
			return err
		}
		at += int64(n)
	}
	return nil
}
