package ipc

import (
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/btf"
	"github.com/cilium/ebpf/link"

	"github.com/vzcluster/vzcluster/internal/kernel"
)

// No system call or file shows undo lists, so a BPF task iterator reads them. For each process and set it writes a record:
// the size of the adjustments in bytes, the pid in the container, the set's id, and the adjustments.
const (
	recordHead    = 12
	maxSets       = 1024
	maxSemaphores = 8192 // in one set
)

var native = binary.NativeEndian

// iterator is loaded when it is first needed, and then kept: parsing the kernel's BTF is slow.
var iterator struct {
	sync.Mutex
	sets *ebpf.Map // by IPC namespace and id, the record to fill in
	link *link.Iter
}

// readUndoLists takes the inode of an IPC namespace, and the number of semaphores in each of its sets.
func readUndoLists(namespace uint32, sizes map[uint32]uint32) ([]adjustment, error) {
	iterator.Lock()
	defer iterator.Unlock()
	if iterator.link == nil {
		if err := loadIterator(); err != nil {
			return nil, err
		}
	}
	record := make([]byte, iterator.sets.ValueSize())
	for id, size := range sizes {
		if size > maxSemaphores || len(sizes) > maxSets {
			return nil, fmt.Errorf("the limit is %d sets of %d semaphores", maxSets, maxSemaphores)
		}
		native.PutUint32(record, 2*size)
		native.PutUint32(record[8:], id)
		key := [2]uint32{namespace, id}
		if err := iterator.sets.Put(key, record); err != nil {
			return nil, err
		}
		defer func() { _ = iterator.sets.Delete(key) }()
	}
	out, err := iterator.link.Open()
	if err != nil {
		return nil, err
	}
	defer out.Close()
	raw, err := io.ReadAll(out)
	return parseRecords(raw), err
}

func parseRecords(raw []byte) (all []adjustment) {
	for len(raw) >= recordHead {
		end := min(recordHead+int(native.Uint32(raw)), len(raw))
		for at := recordHead; at+2 <= end; at += 2 {
			if value := int16(native.Uint16(raw[at:])); value != 0 {
				all = append(all, adjustment{int(native.Uint32(raw[4:])), int(native.Uint32(raw[8:])), uint16(at-recordHead) / 2, value})
			}
		}
		raw = raw[end:]
	}
	return all
}

func loadIterator() (err error) {
	if iterator.sets == nil {
		const noPrealloc = 1
		spec := ebpf.MapSpec{Type: ebpf.Hash, KeySize: 8, ValueSize: recordHead + 2*maxSemaphores, MaxEntries: maxSets, Flags: noPrealloc}
		if iterator.sets, err = ebpf.NewMap(&spec); err != nil {
			return err
		}
	}
	iterator.link, err = kernel.LoadIterator("vz_sem_undo", func(k *kernel.Types) asm.Instructions { return undoProgram(k, iterator.sets) })
	return err
}

func undoProgram(k *kernel.Types, sets *ebpf.Map) asm.Instructions {
	const key, pid, seq, head = -16, -24, -32, -40 // on the stack
	const count, task, node, record = asm.R6, asm.R7, asm.R8, asm.R9
	type code = asm.Instructions
	read := kernel.Read
	inUndo := func(name string) int32 { return k.Offset("sem_undo", name) - k.Offset("sem_undo", "list_proc") }
	values := code{asm.Mov.Reg(asm.R3, node), asm.Add.Imm(asm.R3, inUndo("semadj"))}
	if _, indirect := k.Member("sem_undo", "semadj").Type.(*btf.Pointer); indirect { // in older kernels
		values = read(asm.R3, node, inUndo("semadj"), asm.DWord)
	}
	return slices.Concat(
		code{
			asm.LoadMem(task, asm.R1, 8, asm.DWord), asm.JEq.Imm(task, 0, "exit"),
			asm.LoadMem(asm.R0, asm.R1, 0, asm.DWord), asm.LoadMem(asm.R0, asm.R0, 0, asm.DWord), asm.StoreMem(asm.RFP, seq, asm.R0, asm.DWord),
		},
		// Threads share the list of their process.
		read(count, task, k.Offset("task_struct", "pid"), asm.Word),
		read(asm.R0, task, k.Offset("task_struct", "tgid"), asm.Word),
		code{asm.JNE.Reg(asm.R0, count, "exit")},
		read(node, task, k.Offset("task_struct", "sysvsem")+k.Offset("sysv_sem", "undo_list"), asm.DWord),
		code{asm.JEq.Imm(node, 0, "exit"), asm.Add.Imm(node, k.Offset("sem_undo_list", "list_proc")), asm.StoreMem(asm.RFP, head, node, asm.DWord)},
		// key[0] = task->nsproxy->ipc_ns->ns.inum
		read(asm.R0, task, k.Offset("task_struct", "nsproxy"), asm.DWord),
		read(asm.R0, asm.R0, k.Offset("nsproxy", "ipc_ns"), asm.DWord),
		read(asm.R0, asm.R0, k.Offset("ipc_namespace", "ns")+k.Offset("ns_common", "inum"), asm.Word),
		code{asm.StoreMem(asm.RFP, key, asm.R0, asm.Word)},
		k.InnerPID(record, task),
		read(asm.R0, record, k.Offset("upid", "nr"), asm.Word),
		code{asm.StoreMem(asm.RFP, pid, asm.R0, asm.Word), asm.Mov.Imm(count, 0)},
		// For each struct sem_undo in the list.
		code{asm.Add.Imm(count, 1).WithSymbol("next"), asm.JGT.Imm(count, maxSets, "exit")},
		read(node, node, 0, asm.DWord),
		code{asm.LoadMem(asm.R0, asm.RFP, head, asm.DWord), asm.JEq.Reg(node, asm.R0, "exit")},
		read(asm.R0, node, inUndo("semid"), asm.Word),
		code{
			asm.StoreMem(asm.RFP, key+4, asm.R0, asm.Word), asm.LoadMapPtr(asm.R1, sets.FD()), asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, key),
			asm.FnMapLookupElem.Call(), asm.JEq.Imm(asm.R0, 0, "next"), asm.Mov.Reg(record, asm.R0),
			asm.LoadMem(asm.R0, asm.RFP, pid, asm.Word), asm.StoreMem(record, 4, asm.R0, asm.Word),
			asm.LoadMem(asm.R7, record, 0, asm.Word), asm.JGT.Imm(asm.R7, 2*maxSemaphores, "exit"),
		},
		values,
		code{
			asm.Mov.Reg(asm.R1, record), asm.Add.Imm(asm.R1, recordHead), asm.Mov.Reg(asm.R2, asm.R7), asm.FnProbeReadKernel.Call(),
			asm.LoadMem(asm.R1, asm.RFP, seq, asm.DWord), asm.Mov.Reg(asm.R2, record), asm.Mov.Reg(asm.R3, asm.R7), asm.Add.Imm(asm.R3, recordHead),
			asm.FnSeqWrite.Call(), asm.Ja.Label("next"),
			asm.Mov.Imm(asm.R0, 0).WithSymbol("exit"), asm.Return(),
		})
}
