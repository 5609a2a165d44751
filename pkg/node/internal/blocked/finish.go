package blocked

import (
	"debug/elf"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/ptrace"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// finishCode completes a call that was cut short; testdata/finish.S is its source. It lies at the end of a page, behind the code of a program or
// library, and stays there. Threads may be running it, so another version needs another place.
const finishCode = "\x48\x8d\x64\x24\x80\x51\x55\x41\x51\x41\x50\x41\x52\x52\x56\x57\x48\x89\xe5\x41\x53\x50\xeb\x03\x01\x45\xf0\x48\x8d\x65\xf0\x8b" +
	"\x04\x24\x44\x8b\x5d\xf4\x41\x29\xc3\x0f\x86\xa3\x00\x00\x00\x6a\x06\x59\xff\x74\xcd\xf8\xe2\xfa\x48\x89\xe7\x8a\x4d\xfa\xe3\x51" +
	"\x48\x8b\x75\x08\xff\xc9\x74\x04\x48\x8b\x76\x10\x48\x83\xc6\x10\x48\x2b\x46\xf8\x73\xf6\x48\x8b\x56\xf0\x48\x03\x56\xf8\x48\x01" +
	"\xc2\x48\xf7\xd8\x4c\x39\xd8\x44\x0f\x42\xd8\x41\x53\x52\x48\x89\xe6\xe3\x16\x6a\x00\x6a\x00\x6a\x00\x6a\x01\x56\x6a\x00\x6a\x00" +
	"\x48\x89\xe6\x48\x8b\x57\x10\xeb\x03\x6a\x01\x5a\x48\x8b\x3f\xeb\x22\x8a\x4d\xfb\x48\x0f\xaf\xc1\x8a\x4d\xfc\x48\x01\x04\xcf\x8a" +
	"\x4d\xfd\x4c\x89\x1c\xcf\x5f\x5e\x5a\x41\x5a\x41\x58\x41\x59\x44\x0a\x4d\xfe\x41\x53\x0f\xb7\x45\xf8\x0f\x05\x59\x3d\x00\xfe\xff" +
	"\xff\x74\x09\x85\xc0\x7e\x0b\x01\x45\xf0\x39\xc8\x0f\x84\x49\xff\xff\xff\x8b\x45\xf0\x48\x89\xec\x5f\x5e\x5a\x41\x5a\x41\x58\x41" +
	"\x59\x5d\x59\x48\x8d\xa4\x24\x80\x00\x00\x00\xff\xe1"

// Offsets in finishCode.
const (
	finishResume   = 0x18
	finishReturned = 0xbb
)

const (
	pageSize    = 4096
	finishStart = pageSize - uint64(len(finishCode)) // in its page
)

// memory is that of a thread's process.
type memory struct{ *os.File }

func openMemory(tid int) (memory, error) {
	f, err := quick.Open(fmt.Sprintf("/proc/%d/mem", tid), os.O_RDWR)
	return memory{f}, err
}

func (m memory) read(at uint64, into any) bool {
	return binary.Read(io.NewSectionReader(m, int64(at), int64(binary.Size(into))), binary.NativeEndian, into) == nil
}

func (m memory) hasFinishAt(at uint64) bool {
	var code [len(finishCode)]byte
	return m.read(at, &code) && string(code[:]) == finishCode
}

// install returns where a process has finishCode, 0 if there is no room for it.
func (m memory) install(tid int) uint64 {
	maps, _ := proc.Maps(tid)
	var header proc.Mapping // the last one that begins a file
	for v := range maps {
		if v.Offset == 0 && strings.HasPrefix(v.Path, "/") {
			header = v
		}
		if v.Permissions != "r-xp" {
			continue
		}
		at := v.End - pageSize + finishStart
		if m.hasFinishAt(at) {
			return at
		}
		if v.Inode == header.Inode && v.Path == header.Path && m.unused(header.Start, v.Offset+at-v.Start) && m.write(at) {
			return at
		}
	}
	return 0
}

func (m memory) write(at uint64) bool {
	_, err := m.WriteAt([]byte(finishCode), int64(at))
	return err == nil
}

// unused tells whether an offset in an ELF file is behind an executable segment, in its last page. The file's header is mapped at base.
func (m memory) unused(base, offset uint64) bool {
	const maxSegments = 64
	var h elf.Header64
	if !m.read(base, &h) || string(h.Ident[:4]) != elf.ELFMAG || h.Ident[elf.EI_CLASS] != byte(elf.ELFCLASS64) || h.Phnum > maxSegments {
		return false
	}
	segments := make([]elf.Prog64, h.Phnum)
	return m.read(base+h.Phoff, segments) && behindCode(segments, offset)
}

func behindCode(segments []elf.Prog64, offset uint64) (behind bool) {
	for _, s := range segments {
		if elf.ProgType(s.Type) != elf.PT_LOAD || elf.ProgFlag(s.Flags)&elf.PF_X == 0 {
			continue
		}
		end := s.Off + s.Memsz
		if end > offset && s.Off < offset+uint64(len(finishCode)) {
			return false
		}
		behind = behind || end <= offset && end > offset-finishStart
	}
	return behind
}

// makeRoom gives a running process a page for finishCode. One in twenty statically linked programs needs that.
func makeRoom(tid int) {
	_ = thread.Do(func() error { // on any error the call may return early, as it would for a signal
		if err := ptrace.Seize(tid); err != nil {
			return err
		}
		if err := ptrace.AwaitStop(tid, ptrace.StopLimit); err != nil {
			return err
		}
		defer func() { _ = unix.PtraceDetach(tid) }()
		defer func() { Sleepers(nil).Interrupted([]int{tid}, false).Restart(tid) }()
		mem, err := openMemory(tid)
		if err != nil {
			return err
		}
		defer mem.Close()
		if err := ptrace.SuspendSeccomp(tid); err != nil {
			return err
		}
		t, err := ptrace.Borrow(tid)
		if err != nil {
			return err
		}
		if page, err := t.Call(unix.SYS_MMAP, 0, pageSize, unix.PROT_READ|unix.PROT_EXEC, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS, 0, 0); err == nil {
			mem.write(uint64(page) + finishStart)
		}
		return t.Return()
	})
}
