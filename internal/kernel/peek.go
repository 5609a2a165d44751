package kernel

import (
	"runtime"
	"unsafe"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/btf"
	"golang.org/x/sys/unix"
)

// address is one in the kernel. What is there may be freed at any moment, so a reader checks afterwards that it has not been.
type address uint64

// field is the place of a pointer or an integer in its structure.
type field struct{ offset, size uint64 }

func (k *Types) field(structure, name string) field {
	m := k.Member(structure, name)
	if m.Type == nil {
		return field{}
	}
	size, _ := btf.Sizeof(m.Type) // a pointer and an integer have one
	return field{uint64(m.Offset.Bytes()), uint64(size)}
}

// ownTask is no address of the kernel's. The word there is the address of the calling thread's task.
const ownTask address = 8

// peeker is a program that replaces an address by the word that is there.
type peeker struct{ *ebpf.Program }

func loadPeeker() (peeker, error) {
	code := append(asm.Instructions{
		asm.Mov.Reg(asm.R6, asm.R1), asm.FnGetCurrentTask.Call(), asm.LoadMem(asm.R7, asm.R6, 0, asm.DWord), asm.JEq.Imm(asm.R7, int32(ownTask), "done"),
	}, Read(asm.R0, asm.R7, 0, asm.DWord)...)
	p, err := callable("vz_peek", append(code, asm.StoreMem(asm.R6, 0, asm.R0, asm.DWord).WithSymbol("done")))
	return peeker{p}, err
}

// callable loads a program for [run]. It ends at the symbol "exit".
func callable(name string, code asm.Instructions) (*ebpf.Program, error) {
	code = append(code, asm.Mov.Imm(asm.R0, 0).WithSymbol("exit"), asm.Return())
	return ebpf.NewProgram(&ebpf.ProgramSpec{Name: name, Type: ebpf.Syscall, Flags: unix.BPF_F_SLEEPABLE, License: license, Instructions: code})
}

// number reads a field of the structure at a. It is 0 where nothing is mapped.
func (p peeker) number(a address, f field) uint64 {
	at := uint64(a) + f.offset
	word := replace(p.Program, at&^7)                   // a field is aligned, so its word is in the same page
	return word >> (8 * (at & 7)) & (1<<(8*f.size) - 1) // all supported processors are little-endian
}

// replace runs a program on a word, and returns what it has made of it; 0 if it cannot run.
func replace(p *ebpf.Program, word uint64) uint64 {
	if words := []uint64{word}; run(p, words) {
		return words[0]
	}
	return 0
}

// run lends words to a program.
func run(p *ebpf.Program, words []uint64) bool {
	attr := struct {
		program         uint32
		_               [9]uint32
		contextSize, _  uint32
		context, unused unsafe.Pointer
	}{program: uint32(p.FD()), contextSize: uint32(8 * len(words)), context: unsafe.Pointer(&words[0])}
	_, _, errno := unix.Syscall(unix.SYS_BPF, unix.BPF_PROG_TEST_RUN, uintptr(unsafe.Pointer(&attr)), unsafe.Sizeof(attr))
	runtime.KeepAlive(words)
	return errno == 0
}

// follow reads a path of pointers.
func (p peeker) follow(a address, path ...field) address {
	for _, f := range path {
		if a != 0 {
			a = address(p.number(a, f))
		}
	}
	return a
}
