package inherit

import (
	"encoding/binary"
	"fmt"
	"io"
	"iter"
	"math"
	"os"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// table is how the file begins that both sides have mapped: struct table of criu/vz/inherit.c in the patches. Behind it are the blocks that are filled.
type table struct {
	Word uint32 // CRIU waits for it to change
	Over uint32
	Made uint64 // how many rooms CRIU has made

	Rooms, Processes, Mappings uint64

	Room    [64]room
	Empty   [512]room // what CRIU has to throw away
	Process [256]process
	Mapping [1024]mapping
}

// noRoom is Made when CRIU can't make a room.
const noRoom = math.MaxUint64

// room is memory of CRIU that is to be filled.
type room struct{ Start, Size uint64 }

type process struct {
	ID, Parent uint64 // in the container
	// CRIU reserves that many bytes for the private mappings. They are to begin at this offset in a huge page.
	Size, Phase uint64
}

type mapping struct {
	Process, Address uint64
	Offset, Size     uint64 // in what CRIU reserves
	From             uint64 // in a room
	Taken            uint64
}

const tableSize = int(unsafe.Sizeof(table{}))

func openTable(f *os.File, prot int) (*table, error) {
	b, err := unix.Mmap(int(f.Fd()), 0, tableSize, prot, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("map inherited memory's table: %w", err)
	}
	return (*table)(unsafe.Pointer(&b[0])), nil
}

func (t *table) close() error {
	return unix.Munmap(unsafe.Slice((*byte)(unsafe.Pointer(t)), tableSize))
}

// tell has CRIU look at the table.
func (t *table) tell() {
	const wake = 1 // FUTEX_WAKE
	atomic.AddUint32(&t.Word, 1)
	_, _, _ = unix.Syscall6(unix.SYS_FUTEX, uintptr(unsafe.Pointer(&t.Word)), wake, math.MaxInt32, 0, 0, 0)
}

// Span is memory of a process, by its first address and the one behind it.
type Span struct{ Start, End uint64 }

// filled is a Span of a process.
type filled struct {
	Process uint64
	Span
}

// Taken is what restored processes have begun with.
type Taken struct {
	table  *table
	blocks []filled
}

// Read reads the file of a [Memory] that is complete, and closes it. What has been taken may still change.
func Read(f *os.File) (*Taken, error) {
	defer f.Close()
	b, err := io.ReadAll(io.NewSectionReader(f, int64(tableSize), math.MaxInt64-int64(tableSize)))
	if err != nil {
		return nil, fmt.Errorf("inherited memory: %w", err)
	}
	t := &Taken{blocks: make([]filled, len(b)/int(unsafe.Sizeof(filled{})))}
	if _, err := binary.Decode(b, binary.NativeEndian, t.blocks); err != nil {
		return nil, fmt.Errorf("inherited memory: %w", err)
	}
	t.table, err = openTable(f, unix.PROT_READ)
	return t, err
}

// Spans are those of a process that has its mappings, in no order. nil has none.
func (t *Taken) Spans(id uint64) iter.Seq[Span] {
	return func(yield func(Span) bool) {
		if t == nil {
			return
		}
		for i := range min(t.table.Mappings, uint64(len(t.table.Mapping))) {
			m := &t.table.Mapping[i]
			if m.Process != id || atomic.LoadUint64(&m.Taken) == 0 {
				continue
			}
			for _, b := range t.blocks {
				start, end := max(b.Start, m.Address), min(b.End, m.Address+m.Size)
				if b.Process == id && start < end && !yield(Span{start, end}) {
					return
				}
			}
		}
	}
}

func writeBlocks(f *os.File, blocks []filled) error {
	b, err := binary.Append(nil, binary.NativeEndian, blocks)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, int64(tableSize))
	return err
}
