// Package memtest is a process that knows what has to be in its memory, and looks all the time while it is moved. Every word of a page is determined by
// the page's number and by how often it was written.
//
// What it finds it writes to a file that it maps, its [Report]; by way of that it also takes orders.
package memtest

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const pageSize = 4096

// Report is what a checker says. It is shared with whoever has the file open.
type Report struct {
	Size    atomic.Uint64 // bytes of private memory; an eighth of that is shared besides, and as much a memfd with a name
	SystemV atomic.Uint64 // not 0: as much is a segment of System V, which a second process has, too
	Churn   atomic.Uint64 // not 0: it carries out orders by itself all the time, one after the other
	Ready   atomic.Uint64 // 1 when all memory was written once
	Checks  atomic.Uint64 // pages looked at
	Wrong   atomic.Uint64 // words that were not what they should be
	Stall   atomic.Uint64 // the longest time between two looks, in ns
	Orders  atomic.Uint64 // carried out
	Twin    atomic.Uint64 // pid of the child that OrderTwin made
	Rounds  atomic.Uint64 // how often it has checked everything

	order atomic.Uint64

	// The first pages that were wrong, for who has to find out why.
	found    atomic.Uint64
	findings [32]Finding
}

// Finding is a page that was not what it should be.
type Finding struct {
	Memory, Page uint64 // Memory: 0 private, 1 shared, 2 with a name, 3 of System V
	Times        uint64 // how often the checker has written the page
	Word, Got    uint64 // the first wrong word, and what was there
	Look         uint64 // how many pages had been looked at
	Child        bool   // a child has seen it
}

// Findings are the first pages that were wrong.
func (r *Report) Findings() []Finding {
	return r.findings[:min(r.found.Load(), uint64(len(r.findings)))]
}

func (f Finding) String() string {
	was := "of another page"
	if f.Got == 0 {
		was = "zeros"
	} else if f.Got>>32 == f.Page {
		was = fmt.Sprintf("as written %d times", f.Got<<32>>44)
	}
	return fmt.Sprintf("memory %d, page %d, written %d times: word %d is %#x (%s), seen at look %d, by a child: %t", f.Memory, f.Page, f.Times, f.Word, f.Got, was, f.Look, f.Child)
}

// Order is something that a checker does when it is told to.
type Order uint64

// The orders.
const (
	OrderAll     Order = 1 + iota // check every page
	OrderShuffle                  // give back a part, move another one
	OrderFork                     // have a child check every page as it was, and write over them meanwhile
	OrderTwin                     // have a child that checks pages for ever and never writes
)

// Open opens the report at path, and makes it if there is none.
func Open(path string) (*Report, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if err := f.Truncate(pageSize); err != nil {
		return nil, err
	}
	b, err := unix.Mmap(int(f.Fd()), 0, pageSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("map %s: %w", path, err)
	}
	return (*Report)(unsafe.Pointer(&b[0])), nil
}

func (r *Report) note(f Finding) {
	if n := r.found.Add(1); n <= uint64(len(r.findings)) {
		r.findings[n-1] = f
	}
}

// Give gives an order; the checker has carried it out when Orders has changed.
func (r *Report) Give(o Order) { r.order.Store(uint64(o)) }

// Ask gives an order and waits until it was carried out.
func (r *Report) Ask(o Order, limit time.Duration) error {
	before := r.Orders.Load()
	r.Give(o)
	// The pauses grow: the caller may share the checker's CPU quota.
	for begin := time.Now(); r.Orders.Load() == before; time.Sleep(max(time.Millisecond, time.Since(begin)/100)) {
		if time.Since(begin) > limit {
			return fmt.Errorf("order %d was not carried out within %v", o, limit)
		}
	}
	return nil
}

// Run is the checker's life. It ends only with an error.
func Run(path string) error {
	runtime.LockOSThread() // children live as long as their parent's thread
	r, err := Open(path)
	if err != nil {
		return err
	}
	size := int(r.Size.Load())
	var systemV *segment
	if r.SystemV.Load() != 0 { // first, so that the other process has little else
		if systemV, err = newSegment(size / 8); err != nil {
			return err
		}
	}
	private, err := mapMemory(r, 0, size, -1, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return err
	}
	anonymous, err := mapMemory(r, 1, size/8, -1, unix.MAP_SHARED|unix.MAP_ANON)
	if err != nil {
		return err
	}
	fd, err := newNamed(size / 8)
	if err != nil {
		return err
	}
	named, err := mapMemory(r, 2, size/8, fd, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	shared := []*memory{anonymous, named}
	if systemV != nil {
		shared = append(shared, newMemory(r, 3, systemV.mem))
	}
	r.Ready.Store(1)
	last := time.Now()
	for n := uint64(1); ; n++ {
		n = n*6364136223846793005 + 1442695040888963407
		p := int(n>>33) % len(private.times)
		private.check(p)
		for _, m := range shared {
			m.check(p / 8)
		}
		if n>>62 == 0 {
			private.write(p)
			for _, m := range shared {
				m.write(p / 8)
			}
		}
		now := time.Now()
		r.Stall.Store(max(r.Stall.Load(), uint64(now.Sub(last))))
		last = now
		o := Order(r.order.Swap(0))
		if o == 0 && r.Churn.Load() != 0 && n>>54 == 0 {
			err := private.shuffle()
			if err == nil && n>>50 == 0 { // it writes to all pages
				err = private.fork()
			}
			if err != nil {
				return err
			}
		}
		if o == 0 {
			continue
		}
		if o == OrderAll {
			for _, m := range shared {
				m.checkAll()
			}
			if err := errors.Join(checkNamed(fd), systemV.check()); err != nil {
				return err
			}
		}
		if err := private.carryOut(o); err != nil {
			return err
		}
		r.Orders.Add(1)
	}
}

// memory is one mapping, and what has to be in it.
type memory struct {
	number uint64 // as in a [Finding]
	mem    []byte
	times  []uint32 // how often each page was written
	child  bool     // this is a child's
	report *Report

	pieces []*memory // see memorder.Scatter
	wiped  *memory
}

const name, seals = "memtest", unix.F_SEAL_GROW | unix.F_SEAL_SHRINK

func newNamed(size int) (int, error) {
	fd, err := unix.MemfdCreate(name, unix.MFD_ALLOW_SEALING)
	if err != nil {
		return -1, fmt.Errorf("memfd: %w", err)
	}
	if err := unix.Ftruncate(fd, int64(size)); err != nil {
		return -1, fmt.Errorf("memfd: %w", err)
	}
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_ADD_SEALS, seals); err != nil {
		return -1, fmt.Errorf("seal memfd: %w", err)
	}
	return fd, nil
}

// checkNamed tells whether a memfd still has its name and its seals.
func checkNamed(fd int) error {
	to, err := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", fd))
	if err != nil || to != "/memfd:"+name+" (deleted)" {
		return fmt.Errorf("the memfd is %q, %v", to, err)
	}
	if got, err := unix.FcntlInt(uintptr(fd), unix.F_GET_SEALS, 0); err != nil || got != seals {
		return fmt.Errorf("the memfd has the seals %#x, %v", got, err)
	}
	return nil
}

func mapMemory(r *Report, number, size, fd, kind int) (*memory, error) {
	mem, err := unix.Mmap(fd, 0, size, unix.PROT_READ|unix.PROT_WRITE, kind)
	if err != nil {
		return nil, fmt.Errorf("map %d bytes: %w", size, err)
	}
	return newMemory(r, number, mem), nil
}

func newMemory(r *Report, number int, mem []byte) *memory {
	m := &memory{number: uint64(number), mem: mem, times: make([]uint32, len(mem)/pageSize), report: r}
	for p := range m.times {
		m.write(p)
	}
	return m
}

func (m *memory) words(p int) *[pageSize / 8]uint64 {
	return (*[pageSize / 8]uint64)(unsafe.Pointer(&m.mem[p*pageSize]))
}

func (m *memory) write(p int) {
	m.times[p]++
	w := m.words(p)
	for i := range w {
		w[i] = uint64(p)<<32 + uint64(m.times[p])<<12 + uint64(i)
	}
}

func (m *memory) check(p int) {
	w, told := m.words(p), false
	for i := range w {
		want := uint64(p)<<32 + uint64(m.times[p])<<12 + uint64(i)
		if m.times[p] == 0 {
			want = 0
		}
		if got := w[i]; got != want {
			m.report.Wrong.Add(1)
			if !told {
				m.report.note(Finding{m.number, uint64(p), uint64(m.times[p]), uint64(i), got, m.report.Checks.Load(), m.child})
				told = true
			}
		}
	}
	m.report.Checks.Add(1)
}

func (m *memory) checkAll() {
	for p := range m.times {
		m.check(p)
	}
	m.report.Rounds.Add(1)
}

func (m *memory) carryOut(o Order) error {
	switch o {
	case OrderAll:
		m.checkAll()
	case OrderShuffle:
		return m.shuffle()
	case OrderFork:
		return m.fork()
	case OrderTwin:
		return m.twin()
	}
	return m.remap(o)
}

// shuffle gives a tenth of the memory back to the kernel, and moves the last quarter to another address and back.
func (m *memory) shuffle() error {
	n := len(m.times)
	clear(m.times[n/10 : n/5])
	if err := unix.Madvise(m.mem[n/10*pageSize:n/5*pageSize], unix.MADV_DONTNEED); err != nil {
		return fmt.Errorf("give memory back: %w", err)
	}
	from, length := uintptr(unsafe.Pointer(&m.mem[n*3/4*pageSize])), uintptr(n/4*pageSize)
	hole, _, errno := unix.Syscall6(unix.SYS_MMAP, 0, length, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANON, ^uintptr(0), 0)
	if errno == 0 {
		_, _, errno = unix.Syscall6(unix.SYS_MREMAP, from, length, length, unix.MREMAP_MAYMOVE|unix.MREMAP_FIXED, hole, 0)
	}
	if errno == 0 {
		_, _, errno = unix.Syscall6(unix.SYS_MREMAP, hole, length, length, unix.MREMAP_MAYMOVE|unix.MREMAP_FIXED, from, 0)
	}
	if errno != 0 {
		return fmt.Errorf("move memory: %w", errno)
	}
	return nil
}

// fork has a child check all memory as it is now. The child is a copy of one thread, so it must need nothing of the runtime.
func (m *memory) fork() error {
	pid, _, errno := unix.RawSyscall(unix.SYS_FORK, 0, 0, 0)
	if errno != 0 {
		return fmt.Errorf("fork: %w", errno)
	}
	if pid == 0 {
		m.child = true
		m.checkAll()
		unix.RawSyscall(unix.SYS_EXIT_GROUP, 0, 0, 0)
	}
	for p := range m.times {
		m.write(p)
	}
	var status unix.WaitStatus
	for {
		if _, err := unix.Wait4(int(pid), &status, 0, nil); err != unix.EINTR {
			break
		}
	}
	if status != 0 {
		return fmt.Errorf("a child has ended with %x", status)
	}
	return nil
}

func (m *memory) twin() error {
	pid, _, errno := unix.RawSyscall(unix.SYS_FORK, 0, 0, 0)
	if errno != 0 {
		return fmt.Errorf("fork: %w", errno)
	}
	if pid != 0 {
		m.report.Twin.Store(uint64(pid))
		return nil
	}
	unix.RawSyscall(unix.SYS_PRCTL, unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0)
	m.child = true
	for {
		m.checkAll()
	}
}
