package kernel

import (
	"errors"
	"fmt"
	"io"
	"math/bits"
	"slices"
	"strings"
	"sync"
	"unsafe"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/btf"
	"golang.org/x/sys/cpu"
	"golang.org/x/sys/unix"
)

// Settings are what otherwise only a thread itself can ask for, as the kernel keeps them. The meaning of most flags differs among kernels.
type Settings struct {
	Name                                             [2]uint64
	TIDAddress, DeathSignal, Personality, Securebits uint64
	Stack, StackSize, StackFlags                     uint64 // of sigaltstack
	TaskFlags, AtomicFlags, ProcessorFlags           uint64
	Policy                                           uint64 // not 0: it has a NUMA policy

	// Of its process.
	Break, Dumpable, Subreaper             uint64
	MemoryFlags, NewMappingFlags, Barriers uint64
	Keys                                   uint64 // its protection keys, a bit each
	Components                             uint64 // see [Tasks.Components]
	Alarm, AlarmInterval                   uint64 // not 0: it has ITIMER_REAL
	CPUTimers                              [4]uint64
}

// Actions are those of a process for each signal: handler, flags, restorer and mask.
type Actions [64][4]uint64

// settingPaths are those of [Settings], in order. Each has the names that kernels have had for it, the newest first.
var settingPaths = []string{
	"task_struct.comm",
	"task_struct.clear_child_tid", "task_struct.pdeath_signal", "task_struct.personality", "task_struct.cred cred.securebits",
	"task_struct.sas_ss_sp", "task_struct.sas_ss_size", "task_struct.sas_ss_flags",
	"task_struct.flags", "task_struct.atomic_flags", "task_struct.thread_info.flags",
	"task_struct.mempolicy",

	"task_struct.mm mm_struct.brk", "task_struct.exec_state task_exec_state.dumpable | task_struct.mm mm_struct.flags", "task_struct.signal signal_struct.is_child_subreaper",
	"task_struct.mm mm_struct.flags", "task_struct.mm mm_struct.def_flags", "task_struct.mm mm_struct.membarrier_state",
	"task_struct.mm mm_struct.context.pkey_allocation_map",
	"task_struct.group_leader", // see [SettingsReader.Settings]
	"task_struct.signal signal_struct.real_timer.is_queued | task_struct.signal signal_struct.real_timer.state", "task_struct.signal signal_struct.it_real_incr",
	"task_struct.signal signal_struct.it",
}

const (
	settingWords = int(unsafe.Sizeof(Settings{}) / 8)
	actionWords  = int(unsafe.Sizeof(Actions{}) / 8)

	taskHandlers Field = "task_struct.sighand"
	actions      Field = "sighand_struct.action"
	// The ways from a mapping to a NUMA policy.
	areaPolicy  Field = "vm_area_struct.vm_policy"
	policyPages Field = "file.f_mapping"
	policyInode Field = "address_space.host"
	policySuper Field = "inode.i_sb"
	policyMagic Field = "super_block.s_magic"
	shmemInode  Field = "shmem_inode_info.vfs_inode"
	shmemPolicy Field = "shmem_inode_info.policy.root.rb_node"
)

// settingsLayout says where they are.
type settingsLayout struct {
	words  []word
	fields layout
	err    error
}

func findSettings(spec *btf.Spec) settingsLayout {
	var p portrait
	fields := layout{}
	missing := fields.add(spec, taskHandlers, actions, areaFile, areaPolicy, policyPages, policyInode, policySuper, policyMagic, shmemInode, shmemPolicy)
	for _, names := range settingPaths {
		if !slices.ContainsFunc(strings.Split(names, "|"), func(name string) bool {
			var path []Field
			for f := range strings.FieldsSeq(name) {
				path = append(path, Field(f))
			}
			return p.add(spec, path)
		}) {
			missing = append(missing, names[strings.LastIndexByte(names, ' ')+1:])
		}
	}
	l := settingsLayout{words: p.words, fields: fields}
	if _, size, _ := locateBits(spec, actions); len(missing) > 0 {
		l.err = fmt.Errorf("this kernel has no %s", strings.Join(missing, ", "))
	} else if len(p.words) != settingWords || int(size) != 64*actionWords {
		l.err = errors.New("a thread's settings have an unknown size in this kernel")
	}
	return l
}

// SettingsReader reads threads that stand still. What it says of one that ends meanwhile means nothing.
type SettingsReader struct {
	*view
	ofThread, ofSignals, policies *ebpf.Program
}

// LoadSettingsReader fails with a kernel that lacks one of the fields.
var LoadSettingsReader = sync.OnceValues(func() (_ *SettingsReader, err error) {
	if err := Prepare(); err != nil {
		return nil, err
	}
	r := new(SettingsReader)
	if r.view, _ = loadView(); r.settings.err != nil { // Prepare had its error
		return nil, r.settings.err
	}
	if r.permitted.size == 0 {
		return nil, errors.New("this kernel has no fpu.perm")
	}
	load := func(spec ebpf.ProgramSpec, code asm.Instructions) *ebpf.Program {
		spec.License, spec.Instructions = license, append(code, asm.Mov.Imm(asm.R0, 0).WithSymbol("exit"), asm.Return())
		p, failed := ebpf.NewProgram(&spec)
		err = errors.Join(err, failed)
		return p
	}
	r.ofThread = load(ebpf.ProgramSpec{Name: "vz_settings", Type: ebpf.Syscall, Flags: unix.BPF_F_SLEEPABLE}, r.settings.readWords())
	r.ofSignals = load(ebpf.ProgramSpec{Name: "vz_actions", Type: ebpf.Syscall, Flags: unix.BPF_F_SLEEPABLE}, r.settings.readActions())
	r.policies = load(ebpf.ProgramSpec{Name: "vz_policies", Type: ebpf.Tracing, AttachType: ebpf.AttachTraceIter, AttachTo: "task_vma"}, r.settings.findPolicies())
	return r, err
})

// readWords takes a task, and puts the words behind it. It replaces the task by 0 unless a read has failed.
func (l settingsLayout) readWords() asm.Instructions {
	const out, task = asm.R6, asm.R7
	code := asm.Instructions{asm.Mov.Reg(out, asm.R1), asm.LoadMem(task, out, 0, asm.DWord)}
	for i, w := range l.words {
		code = append(code, asm.Mov.Reg(asm.R0, task))
		for _, offset := range w.via {
			read := Read(asm.R0, asm.R0, int32(offset), asm.DWord)
			code = append(code, slices.Insert(read, len(read)-1, asm.JNE.Imm(asm.R0, 0, "exit"))...)
		}
		code = append(code, asm.StoreMem(out, int16(8+8*i), asm.R0, asm.DWord))
	}
	return append(code, asm.Mov.Imm(asm.R0, 0), asm.StoreMem(out, 0, asm.R0, asm.DWord))
}

// readActions is like readWords. It copies by way of the stack: Linux 6.12 lets no helper write to the context.
func (l settingsLayout) readActions() asm.Instructions {
	const out, from, failed, piece = asm.R6, asm.R7, asm.R8, 32
	code := slices.Concat(
		asm.Instructions{asm.Mov.Reg(out, asm.R1), asm.LoadMem(asm.R0, out, 0, asm.DWord), asm.Mov.Imm(failed, 0)},
		Read(from, asm.R0, int32(l.fields[taskHandlers].offset), asm.DWord))
	for first := 0; first < actionWords; first += piece {
		n := min(piece, actionWords-first)
		code = append(code,
			asm.Mov.Reg(asm.R3, from), asm.Add.Imm(asm.R3, int32(l.fields[actions].offset)+int32(8*first)), asm.Mov.Reg(asm.R1, asm.RFP), asm.Add.Imm(asm.R1, -8*piece),
			asm.Mov.Imm(asm.R2, int32(8*n)), asm.FnProbeReadKernel.Call(), asm.Or.Reg(failed, asm.R0))
		for i := range n {
			code = append(code, asm.LoadMem(asm.R0, asm.RFP, int16(8*(i-piece)), asm.DWord), asm.StoreMem(out, int16(8*(1+first+i)), asm.R0, asm.DWord))
		}
	}
	return append(code, asm.Mov.Reg(asm.R0, failed), asm.StoreMem(out, 0, asm.R0, asm.DWord))
}

// findPolicies writes a word for each mapping that has a policy, or whose shared memory has one anywhere.
func (l settingsLayout) findPolicies() asm.Instructions {
	const vma, seq, inode, scratch = asm.R6, asm.R7, asm.R8, -8
	type code = asm.Instructions
	read := func(to, from asm.Register, f Field) code { return Read(to, from, int32(l.fields[f].offset), asm.DWord) }
	return slices.Concat(
		code{asm.LoadMem(vma, asm.R1, 16, asm.DWord), asm.JEq.Imm(vma, 0, "exit"), asm.LoadMem(seq, asm.R1, 0, asm.DWord), asm.LoadMem(seq, seq, 0, asm.DWord)},
		read(asm.R0, vma, areaPolicy), code{asm.JNE.Imm(asm.R0, 0, "found")},
		read(asm.R0, vma, areaFile), code{asm.JEq.Imm(asm.R0, 0, "exit")},
		read(asm.R0, asm.R0, policyPages), read(inode, asm.R0, policyInode),
		read(asm.R0, inode, policySuper), read(asm.R0, asm.R0, policyMagic), code{asm.JNE.Imm(asm.R0, unix.TMPFS_MAGIC, "exit")},
		code{asm.Sub.Imm(inode, int32(l.fields[shmemInode].offset))}, read(asm.R0, inode, shmemPolicy), code{asm.JEq.Imm(asm.R0, 0, "exit")},
		code{asm.Mov.Reg(asm.R1, seq).WithSymbol("found"), asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, scratch), asm.Mov.Imm(asm.R3, 8), asm.FnSeqWrite.Call()},
	)
}

// Settings returns false if it cannot read them.
func (r *SettingsReader) Settings(t Thread) (Settings, bool) {
	const dumpableBits, always = 3, 3 // MMF_DUMPABLE_MASK; x87 and SSE
	w := [1 + settingWords]uint64{uint64(t.at)}
	ok := t.at != 0 && run(r.ofThread, w[:]) && w[0] == 0
	for i, word := range r.settings.words {
		w[1+i] = w[1+i] & word.mask >> bits.TrailingZeros64(word.mask)
	}
	s := *(*Settings)(unsafe.Pointer(&w[1]))
	s.Dumpable &= dumpableBits
	s.Components = r.number(address(s.Components), r.permitted) // the first thread has them for all
	return s, ok && (s.Components&always == always || !cpu.X86.HasOSXSAVE && s.Components == 0)
}

// Actions likewise.
func (r *SettingsReader) Actions(t Thread) (Actions, bool) {
	w := [1 + actionWords]uint64{uint64(t.at)}
	ok := t.at != 0 && run(r.ofSignals, w[:]) && w[0] == 0
	return *(*Actions)(unsafe.Pointer(&w[1])), ok
}

// WithoutPolicies tells whether it is certain that no mapping of a process has a NUMA policy.
func (r *SettingsReader) WithoutPolicies(pid int) bool {
	out, err := iterateOver(r.policies, pid)
	if err != nil {
		return false
	}
	defer out.Close()
	_, err = out.Read(make([]byte, 8))
	return errors.Is(err, io.EOF)
}
