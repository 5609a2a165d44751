package kernel

import (
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
)

// view is what reads tasks.
type view struct {
	peeker
	all *link.Iter

	leader, filter, files                field // of a task
	older, program, classic, length      field // from a filter to its length
	table, descriptors, inode, ino       field // from a task's files to the number of an inode
	pipe, head, tail, slots, ring, bytes field // from an inode to the length of a buffer
	permitted                            field // see [Tasks.Components]
	bufferSize                           uint64
	portrait, filePortrait               portrait
	settings                             settingsLayout

	layout  layout           // of sockets and their queues
	missing []string         // in it; then no socket is read
	bits    map[Field]uint64 // the masks of its fields that are one bit

	areas     *ebpf.Program
	noHolders error // why [OnlyHolders] fails with this kernel
	noSysctls error // likewise, [WatchSysctls]
}

var loadView = sync.OnceValues(func() (v *view, err error) {
	v = new(view)
	if v.peeker, err = loadPeeker(); err != nil {
		return nil, err
	}
	v.all, err = LoadIterator("vz_tasks", func(k *Types) asm.Instructions {
		v.leader, v.files = k.field("task_struct", "group_leader"), k.field("task_struct", "files")
		v.filter = k.field("seccomp", "filter")
		v.filter.offset += uint64(k.Offset("task_struct", "seccomp"))
		v.older, v.program = k.field("seccomp_filter", "prev"), k.field("seccomp_filter", "prog")
		v.classic, v.length = k.field("bpf_prog", "orig_prog"), k.field("sock_fprog_kern", "len")
		v.table, v.descriptors = k.field("files_struct", "fdt"), k.field("fdtable", "fd")
		v.inode, v.ino, v.pipe = k.field("file", "f_inode"), k.field("inode", "i_ino"), k.field("inode", "i_pipe")
		v.head, v.tail = k.field("pipe_inode_info", "head"), k.field("pipe_inode_info", "tail")
		v.slots, v.ring = k.field("pipe_inode_info", "ring_size"), k.field("pipe_inode_info", "bufs")
		v.bytes, v.bufferSize = k.field("pipe_buffer", "len"), uint64(k.Size("pipe_buffer"))
		v.permitted = k.permission()
		v.findSockets(k.spec)
		v.findMarks(k.spec)
		v.portrait, v.filePortrait = findPortrait(k.spec), findFilePortrait(k.spec)
		v.settings = findSettings(k.spec)
		v.layout.add(k.spec, aioFields...) // a kernel may lack asynchronous I/O
		v.noHolders = v.findHolders(k.spec)
		if missing := v.layout.add(k.spec, sysctlFields...); len(missing) > 0 {
			v.noSysctls = fmt.Errorf("this kernel has no %s", strings.Join(missing, ", "))
		}
		return k.listTasks()
	})
	return v, err
})

// Prepare does the slow part of the first [TasksIn], and tells why this kernel's tasks or sockets cannot be read.
func Prepare() error {
	v, err := loadView()
	if err == nil && len(v.missing) > 0 {
		return fmt.Errorf("this kernel has no %s", strings.Join(v.missing, ", "))
	}
	return err
}

// recordSize is that of what listTasks writes: the task's address, the inode of its pid namespace, and its pid there.
const recordSize = 16

func (k *Types) listTasks() asm.Instructions {
	const record = -8 - recordSize // on the stack
	const task, seq, pid = asm.R6, asm.R7, asm.R8
	type code = asm.Instructions
	return slices.Concat(
		code{
			asm.LoadMem(task, asm.R1, 8, asm.DWord), asm.JEq.Imm(task, 0, "exit"),
			asm.LoadMem(seq, asm.R1, 0, asm.DWord), asm.LoadMem(seq, seq, 0, asm.DWord), asm.StoreMem(asm.RFP, record, task, asm.DWord),
		},
		k.InnerPID(pid, task),
		Read(asm.R0, pid, k.Offset("upid", "ns"), asm.DWord),
		Read(asm.R0, asm.R0, k.Offset("pid_namespace", "ns")+k.Offset("ns_common", "inum"), asm.Word),
		code{asm.StoreMem(asm.RFP, record+8, asm.R0, asm.Word)},
		Read(asm.R0, pid, k.Offset("upid", "nr"), asm.Word),
		code{
			asm.StoreMem(asm.RFP, record+12, asm.R0, asm.Word),
			asm.Mov.Reg(asm.R1, seq), asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, record), asm.Mov.Imm(asm.R3, recordSize), asm.FnSeqWrite.Call(),
			asm.Mov.Imm(asm.R0, 0).WithSymbol("exit"), asm.Return(),
		})
}

// Tasks are the threads of a pid namespace, by their IDs in it. Reading them takes no lock and no reference, so they cannot tell. The zero
// value has none.
type Tasks struct {
	*view
	at map[int]address
}

// TasksIn takes the inode of the namespace.
func TasksIn(namespace uint32) (Tasks, error) {
	v, err := loadView()
	if err != nil {
		return Tasks{}, err
	}
	out, err := v.all.Open()
	if err != nil {
		return Tasks{}, err
	}
	defer out.Close()
	raw, err := io.ReadAll(out)
	t, native := Tasks{v, map[int]address{}}, binary.NativeEndian
	for ; len(raw) >= recordSize; raw = raw[recordSize:] {
		if native.Uint32(raw[8:]) == namespace {
			t.at[int(native.Uint32(raw[12:]))] = address(native.Uint64(raw))
		}
	}
	return t, err
}

// FilterLengths is for each process the instructions in the seccomp filters of each thread that has any, without the oldest filter. alike tells
// that all those threads have the very same filters.
func (t Tasks) FilterLengths(visit func(threads []int, alike bool) error) error {
	heads := map[address][]address{} // by process
	known, living := map[address]int{}, map[address]bool{}
	for _, task := range t.at {
		living[task] = true
	}
	for _, task := range t.at {
		head := t.follow(task, t.filter)
		if head == 0 {
			continue // it has exited
		}
		if _, ok := known[head]; !ok {
			n := t.instructions(head)
			if t.follow(task, t.filter) != head {
				continue // it has exited, or added one
			}
			known[head] = n
		}
		if leader := t.follow(task, t.leader); living[leader] { // else the memory is another task's by now
			heads[leader] = append(heads[leader], head)
		}
	}
	for _, own := range heads {
		lengths := make([]int, len(own))
		for i, head := range own {
			lengths[i] = known[head]
		}
		if err := visit(lengths, slices.Min(own) == slices.Max(own)); err != nil {
			return err
		}
	}
	return nil
}

func (t Tasks) instructions(filter address) (sum int) {
	const most = 32768 // MAX_INSNS_PER_PATH, in which each filter counts four more
	for counted := 0; counted < most; {
		older := t.follow(filter, t.older)
		if older == 0 {
			break
		}
		n := int(t.number(t.follow(filter, t.program, t.classic), t.length))
		filter, sum, counted = older, sum+n, counted+n+4
	}
	return min(sum, most)
}

// Pipe returns the size of the pipe behind a descriptor, and what it holds; each of its buffers counts as a page at least. Both are 0 unless the
// descriptor leads to that inode. FIONREAD and F_GETPIPE_SZ would take the pipe's lock, which a splice holds while it waits: not even SIGKILL
// ends a wait for that.
func (t Tasks) Pipe(pid, fd int, inode uint64) (size, held int) {
	if t.at[pid] == 0 {
		return 0, 0
	}
	find := func() address {
		found := t.follow(t.at[pid], t.files, t.table, t.descriptors, field{8 * uint64(fd), 8}, t.inode)
		if found == 0 || t.number(found, t.ino) != inode {
			return 0
		}
		return t.follow(found, t.pipe)
	}
	pipe := find()
	if pipe == 0 {
		return 0, 0
	}
	const mostSlots = 1 << 16
	head, tail := t.number(pipe, t.head), t.number(pipe, t.tail) // in this order, a reader makes no buffer count twice
	ring, slots := t.follow(pipe, t.ring), t.number(pipe, t.slots)
	if used := uint64(uint32(head - tail)); used <= slots {
		for i := range min(used, mostSlots) {
			held += max(int(t.number(ring+address((tail+i)&(slots-1)*t.bufferSize), t.bytes)), os.Getpagesize())
		}
	}
	if find() != pipe || t.follow(pipe, t.ring) != ring {
		return 0, 0
	}
	return int(slots) * os.Getpagesize(), held
}
