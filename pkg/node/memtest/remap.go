package memtest

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"unsafe"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/memorder"
)

// remap carries out the orders of package memorder.
func (m *memory) remap(o Order) error {
	switch o % memorder.Again {
	case memorder.Grow:
		return errors.Join(m.shuffle(), m.grow())
	case memorder.Purge:
		return purge()
	case memorder.Compact:
		return m.compact(int(o / memorder.Again))
	case memorder.Detour:
		return m.detour()
	case memorder.Scatter:
		return m.scatter()
	case memorder.Realloc:
		return m.realloc()
	case memorder.Wiped:
		return m.wiped.forkEmpty()
	}
	return nil
}

// grow tries that with the first half. There is no room in place, and the kernel says so only of what is one mapping.
func (m *memory) grow() error {
	half := uintptr(len(m.times) / 2 * pageSize)
	if _, err := unix.MremapPtr(unsafe.Pointer(&m.mem[0]), half, nil, half+pageSize, 0); !errors.Is(err, unix.ENOMEM) {
		return fmt.Errorf("grow memory: %w", err)
	}
	return nil
}

// giveBack is as fast as a program in C.
func giveBack(b []byte) {
	unix.RawSyscall(unix.SYS_MADVISE, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)), unix.MADV_DONTNEED)
}

func purge() error {
	const threads, each = 8, 16 * pageSize
	runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + threads)
	mem, err := unix.Mmap(-1, 0, threads*each, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON|unix.MAP_POPULATE)
	for part := range slices.Chunk(mem, each) {
		go func() {
			for {
				giveBack(part)
			}
		}()
	}
	return err
}

// compact moves pieces of the second half through their counterparts in the first half, which it empties for that.
func (m *memory) compact(again int) error {
	const pages, size = 16, 16 * pageSize
	half := len(m.times) / 2
	for p := 0; p+pages <= half && p < 256*pages; p += pages {
		clear(m.times[p : p+pages])
		for range 1 + again {
			giveBack(m.mem[p*pageSize:][:size])
		}
		home, away := unsafe.Pointer(&m.mem[(half+p)*pageSize]), unsafe.Pointer(&m.mem[p*pageSize])
		for _, way := range [][2]unsafe.Pointer{{home, away}, {away, home}} {
			if _, err := unix.MremapPtr(way[0], size, way[1], size, unix.MREMAP_MAYMOVE|unix.MREMAP_FIXED|unix.MREMAP_DONTUNMAP); err != nil {
				return fmt.Errorf("move memory: %w", err)
			}
		}
	}
	return nil
}

func (m *memory) detour() error {
	const size, fixed = 16 * pageSize, unix.MREMAP_MAYMOVE | unix.MREMAP_FIXED
	for at := len(m.mem) - size; at >= max(0, len(m.mem)-256*size); at -= size {
		first, err := unix.MmapPtr(-1, 0, nil, 2*size, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANON)
		if err != nil {
			return err
		}
		home, second := unsafe.Pointer(&m.mem[at]), unsafe.Add(first, size)
		_, err1 := unix.MremapPtr(home, size, first, size, fixed|unix.MREMAP_DONTUNMAP)
		_, err2 := unix.MremapPtr(first, size, second, size, fixed|unix.MREMAP_DONTUNMAP)
		err3 := unix.MunmapPtr(home, size)
		_, err4 := unix.MremapPtr(second, size, home, size, fixed)
		if err := errors.Join(err1, err2, err3, err4); err != nil {
			return fmt.Errorf("move memory: %w", err)
		}
	}
	return nil
}

func (m *memory) scatter() (err error) {
	if m.wiped, err = mapMemory(m.report, 0, len(m.mem), -1, unix.MAP_PRIVATE|unix.MAP_ANON); err != nil {
		return err
	}
	for range 1024 {
		piece, err := mapMemory(m.report, 0, 32*pageSize, -1, unix.MAP_PRIVATE|unix.MAP_ANON)
		if err != nil {
			return err
		}
		for range len(m.pieces) % 3 { // neighbours differ
			for p := range piece.times {
				piece.write(p)
			}
		}
		m.pieces = append(m.pieces, piece)
	}
	return unix.Madvise(m.wiped.mem, unix.MADV_WIPEONFORK)
}

func (m *memory) realloc() error {
	var threads errgroup.Group
	const n = 4
	runtime.GOMAXPROCS(2 * n)
	for first := range n {
		threads.Go(func() error {
			for i := first; i < 4*len(m.pieces); i += n {
				p := m.pieces[i%len(m.pieces)]
				size := uintptr(len(p.mem))
				at, err := unix.MremapPtr(unsafe.Pointer(&p.mem[0]), size, nil, size+pageSize, unix.MREMAP_MAYMOVE)
				if err != nil {
					return fmt.Errorf("grow memory: %w", err)
				}
				p.mem = unsafe.Slice((*byte)(at), size+pageSize)
			}
			return nil
		})
	}
	err := threads.Wait()
	for _, p := range m.pieces {
		p.checkAll()
	}
	return err
}

// forkEmpty has a child check that it has only zeros. It touches nothing before.
func (m *memory) forkEmpty() error {
	return (&memory{mem: m.mem, times: make([]uint32, len(m.times)), report: m.report}).fork()
}
