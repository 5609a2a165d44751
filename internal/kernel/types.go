// Package kernel reads, with BPF, what no system call or file shows. It needs a kernel with BTF.
package kernel

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/btf"
	"github.com/cilium/ebpf/link"
)

// license is that of the programs: the kernel offers their helpers to GPL-compatible ones only.
const license = "Dual BSD/GPL"

// Types looks up the layout of the running kernel's structures, and collects the errors.
type Types struct {
	spec *btf.Spec
	err  error
}

// LoadIterator attaches the program that build returns to all tasks. Keep the result: parsing the kernel's BTF is slow.
func LoadIterator(name string, build func(*Types) asm.Instructions) (_ *link.Iter, err error) {
	var k Types
	if k.spec, err = btf.LoadKernelSpec(); err != nil {
		return nil, err
	}
	code := build(&k)
	if k.err != nil {
		return nil, k.err
	}
	program, err := ebpf.NewProgram(&ebpf.ProgramSpec{
		Name: name, Type: ebpf.Tracing, AttachType: ebpf.AttachTraceIter, AttachTo: "task", Instructions: code, License: license,
	})
	if err != nil {
		return nil, err
	}
	defer program.Close()
	return link.AttachIter(link.IterOptions{Program: program})
}

// Member finds one of a structure, also inside members without a name.
func (k *Types) Member(structure, name string) btf.Member {
	var s *btf.Struct
	if err := k.spec.TypeByName(structure, &s); err == nil {
		if m, ok := findMember(s, name); ok {
			return m
		}
	}
	k.err = errors.Join(k.err, fmt.Errorf("this kernel has no %s.%s", structure, name))
	return btf.Member{}
}

func findMember(in btf.Type, name string) (btf.Member, bool) {
	var members []btf.Member
	switch t := in.(type) {
	case *btf.Struct:
		members = t.Members
	case *btf.Union:
		members = t.Members
	}
	for _, m := range members {
		if m.Name == name {
			return m, true
		}
		if m.Name != "" {
			continue
		}
		if inner, ok := findMember(m.Type, name); ok {
			inner.Offset += m.Offset
			return inner, true
		}
	}
	return btf.Member{}, false
}

// Offset is that of a member, in bytes.
func (k *Types) Offset(structure, name string) int32 {
	return int32(k.Member(structure, name).Offset.Bytes())
}

// Size is that of a structure, in bytes.
func (k *Types) Size(structure string) int32 {
	var s *btf.Struct
	if err := k.spec.TypeByName(structure, &s); err != nil {
		k.err = errors.Join(k.err, err)
		return 0
	}
	return int32(s.Size)
}

// Read is to = *(from + offset), or 0 if that faults. It uses the first word of the stack.
func Read(to, from asm.Register, offset int32, size asm.Size) asm.Instructions {
	const scratch = -8
	return asm.Instructions{
		asm.Mov.Reg(asm.R3, from), asm.Add.Imm(asm.R3, offset), asm.Mov.Reg(asm.R1, asm.RFP), asm.Add.Imm(asm.R1, scratch),
		asm.Mov.Imm(asm.R2, int32(size.Sizeof())), asm.FnProbeReadKernel.Call(), asm.LoadMem(to, asm.RFP, scratch, size),
	}
}

// InnerPID is to = the address of task->thread_pid->numbers[level], which has the task's pid in its own namespace. to is one of R6 to R9.
func (k *Types) InnerPID(to, task asm.Register) asm.Instructions {
	return slices.Concat(
		Read(to, task, k.Offset("task_struct", "thread_pid"), asm.DWord),
		Read(asm.R0, to, k.Offset("pid", "level"), asm.Word),
		asm.Instructions{asm.Mul.Imm(asm.R0, k.Size("upid")), asm.Add.Reg(to, asm.R0), asm.Add.Imm(to, k.Offset("pid", "numbers"))},
	)
}
