package kernel

import (
	"sync"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"
)

// From an address space to its requests of asynchronous I/O.
const (
	memoryContexts Field = "mm_struct.ioctx_table"
	contextCount   Field = "kioctx_table.nr"
	contextTable   Field = "kioctx_table.table"
	contextCounter Field = "kioctx.reqs.percpu_count_ptr"
	contextWaiting Field = "kioctx.active_reqs.next"
	arrayValues    Field = "bpf_array.pptrs"
)

var aioFields = []Field{memoryContexts, contextCount, contextTable, contextCounter, contextWaiting, arrayValues}

// Requests counts what a process has begun with io_submit and the kernel has not finished. polls tells whether any of that waits for an event
// rather than for a disk. The count is exact only if it is 0 and the process is stopped.
func (t Tasks) Requests(pid int) (count int, polls bool) {
	if t.at[pid] == 0 {
		return 0, false
	}
	table := t.along(t.at[pid], taskMemory, memoryContexts)
	const mostContexts, dying = 1 << 20, 3
	for i := range min(uint64(t.along(table, contextCount)), mostContexts) {
		context := t.follow(table, field{t.layout[contextTable].offset + 8*i, 8})
		counter := t.along(context, contextCounter)
		if counter == 0 || counter&dying != 0 { // io_destroy waits for those
			continue
		}
		references := 0
		for _, offset := range cpuOffsets() {
			references += int(t.number(counter+offset, field{0, 8}))
		}
		count += max(references-1, 0) // one is the context's own
		polls = polls || t.along(context, contextWaiting) != context+address(t.layout[contextWaiting].offset)
	}
	return count, polls
}

// cpuOffsets are what the kernel adds to the address of a per-CPU variable. Its own table has a symbol only in some kernels, so these are
// measured on the value of a map. There are none if that fails.
var cpuOffsets = sync.OnceValue(func() (all []address) {
	v, _ := loadView() // there are tasks
	cpus, err := ebpf.PossibleCPU()
	if err != nil {
		return nil
	}
	m, err := ebpf.NewMap(&ebpf.MapSpec{Name: "vz_cpus", Type: ebpf.PerCPUArray, KeySize: 4, ValueSize: 8, MaxEntries: 1})
	if err != nil {
		return nil
	}
	defer m.Close()
	// It replaces the number of a CPU by the address of that CPU's value, and any other by that of the map.
	p, err := ebpf.NewProgram(&ebpf.ProgramSpec{Name: "vz_cpus", Type: ebpf.Syscall, Flags: unix.BPF_F_SLEEPABLE, License: license, Instructions: asm.Instructions{
		asm.Mov.Reg(asm.R6, asm.R1), asm.StoreImm(asm.RFP, -8, 0, asm.Word),
		asm.LoadMapPtr(asm.R1, m.FD()), asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, -8), asm.LoadMem(asm.R3, asm.R6, 0, asm.DWord),
		asm.FnMapLookupPercpuElem.Call(), asm.JNE.Imm(asm.R0, 0, "done"), asm.LoadMapPtr(asm.R0, m.FD()),
		asm.StoreMem(asm.R6, 0, asm.R0, asm.DWord).WithSymbol("done"), asm.Mov.Imm(asm.R0, 0), asm.Return(),
	}})
	if err != nil {
		return nil
	}
	defer p.Close()
	variable := v.follow(address(replace(p, uint64(cpus))), field{v.layout[arrayValues].offset, 8})
	for cpu := range cpus {
		all = append(all, address(replace(p, uint64(cpu)))-variable)
	}
	return all
})
