package memcopy

import (
	"context"
	"encoding/binary"
	"fmt"
	"iter"
	"os"
	"runtime/debug"
	"slices"

	"github.com/zeebo/xxh3"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/memtrack"
)

// piece is pages of one process or segment that are read together: as many as a batch can have.
type piece struct {
	id      memory.Space
	s       *space
	file    *os.File    // of a segment; nil: they are a process's
	view    []byte      // of the file, if it may be read that way
	runs    [][2]uint64 // first page, number
	pages   uint64
	compare bool // nobody watches them: only what differs from what was sent goes
	must    bool // the dump does not have them
	written bool // since the process has last forked, so it shares none
}

// appendPieces adds pieces like one, with these runs.
func appendPieces(work []piece, like piece, runs iter.Seq2[uint64, uint64]) []piece {
	now := like
	for first, n := range runs {
		for n > 0 {
			take := min(n, memory.BatchPages-now.pages)
			now.runs = append(now.runs, [2]uint64{first, take})
			now.pages += take
			first, n = first+take, n-take
			if now.pages == memory.BatchPages {
				work = append(work, now)
				now = like
			}
		}
	}
	if now.pages > 0 {
		work = append(work, now)
	}
	return work
}

// unwatched are the pages that may have changed without anybody noticing.
func unwatched(p memtrack.Process) iter.Seq2[uint64, uint64] {
	return func(yield func(first, n uint64) bool) {
		for _, ch := range p.Changes {
			if !ch.Sure && !yield(ch.First, ch.Pages) {
				return
			}
		}
	}
}

// worker reads pages and sends them over one lane.
type worker struct {
	c    *Copier
	r    *memory.Round
	lane int
	b    memory.Builder
	buf  []byte
	sent memory.Sent
}

func (w *worker) piece(ctx context.Context, p piece) error {
	if last := p.runs[len(p.runs)-1]; (last[0]+last[1])*memory.PageSize <= uint64(len(p.view)) {
		return w.viewed(ctx, p)
	}
	var got []bool
	if p.file != nil {
		got = readFile(p.file, p.runs, w.buf)
	} else if got = readWritten(p, w.buf); got == nil {
		got = readPages(p.s.pid, p.runs, w.buf)
	}
	i := 0
	for _, run := range p.runs {
		for page := run[0]; page < run[0]+run[1]; page++ {
			if !got[i] && p.must {
				return fmt.Errorf("page %#x of process or segment %d can't be read", page, p.id.ID)
			}
			if !got[i] { // it has gone meanwhile. If not, the dump has it
				p.s.mu.Lock()
				p.s.unread = true
				p.s.mu.Unlock()
				i++
				continue
			}
			if err := w.page(ctx, p, page, w.buf[i*memory.PageSize:(i+1)*memory.PageSize]); err != nil {
				return err
			}
			i++
		}
	}
	return nil
}

// viewed compares a piece in place.
func (w *worker) viewed(ctx context.Context, p piece) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		switch cause := recover(); cause.(type) {
		case nil:
		case interface{ Addr() uintptr }: // a process of the host has truncated it, or its swap device fails
			err = fmt.Errorf("segment %d can't be read: %v", p.id.ID, cause)
		default:
			panic(cause)
		}
	}()
	for _, run := range p.runs {
		for page := run[0]; page < run[0]+run[1] && err == nil; page++ {
			err = w.compared(ctx, p.id, p.s, page, p.view[page*memory.PageSize:][:memory.PageSize])
		}
	}
	return err
}

func (w *worker) page(ctx context.Context, p piece, page uint64, content []byte) error {
	if p.compare {
		return w.compared(ctx, p.id, p.s, page, content)
	}
	p.s.mu.Lock()
	p.s.sent.Add(page, 1)
	p.s.mu.Unlock()
	return w.add(ctx, p.id, page, content)
}

// compared sends a page that nobody watches if the target has it otherwise.
func (w *worker) compared(ctx context.Context, id memory.Space, s *space, page uint64, content []byte) error {
	h := xxh3.HashSeed(content, w.c.seed)
	s.mu.Lock()
	same := s.hashes.has(page, h)
	if !same {
		s.hashes.remove(page, 1) // until it is confirmed nobody knows which one the target has
		s.sentHashes.set(page, h)
	}
	s.mu.Unlock()
	if same {
		return nil
	}
	return w.add(ctx, id, page, content)
}

func (w *worker) add(ctx context.Context, id memory.Space, page uint64, content []byte) error {
	if w.b.Full() {
		if err := w.r.Send(ctx, w.lane, &w.b); err != nil {
			return err
		}
	}
	if w.b.Add(id, page, content) {
		w.sent.Elided += memory.PageSize
	}
	w.sent.Pages++
	w.sent.Bytes += memory.PageSize
	return nil
}

// readWritten is faster than [readPages] for one run. It returns nil unless it has got all of it.
func readWritten(p piece, buf []byte) []bool {
	if !p.written || len(p.runs) > 1 {
		return nil
	}
	size := int(p.pages * memory.PageSize)
	local := []unix.Iovec{{Base: &buf[0]}}
	local[0].SetLen(size)
	if n, _ := unix.ProcessVMReadv(p.s.pid, local, []unix.RemoteIovec{{Base: uintptr(p.runs[0][0] * memory.PageSize), Len: size}}, 0); n != size {
		return nil
	}
	return slices.Repeat([]bool{true}, int(p.pages))
}

// readPages reads runs of a process's pages, which buf has room for, and tells which it got.
//
// process_vm_readv is the faster call, but it pins pages, and for that the kernel gives the process its own copy of each one that it
// shares since a fork. That can take a container beyond its memory limit. /proc/PID/mem does not, and reads unreadable mappings too.
func readPages(pid int, runs [][2]uint64, buf []byte) []bool {
	got := make([]bool, len(buf)/memory.PageSize)
	mem, err := unix.Open(fmt.Sprintf("/proc/%d/mem", pid), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return got
	}
	defer unix.Close(mem)
	i := 0
	for _, r := range runs {
		const long = 32 // pages from which the faster call makes up for the check
		fast := r[1] >= long && exclusive(pid, r[0], r[1])
		for at, end := r[0]*memory.PageSize, i+int(r[1]); i < end; fast = false {
			into, n := buf[i*memory.PageSize:end*memory.PageSize], 0
			if fast {
				local := []unix.Iovec{{Base: &into[0]}}
				local[0].SetLen(len(into))
				n, _ = unix.ProcessVMReadv(pid, local, []unix.RemoteIovec{{Base: uintptr(at), Len: len(into)}}, 0)
			}
			if n < memory.PageSize {
				n, _ = unix.Pread(mem, into, int64(at))
			}
			for range max(n/memory.PageSize, 1) { // a page that cannot be read is passed over
				got[i] = n >= memory.PageSize
				i, at = i+1, at+memory.PageSize
			}
		}
	}
	return got
}

// exclusive tells whether no other process maps any of these pages.
func exclusive(pid int, first, n uint64) bool {
	fd, err := unix.Open(fmt.Sprintf("/proc/%d/pagemap", pid), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	entries := make([]byte, 8*n)
	_, _ = unix.Pread(fd, entries, int64(8*first)) // what is not read stays zero
	for e := range slices.Chunk(entries, 8) {
		if binary.NativeEndian.Uint64(e)&(1<<56) == 0 {
			return false
		}
	}
	return true
}
