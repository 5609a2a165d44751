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
	{"task_struct.start_time"}, {"task_struct.exit_state"}, {taskMemory}, {"task_struct.real_cred"}, {"task_struct.timer_slack_ns"},
	{"task_struct.policy"}, {"task_struct.static_prio"}, {"task_struct.rt_priority"}, {"task_struct.sched_reset_on_fork"},
	{"task_struct.dl.dl_runtime"}, {"task_struct.dl.dl_deadline"}, {"task_struct.dl.dl_period"},
	{taskSignals, "signal_struct.rlim"}, {taskSignals, "signal_struct.oom_score_adj"}, {taskSignals, "signal_struct.tty"}, {taskSignals, "signal_struct.pids"},
	{taskMemory, "mm_struct.total_vm"}, {taskMemory, "mm_struct.map_count"},
	{taskPlaces, "fs_struct.root"}, {taskPlaces, "fs_struct.pwd"},
}

// configured are further ones that a kernel may lack.
var configured = [][]Field{{"task_struct.uclamp_req"}, {"task_struct.core_cookie"}}

// The first words of a portrait.
const (
	wordTask   = iota // the program's argument
	wordEvents        // it and the next two need a tripwire
	wordCall
	wordResult
	wordProcess
	wordParent
	wordPending
	wordSharedPending
	wordJob
	wordThreads
	wordFileUsers
	wordPlaceUsers
	wordMemoryUsers
	wordOutward
)

var firstWords = [][]Field{
	{taskSignals}, {"task_struct.real_parent", taskSignals}, {"task_struct.pending.signal"}, {taskSignals, "signal_struct.shared_pending.signal"},
	{taskSignals, "signal_struct.flags"}, {taskSignals, "signal_struct.nr_threads"},
	{"task_struct.files", "files_struct.count"}, {taskPlaces, "fs_struct.users"}, {taskMemory, "mm_struct.mm_users"},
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

// code is a program that fills in its argument. find looks up the tripwire.
func (p portrait) code(find func(asm.Register) asm.Instructions) asm.Instructions {
	const out, task, registers = asm.R6, asm.R7, asm.R8
	store := func(word int) asm.Instruction { return asm.StoreMem(out, int16(8*word), asm.R0, asm.DWord) }
	code := asm.Instructions{asm.Mov.Reg(out, asm.R1), asm.LoadMem(task, out, 8*wordTask, asm.DWord)}
	for i, w := range p.words {
		code = append(code, asm.Mov.Reg(asm.R0, task))
		for _, offset := range w.via {
			code = append(code, Read(asm.R0, asm.R0, int32(offset), asm.DWord)...)
		}
		code = append(code, store(wordProcess+i))
	}
	return slices.Concat(code, find(task),
		asm.Instructions{asm.JEq.Imm(asm.R0, 0, "exit"), asm.LoadMem(registers, asm.R0, 8, asm.DWord), asm.LoadMem(asm.R0, asm.R0, 0, asm.DWord), store(wordEvents)},
		Read(asm.R0, registers, int32(p.call), asm.DWord), asm.Instructions{store(wordCall)},
		Read(asm.R0, registers, int32(p.result), asm.DWord), asm.Instructions{store(wordResult)},
		asm.Instructions{asm.Mov.Imm(asm.R0, 0).WithSymbol("exit"), asm.Return()})
}

// Portrait is what the kernel has of a thread at one moment.
type Portrait struct {
	// Events are those since [Tripwires.Set].
	Events uint64
	// Call and Result are in its registers, once a call has ended since then. Call is negative after the thread's return to its program.
	Call, Result int64

	Process, Parent ID
	Signalled       bool // a signal is pending
	Reports         bool // its process has stopped or continued, which its parent may not know yet
	Alone           bool // no other process has its descriptors, directories or memory

	// Outward changes with what another process can do to the thread without waking it, except for its memory's content, its files and its signals.
	Outward [portraitWords - wordOutward]uint64
}

// Look returns false if it cannot.
func (t *Tripwires) Look(thread Thread) (Portrait, bool) {
	const stopped, continued = 1, 2 // SIGNAL_STOP_STOPPED, SIGNAL_STOP_CONTINUED
	w := [portraitWords]uint64{wordTask: uint64(thread.at)}
	ok := run(t.reader, w[:])
	for i, word := range t.portrait.words {
		w[wordProcess+i] &= word.mask
	}
	threads := w[wordThreads]
	return Portrait{
		Events: w[wordEvents], Call: int64(w[wordCall]), Result: int64(w[wordResult]), Process: ID(w[wordProcess]), Parent: ID(w[wordParent]),
		Signalled: w[wordPending]|w[wordSharedPending] != 0, Reports: w[wordJob]&(stopped|continued) != 0,
		Alone:   w[wordFileUsers] == threads && w[wordPlaceUsers] == threads && w[wordMemoryUsers] == threads,
		Outward: [portraitWords - wordOutward]uint64(w[wordOutward:]),
	}, ok
}
