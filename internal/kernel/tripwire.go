package kernel

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
)

// Tripwires count, for chosen threads, each end of a system call and each signal that is delivered. A thread that is in a call cannot reach its
// program without one of these. Unlike a tracer they do not show, and need no cleanup when this process dies. For chosen
// address spaces they note any change of the number of anonymous pages, whoever causes it.
type Tripwires struct {
	*view
	wires    *ebpf.Map
	counters []*ebpf.Program // the last is that of pages
	links    []link.Link

	reader, glancer, fileReader *ebpf.Program
}

// wire is a value of the map, whose keys are the addresses of tasks and of address spaces.
type wire struct {
	Events    uint64
	Registers address // of its program, after the last call
}

// NewTripwires has room for so many threads and their processes. Until Close, each system call and each new page on this host takes a lookup longer.
func NewTripwires(threads int) (_ *Tripwires, err error) {
	v, err := loadView()
	if err != nil {
		return nil, err
	}
	if err := errors.Join(Prepare(), v.portrait.err, v.filePortrait.err, v.noHolders); err != nil {
		return nil, err
	}
	t := &Tripwires{view: v}
	defer func() {
		if err != nil {
			t.Close()
		}
	}()
	if t.wires, err = ebpf.NewMap(&ebpf.MapSpec{Name: "vz_wires", Type: ebpf.Hash, KeySize: 8, ValueSize: 16, MaxEntries: uint32(2 * max(threads, 1))}); err != nil {
		return nil, err
	}
	for i, code := range []asm.Instructions{t.count(true), t.count(false), t.countPages()} {
		point := []string{"sys_exit", "signal_deliver", "rss_stat"}[i]
		p, err := ebpf.NewProgram(&ebpf.ProgramSpec{Name: "vz_wire", Type: ebpf.RawTracepoint, License: license, Instructions: code})
		if err != nil {
			return nil, err
		}
		t.counters = append(t.counters, p)
		l, err := link.AttachRawTracepoint(link.RawTracepointOptions{Name: point, Program: p})
		if err != nil {
			return nil, fmt.Errorf("tracepoint %s: %w", point, err)
		}
		t.links = append(t.links, l)
	}
	for into, code := range map[**ebpf.Program]asm.Instructions{
		&t.reader:     slices.Concat(readWords(v.portrait.words, wordProcess), v.portrait.readWire(t.find)),
		&t.glancer:    slices.Concat(readWords(v.portrait.words[:wordThreads-wordProcess], wordProcess), v.portrait.readWire(t.find)),
		&t.fileReader: readWords(v.filePortrait.words, wordReferences),
	} {
		if *into, err = callable("vz_portrait", code); err != nil {
			return nil, err
		}
	}
	return t, nil
}

// find sets R0 to the wire of the task in a register, or to 0.
func (t *Tripwires) find(task asm.Register) asm.Instructions {
	const key = -16
	return asm.Instructions{
		asm.StoreMem(asm.RFP, key, task, asm.DWord), asm.LoadMapPtr(asm.R1, t.wires.FD()), asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, key),
		asm.FnMapLookupElem.Call(),
	}
}

// count is the program of a tracepoint, whose first argument may be the registers.
func (t *Tripwires) count(withRegisters bool) asm.Instructions {
	code := slices.Concat(
		asm.Instructions{asm.LoadMem(asm.R6, asm.R1, 0, asm.DWord), asm.FnGetCurrentTask.Call()},
		t.find(asm.R0),
		asm.Instructions{asm.JEq.Imm(asm.R0, 0, "exit"), asm.LoadMem(asm.R1, asm.R0, 0, asm.DWord), asm.Add.Imm(asm.R1, 1), asm.StoreMem(asm.R0, 0, asm.R1, asm.DWord)},
	)
	if withRegisters {
		code = append(code, asm.StoreMem(asm.R0, 8, asm.R6, asm.DWord))
	}
	return append(code, asm.Mov.Imm(asm.R0, 0).WithSymbol("exit"), asm.Return())
}

// countPages is that of a tracepoint whose arguments are an address space and one of its counters.
func (t *Tripwires) countPages() asm.Instructions {
	const anonymous = 1 // MM_ANONPAGES
	return slices.Concat(
		asm.Instructions{asm.LoadMem(asm.R0, asm.R1, 8, asm.DWord), asm.JNE.Imm32(asm.R0, anonymous, "exit"), asm.LoadMem(asm.R0, asm.R1, 0, asm.DWord)},
		t.find(asm.R0),
		asm.Instructions{asm.JEq.Imm(asm.R0, 0, "exit"), asm.StoreImm(asm.R0, 0, 1, asm.Word), asm.Mov.Imm(asm.R0, 0).WithSymbol("exit"), asm.Return()},
	)
}

// Thread is one of this host. It may be used after its end, and then shows nothing that it has shown before.
type Thread struct{ at address }

// ThreadOf returns false if it has ended, or if [Prepare] has an error.
func ThreadOf(tid int) (Thread, bool) {
	table, ok := TableOf(tid)
	if !ok {
		return Thread{}, false
	}
	defer table.Close()
	at := table.task()
	return Thread{at}, at != 0
}

// Set counts from 0 for a thread that stands still.
func (t *Tripwires) Set(thread Thread) error { return t.wires.Put(thread.at, wire{}) }

// SetPages does so for the address space of a thread.
func (t *Tripwires) SetPages(of Glance) error { return t.wires.Put(of.memory, wire{}) }

// Missed tells why the counts cannot be relied on: the kernel skips a program that is running on the same processor already.
func (t *Tripwires) Missed() error { return missed(t.counters[:len(t.counters)-1]) }

// MissedPages does so for [Glance.SamePages].
func (t *Tripwires) MissedPages() error { return missed(t.counters[len(t.counters)-1:]) }

func missed(counters []*ebpf.Program) error {
	for _, p := range counters {
		stats, err := p.Stats()
		if err != nil {
			return err
		}
		if n := stats.RecursionMisses; n > 0 { // every kernel with the other programs counts these, also with statistics off
			return fmt.Errorf("the kernel has not counted %d events", n)
		}
	}
	return nil
}

// Close removes them.
func (t *Tripwires) Close() {
	for _, l := range t.links {
		_ = l.Close() // it is only a descriptor
	}
	for _, p := range append(t.counters, t.reader, t.glancer, t.fileReader) {
		_ = p.Close() // likewise, or nil
	}
	_ = t.wires.Close()
}
