package kernel

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/btf"
)

// outward is what a thread's images hold and others can change without waking it, and what tells the thread from a later one at its address. Each is
// a path of pointers from the task.
var outward = [][]Field{
	{taskMemory, "mm_struct.flags"}, // the first: see coredumpFilter
	{"task_struct.real_parent", taskSignals},
	{"task_struct.start_time"}, {"task_struct.exit_state"}, {taskMemory}, {"task_struct.real_cred"}, {"task_struct.timer_slack_ns"},
	{"task_struct.policy"}, {"task_struct.static_prio"}, {"task_struct.rt_priority"}, {"task_struct.sched_reset_on_fork"},
	{"task_struct.dl.dl_runtime"}, {"task_struct.dl.dl_deadline"}, {"task_struct.dl.dl_period"},
	{taskSignals, "signal_struct.rlim"}, {taskSignals, "signal_struct.oom_score_adj"}, {taskSignals, "signal_struct.tty"}, {taskSignals, "signal_struct.pids"},
	{taskMemory, "mm_struct.total_vm"}, {taskMemory, "mm_struct.map_count"},
	{taskPlaces, "fs_struct.root"}, {taskPlaces, "fs_struct.pwd"},
}

// configured are further ones that a kernel may lack.
var configured = [][]Field{{"task_struct.uclamp_req"}, {"task_struct.core_cookie"}, {taskSignals, "signal_struct.autogroup", "autogroup.nice"}}

// coredumpFilter is its bits among the flags of an address space.
const coredumpFilter = 0x1ff << 2

// The first words of a portrait.
const (
	wordTask   = iota // the program's argument
	wordEvents        // it and the next three need a tripwire
	wordCall
	wordResult
	wordPages // 0: its address space has none; 1: that has not tripped
	wordProcess
	wordParent
	wordPending
	wordSharedPending
	wordJob
	wordMemory
	wordThreads
	wordFileUsers
	wordPlaceUsers
	wordMemoryUsers
	wordTraced
	wordChildren
	wordOutward
)

var firstWords = [][]Field{
	{taskSignals}, {"task_struct.real_parent", taskSignals}, {"task_struct.pending.signal"}, {taskSignals, "signal_struct.shared_pending.signal"},
	{taskSignals, "signal_struct.flags"}, {taskMemory}, {taskSignals, "signal_struct.nr_threads"},
	{"task_struct.files", "files_struct.count"}, {taskPlaces, "fs_struct.users"}, {taskMemory, "mm_struct.mm_users"},
	{"task_struct.ptrace"}, {"task_struct.children.next"},
}

// portraitWords is the most that a portrait has.
const portraitWords = 96

// portrait says where its words are.
type portrait struct {
	call, result uint64 // offsets in the registers
	words        []word // from wordProcess on
	err          error
}

type word struct {
	via  []uint64 // offsets of pointers, then its own
	mask uint64
}

func findPortrait(spec *btf.Spec) (p portrait) {
	var missing []string
	for _, path := range slices.Concat(firstWords, outward) {
		if !p.add(spec, path) {
			missing = append(missing, string(path[len(path)-1]))
		}
	}
	for _, path := range configured {
		p.add(spec, path)
	}
	registers := layout{}
	missing = append(missing, registers.add(spec, "pt_regs.orig_ax", "pt_regs.ax")...)
	p.call, p.result = registers["pt_regs.orig_ax"].offset, registers["pt_regs.ax"].offset
	if len(missing) > 0 {
		p.err = fmt.Errorf("this kernel has no %s", strings.Join(missing, ", "))
	} else if wordProcess+len(p.words) > portraitWords {
		p.err = fmt.Errorf("a thread has %d words to compare in this kernel", len(p.words))
	} else {
		p.words[wordOutward-wordProcess].mask = coredumpFilter
	}
	return p
}

// add appends the words of a field.
func (p *portrait) add(spec *btf.Spec, path []Field) bool {
	var via []uint64
	for _, pointer := range path[:len(path)-1] {
		f, ok := locate(spec, pointer)
		if !ok {
			return false
		}
		via = append(via, f.offset)
	}
	first, bits, ok := locateBits(spec, path[len(path)-1])
	for at := uint64(0); ok && at < bits; at += 64 {
		p.words = append(p.words, word{append(slices.Clone(via), (first+at)/8), (1<<min(bits-at, 64) - 1) << (first % 8)})
	}
	return ok
}

// The registers of a program that fills in its argument, whose first word is the address of its subject.
const out, subject = asm.R6, asm.R7

func store(word int) asm.Instruction { return asm.StoreMem(out, int16(8*word), asm.R0, asm.DWord) }

// readWords begins such a program.
func readWords(words []word, first int) asm.Instructions {
	const structure, room = asm.R8, 256 // bytes on the stack
	code := asm.Instructions{asm.Mov.Reg(out, asm.R1), asm.LoadMem(subject, out, 0, asm.DWord)}
	var reached []uint64
	for i := 0; i < len(words); {
		pointers, own := words[i].place()
		if i == 0 || !slices.Equal(pointers, reached) {
			code, reached = append(code, asm.Mov.Reg(structure, subject)), pointers
			for _, offset := range pointers {
				code = append(code, Read(structure, structure, int32(offset), asm.DWord)...)
			}
		}
		n := 1 // words that one call reads
		for ; i+n < len(words) && 8*n < room; n++ {
			if via, next := words[i+n].place(); !slices.Equal(via, pointers) || next != own+8*uint64(n) {
				break
			}
		}
		code = append(code,
			asm.Mov.Reg(asm.R3, structure), asm.Add.Imm(asm.R3, int32(own)), asm.Mov.Reg(asm.R1, asm.RFP), asm.Add.Imm(asm.R1, -room),
			asm.Mov.Imm(asm.R2, int32(8*n)), asm.FnProbeReadKernel.Call())
		for k := range n {
			code = append(code, asm.LoadMem(asm.R0, asm.RFP, int16(8*k-room), asm.DWord), store(first+i+k))
		}
		i += n
	}
	return code
}

func (w word) place() (pointers []uint64, own uint64) {
	return w.via[:len(w.via)-1], w.via[len(w.via)-1]
}

// readWire continues it for a thread. find looks up the tripwire.
func (p portrait) readWire(find func(asm.Register) asm.Instructions) asm.Instructions {
	const registers = asm.R8
	return slices.Concat(find(subject),
		asm.Instructions{asm.JEq.Imm(asm.R0, 0, "exit"), asm.LoadMem(registers, asm.R0, 8, asm.DWord), asm.LoadMem(asm.R0, asm.R0, 0, asm.DWord), store(wordEvents)},
		Read(asm.R0, registers, int32(p.call), asm.DWord), asm.Instructions{store(wordCall)},
		Read(asm.R0, registers, int32(p.result), asm.DWord), asm.Instructions{store(wordResult), asm.LoadMem(asm.R0, out, 8*wordMemory, asm.DWord)},
		find(asm.R0), asm.Instructions{asm.JEq.Imm(asm.R0, 0, "exit"), asm.LoadMem(asm.R0, asm.R0, 0, asm.DWord), asm.Add.Imm(asm.R0, 1), store(wordPages)})
}

// mask clears what lies beside the fields.
func (p portrait) mask(read []uint64) {
	for i, w := range p.words[:min(len(p.words), len(read))] {
		read[i] &= w.mask
	}
}

// Glance is the part of a [Portrait] that can change while all of a container stands still.
type Glance struct {
	// Events are those since [Tripwires.Set].
	Events uint64
	// Call and Result are in its registers, once a call has ended since then. Call is negative after the thread's return to its program.
	Call, Result int64

	Process, Parent ID
	Signalled       bool // a signal is pending
	Reports         bool // its process has stopped or continued, which its parent may not know yet
	SamePages       bool // its process has neither gained nor lost an anonymous page since [Tripwires.SetPages]

	memory address
}

// Portrait is what the kernel has of a thread at one moment.
type Portrait struct {
	Glance
	Alone       bool // no other process has its descriptors, directories or memory
	Traced      bool
	HasChildren bool

	// Outward changes with what another process can do to the thread without waking it, except for its memory's content, its files, its signals,
	// its CPU affinity, its I/O priority and its cgroups.
	Outward [portraitWords - wordOutward]uint64
}

// Glance returns false if it cannot.
func (t *Tripwires) Glance(thread Thread) (Glance, bool) {
	w := [wordThreads]uint64{wordTask: uint64(thread.at)}
	ok := run(t.glancer, w[:])
	t.portrait.mask(w[wordProcess:])
	return glanceOf(w[:]), ok
}

func glanceOf(w []uint64) Glance {
	const stopped, continued = 1, 2 // SIGNAL_STOP_STOPPED, SIGNAL_STOP_CONTINUED
	return Glance{
		Events: w[wordEvents], Call: int64(w[wordCall]), Result: int64(w[wordResult]), Process: ID(w[wordProcess]), Parent: ID(w[wordParent]),
		Signalled: w[wordPending]|w[wordSharedPending] != 0, Reports: w[wordJob]&(stopped|continued) != 0,
		SamePages: w[wordPages] == 1, memory: address(w[wordMemory]),
	}
}

// Look returns false if it cannot.
func (t *Tripwires) Look(thread Thread) (Portrait, bool) {
	w := [portraitWords]uint64{wordTask: uint64(thread.at)}
	ok := run(t.reader, w[:])
	t.portrait.mask(w[wordProcess:])
	threads, children := w[wordThreads], t.portrait.words[wordChildren-wordProcess].via[0]
	return Portrait{
		Glance: glanceOf(w[:]), Traced: w[wordTraced] != 0, HasChildren: w[wordChildren] != uint64(thread.at)+children,
		Alone:   w[wordFileUsers] == threads && w[wordPlaceUsers] == threads && w[wordMemoryUsers] == threads,
		Outward: [portraitWords - wordOutward]uint64(w[wordOutward:]),
	}, ok
}
