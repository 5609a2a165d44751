package inherit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
)

const (
	blockSize = pagestore.BlockPages * memory.PageSize
	// least is how many pages of a block have to be there: the others become some, of zeros.
	least = pagestore.BlockPages * 15 / 16
	// worthwhile is how many bytes a process needs to have in such blocks.
	worthwhile = 4 * blockSize

	// Rooms begin here, where neither CRIU nor the kernel puts anything by itself, and end before there.
	lowest, highest = 1 << 44, 1 << 46
	// around is how much room there is at both sides of what is known, in bytes: mappings are longer than what is in use, and more comes.
	around = 32 << 30
)

// Memory is that of one container. Its methods are called one after the other; nil has none.
type Memory struct {
	store *pagestore.Store
	// How many bytes the blocks may take, and how many more than the container's memory did.
	most, spare uint64
	huge        bool // this host allows transparent huge pages

	f      *os.File
	table  *table
	owners [len(table{}.Room)]owner
	next   uint64 // address behind the last room
	chosen map[uint64]map[uint64]bool
	blocks []*block // that are filled
	half   []*block // that are not, and are not empty either

	criu  *os.File // its memory
	pidfd int
	stop  chan struct{} // nil: nothing is filled
	now   chan struct{} // has a pass begin at once
	idle  atomic.Uint64 // passes that found nothing new
	full  atomic.Bool   // nothing more is filled, but for what changes
	end   func()        // closes stop
	ended chan struct{}
	err   error // why it has ended before that
}

// owner says whose room it is.
type owner struct {
	process uint64
	shift   uint64 // from an address there to that in the room
}

// block is one of a process that is filled.
type block struct {
	process, number uint64
	at              uint64 // in a room
	has             pagestore.Copy
}

// New makes the file at path that a CRIU is started with, as its Inherit. The container's processes may get most bytes of the store that way, which may take
// up to spare bytes more than their memory did. Close it.
func New(store *pagestore.Store, path string, most, spare uint64) (*Memory, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err == nil {
		err = f.Truncate(int64(tableSize))
	}
	m := &Memory{store: store, most: most, spare: spare, huge: hostAllowsHuge(), f: f, next: lowest, chosen: map[uint64]map[uint64]bool{}}
	if err == nil {
		m.table, err = openTable(f, unix.PROT_READ|unix.PROT_WRITE)
	}
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("inherited memory: %w", err)
	}
	return m, nil
}

// Fill begins to fill the memory of a CRIU that was started with the file, as its process pid, with what the store has and what comes later, until Complete or
// Close. Another call does nothing.
func (m *Memory) Fill(pid int) error {
	if m == nil || m.stop != nil {
		return nil
	}
	if err := m.open(pid); err != nil {
		return fmt.Errorf("fill memory beforehand: %w", err)
	}
	m.stop, m.now, m.ended = make(chan struct{}), make(chan struct{}, 1), make(chan struct{})
	m.end = sync.OnceFunc(func() { close(m.stop) })
	go func() {
		defer close(m.ended)
		m.err = m.follow()
	}()
	return nil
}

func (m *Memory) open(pid int) (err error) {
	if m.pidfd, err = unix.PidfdOpen(pid, 0); err != nil {
		return err
	}
	// Not by process_vm_writev: if CRIU has ended, its number may be another process's.
	if m.criu, err = os.OpenFile(fmt.Sprintf("/proc/%d/mem", pid), os.O_RDWR, 0); err == nil {
		err = unix.PidfdSendSignal(m.pidfd, 0, nil, 0)
	}
	if err != nil {
		return errors.Join(err, unix.Close(m.pidfd))
	}
	return nil
}

// follow fills what comes, and keeps it up to date, so that little is left to do under the freeze.
func (m *Memory) follow() error {
	defer unix.Close(m.pidfd)
	const pause, longest, share = 50 * time.Millisecond, time.Second, 20 // of the time, at most one part in so many if nothing has come
	for wait := time.Duration(0); ; {
		select {
		case <-m.stop:
			return nil
		case <-m.now:
		case <-time.After(wait):
		}
		begun := time.Now()
		for _, b := range m.blocks {
			if m.stopped() { // the rest is done under the freeze, all at once
				return nil
			}
			if err := m.update(b); err != nil {
				return err
			}
		}
		var fresh []*block
		if !m.full.Load() {
			fresh = m.choose(m.store.Blocks(least))
		}
		took := time.Since(begun)
		if len(fresh) == 0 {
			m.idle.Add(1)
		}
		if err := m.fill(fresh); err != nil {
			return err
		}
		wait = min(max(pause, share*took), longest)
	}
}

// Await waits until what the store has is in place. If ctx ends before that the rest stays out: the freeze must not wait for it.
func (m *Memory) Await(ctx context.Context) {
	if m == nil || m.stop == nil {
		return
	}
	for seen := m.idle.Load(); m.idle.Load() < seen+2; { // the first one may have begun before
		select {
		case m.now <- struct{}{}:
		default:
		}
		if ctx.Err() != nil {
			m.full.Store(true)
		}
		select {
		case <-m.ended:
			return
		case <-time.After(time.Millisecond):
		}
	}
}

// choose chooses blocks that are not filled yet, those of the largest processes first, and where they are to be.
func (m *Memory) choose(all map[uint64][]pagestore.Block) (fresh []*block) {
	shared := uint64(0)
	for _, id := range m.store.Segments() {
		shared += m.store.SegmentBytes(id)
	}
	// Shared memory may have to be there twice for a moment. Pages that processes have in common would be there more than once.
	most := min(m.most-min(m.most, 2*shared), m.store.Bytes()-shared)
	ids := slices.SortedFunc(maps.Keys(all), func(a, b uint64) int { return cmp.Or(len(all[b])-len(all[a]), cmp.Compare(a, b)) })
	for _, id := range ids {
		if len(all[id])*blockSize < worthwhile {
			break
		}
		if m.chosen[id] == nil {
			m.chosen[id] = map[uint64]bool{}
		}
		for _, b := range all[id] {
			more := uint64(pagestore.BlockPages-b.Pages) * memory.PageSize
			if m.chosen[id][b.Number] || uint64(len(m.blocks)+len(fresh)+1)*blockSize > most || m.spare < more {
				continue
			}
			at, ok := m.place(id, b.Number*blockSize)
			if !ok {
				return fresh
			}
			m.spare -= more
			m.chosen[id][b.Number] = true
			fresh = append(fresh, &block{process: id, number: b.Number, at: at})
		}
	}
	return fresh
}

// place returns where a block at an address is to be, for which there may have to be another room.
func (m *Memory) place(id, address uint64) (at uint64, ok bool) {
	if at, ok = m.find(id, address, address+blockSize); ok {
		return at, true
	}
	before, n := min(address, around), m.table.Rooms
	size := before + blockSize + around
	if n == uint64(len(m.table.Room)) || m.next+size > highest {
		return 0, false
	}
	at = m.next + before
	m.owners[n] = owner{id, at - address}
	m.table.Room[n], m.next = room{m.next, size}, m.next+size
	atomic.StoreUint64(&m.table.Rooms, n+1)
	return at, true
}

// find returns where something from start to end is in a room of that process.
func (m *Memory) find(id, start, end uint64) (from uint64, ok bool) {
	for i, r := range m.table.Room[:m.table.Rooms] {
		from = start + m.owners[i].shift
		if m.owners[i].process == id && from >= r.Start && from < r.Start+r.Size && end-start <= r.Start+r.Size-from {
			return from, true
		}
	}
	return 0, false
}

// fill fills blocks for the first time, as many as there is time for.
func (m *Memory) fill(fresh []*block) error {
	if len(fresh) == 0 {
		return nil
	}
	if there, err := m.awaitRoom(); !there || err != nil {
		return err
	}
	slices.SortFunc(fresh, func(a, b *block) int { return cmp.Compare(a.at, b.at) })
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(max(2, runtime.NumCPU()/2)) // the others are for the containers
	for len(fresh) > 0 {
		n := 1
		for n < min(len(fresh), together) && fresh[n].at == fresh[n-1].at+blockSize {
			n++
		}
		some := fresh[:n]
		fresh = fresh[n:]
		g.Go(func() error {
			if m.noMore() {
				return nil
			}
			done, err := m.fillSome(some)
			mu.Lock()
			defer mu.Unlock()
			m.blocks = append(m.blocks, some[:done]...)
			m.half = append(m.half, some[done:]...)
			return err
		})
	}
	return g.Wait()
}

// together is how many blocks become huge pages by one call, which takes some time by itself.
const together = 8

func (m *Memory) stopped() bool {
	select {
	case <-m.stop:
		return true
	default:
		return false
	}
}

// noMore tells whether nothing new is to be filled any more.
func (m *Memory) noMore() bool { return m.full.Load() || m.stopped() }

// fillSome fills blocks that follow one another, and returns how many there was time for. The others have pages, too, but not the right ones.
func (m *Memory) fillSome(some []*block) (done int, err error) {
	for _, b := range some {
		if _, err := m.criu.WriteAt(zeros[:memory.PageSize], int64(b.at)); err != nil {
			return 0, err
		}
	}
	if m.huge {
		m.makeHuge(some[0].at, len(some))
	}
	for i, b := range some {
		if m.noMore() {
			return i, nil
		}
		if err := m.update(b); err != nil {
			return i, err
		}
	}
	return len(some), nil
}

// awaitRoom waits until CRIU has made all rooms, or there is no more time for it.
func (m *Memory) awaitRoom() (there bool, err error) {
	m.table.tell()
	for !m.noMore() {
		switch atomic.LoadUint64(&m.table.Made) {
		case m.table.Rooms:
			return true, nil
		case noRoom:
			return false, errors.New("criu has no room for it")
		}
		time.Sleep(time.Millisecond)
	}
	return false, nil
}

// hostAllowsHuge reads the setting that MADV_COLLAPSE ignores.
func hostAllowsHuge() bool {
	b, err := os.ReadFile(thpSetting)
	return err == nil && !bytes.Contains(b, []byte("[never]"))
}

var thpSetting = "/sys/kernel/mm/transparent_hugepage/enabled"

// makeHuge makes a huge page of each block of which a page is there. Where that can't be done it is as good, but slower.
func (m *Memory) makeHuge(at uint64, blocks int) {
	const collapse = 25 // MADV_COLLAPSE, Linux 6.1. Unlike MADV_HUGEPAGE it leaves no trace in the mapping, which will be a process's own
	v := unix.RemoteIovec{Base: uintptr(at), Len: blocks * blockSize}
	_, _, _ = unix.Syscall6(unix.SYS_PROCESS_MADVISE, uintptr(m.pidfd), uintptr(unsafe.Pointer(&v)), 1, collapse, 0, 0)
}

var zeros [blockSize]byte

// update brings a block up to date with the store.
func (m *Memory) update(b *block) error {
	return m.store.UpdateBlock(memory.Space{ID: b.process}, b.number, &b.has, func(changes []pagestore.Change) error {
		for _, c := range changes {
			if c.Content == nil {
				c.Content = zeros[:c.Pages*memory.PageSize]
			}
			if err := m.write(b, c.First, c.Content); err != nil {
				return err
			}
		}
		return nil
	})
}

func (m *Memory) write(b *block, first uint64, content []byte) error {
	_, err := m.criu.WriteAt(content, int64(b.at+(first-b.number*pagestore.BlockPages)*memory.PageSize))
	return err
}

// Complete brings everything up to date with the sealed store and the images of the frozen container, and tells CRIU what belongs where. After an error nothing
// is inherited.
func (m *Memory) Complete(images string) error {
	if m == nil {
		return nil
	}
	err := m.endFollow()
	if err == nil && len(m.blocks) > 0 {
		err = m.complete(images)
	}
	m.release()
	if err != nil {
		return fmt.Errorf("complete inherited memory: %w", err)
	}
	return nil
}

// endFollow returns the error by which the following has ended before its time.
func (m *Memory) endFollow() error {
	if m.stop == nil {
		return nil
	}
	m.end()
	<-m.ended
	return m.err
}

func (m *Memory) complete(images string) error {
	now, err := readImages(images, m.blocks)
	if err != nil {
		return err
	}
	for _, b := range m.blocks {
		if err := m.update(b); err != nil {
			return err
		}
		if err := m.clear(b, now.pages[b.process]); err != nil {
			return err
		}
	}
	if len(m.half) > len(m.table.Empty) {
		return errors.New("too much is half done")
	}
	for i, b := range m.half {
		m.table.Empty[i] = room{b.at, blockSize}
	}
	blocks := m.filled()
	if err := writeBlocks(m.f, blocks); err != nil {
		return err
	}
	m.assign(now, blocks)
	return nil
}

// clear makes those pages zeros that the process does not have any more.
func (m *Memory) clear(b *block, there *memory.Pages) error {
	if there == nil {
		return nil // it has ended
	}
	for first, n := range b.has.Pages.Except(there) {
		if err := m.write(b, first, zeros[:n*memory.PageSize]); err != nil {
			return err
		}
	}
	return nil
}

// filled are all blocks, those that follow one another as one.
func (m *Memory) filled() (all []filled) {
	slices.SortFunc(m.blocks, func(a, b *block) int {
		return cmp.Or(cmp.Compare(a.process, b.process), cmp.Compare(a.number, b.number))
	})
	for _, b := range m.blocks {
		start := b.number * blockSize
		if n := len(all); n > 0 && all[n-1].Process == b.process && all[n-1].End == start {
			all[n-1].End += blockSize
		} else {
			all = append(all, filled{b.process, Span{start, start + blockSize}})
		}
	}
	return all
}

// release lets CRIU go on to its images.
func (m *Memory) release() {
	atomic.StoreUint32(&m.table.Over, 1)
	m.table.tell()
}

// Close lets go of everything. What CRIU was told of the processes get.
func (m *Memory) Close() {
	if m == nil {
		return
	}
	_ = m.endFollow()
	m.release()
	if m.criu != nil {
		m.criu.Close()
	}
	_ = m.table.close()
	m.f.Close()
}
