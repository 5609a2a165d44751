package kernel

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"unsafe"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/btf"
	"golang.org/x/sys/unix"
)

// area is a mapping of a file, as read under the lock of its address space.
type area struct {
	Memory, Start, End, Offset, File uint64
	// Locked changes whenever the kernel locks the mapping for writing: to change, move or remove it, and to copy it by fork or mremap.
	Locked uint64
}

// areaFields are those of an area, in order. A kernel without locks for single mappings lacks the last.
var areaFields = []Field{"vm_area_struct.vm_mm", "vm_area_struct.vm_start", "vm_area_struct.vm_end", "vm_area_struct.vm_pgoff", areaFile, "vm_area_struct.vm_lock_seq"}

const areaFile Field = "vm_area_struct.vm_file"

// loadAreas returns an iterator's program that writes an area for each mapping of a file.
func (v *view) loadAreas(spec *btf.Spec) (*ebpf.Program, error) {
	if missing := v.layout.add(spec, areaFields...); len(missing) > 0 {
		return nil, fmt.Errorf("this kernel has no %s", missing[0])
	}
	const size = int16(unsafe.Sizeof(area{}))
	const record = -8 - size // on the stack
	const vma, seq = asm.R6, asm.R7
	code := asm.Instructions{
		asm.LoadMem(vma, asm.R1, 16, asm.DWord), asm.JEq.Imm(vma, 0, "exit"), asm.LoadMem(seq, asm.R1, 0, asm.DWord), asm.LoadMem(seq, seq, 0, asm.DWord),
	}
	for i, name := range areaFields {
		f, width := v.layout[name], asm.DWord
		if f.size < 8 {
			width = asm.Word
		}
		code = append(code, Read(asm.R0, vma, int32(f.offset), width)...)
		if code = append(code, asm.StoreMem(asm.RFP, record+8*int16(i), asm.R0, asm.DWord)); name == areaFile {
			code = append(code, asm.JEq.Imm(asm.R0, 0, "exit"))
		}
	}
	code = append(code,
		asm.Mov.Reg(asm.R1, seq), asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, int32(record)), asm.Mov.Imm(asm.R3, int32(size)), asm.FnSeqWrite.Call(),
		asm.Mov.Imm(asm.R0, 0).WithSymbol("exit"), asm.Return())
	return ebpf.NewProgram(&ebpf.ProgramSpec{
		Name: "vz_areas", Type: ebpf.Tracing, AttachType: ebpf.AttachTraceIter, AttachTo: "task_vma", Instructions: code, License: license,
	})
}

// Mapping names one of a file, in a process.
type Mapping struct {
	Pid        int
	Start, End uint64
}

// area reads a mapping, and fails unless it has just these bounds.
func (v *view) area(m Mapping) (a area, err error) {
	out, err := iterateOver(v.areas, m.Pid)
	if err != nil {
		return a, fmt.Errorf("list the mappings of process %d: %w", m.Pid, err)
	}
	defer out.Close()
	// The list ascends. Its end does not always show: the kernel may begin it again.
	in, record := bufio.NewReaderSize(out, 16<<10), unsafe.Slice((*byte)(unsafe.Pointer(&a)), unsafe.Sizeof(a))
	for before := uint64(0); ; before = a.End {
		if _, err := io.ReadFull(in, record); err != nil || a.End <= before || a.Start > m.Start {
			return area{}, errors.Join(fmt.Errorf("process %d has no mapping from %#x to %#x", m.Pid, m.Start, m.End), err)
		}
		if a.Start == m.Start && a.End == m.End {
			return a, nil
		}
	}
}

// iterateOver runs an iterator on one thread, for which the library has no option.
func iterateOver(program *ebpf.Program, tid int) (*os.File, error) {
	task := [4]uint32{uint32(tid)} // union bpf_iter_link_info
	attach := struct {
		program, _, kind, _ uint32
		task                unsafe.Pointer
		size, _             uint32
	}{program: uint32(program.FD()), kind: unix.BPF_TRACE_ITER, task: unsafe.Pointer(&task), size: uint32(unsafe.Sizeof(task))}
	link, _, errno := unix.Syscall(unix.SYS_BPF, unix.BPF_LINK_CREATE, uintptr(unsafe.Pointer(&attach)), unsafe.Sizeof(attach))
	if runtime.KeepAlive(&task); errno != 0 {
		return nil, errno
	}
	defer unix.Close(int(link))
	open := [2]uint32{uint32(link)}
	fd, _, errno := unix.Syscall(unix.SYS_BPF, unix.BPF_ITER_CREATE, uintptr(unsafe.Pointer(&open)), unsafe.Sizeof(open))
	if errno != 0 {
		return nil, errno
	}
	return os.NewFile(fd, "mappings"), nil
}
