package kernel

import (
	"strings"

	"github.com/cilium/ebpf/btf"
)

// Mark is something that a process can have and that only the kernel's memory shows.
type Mark struct{ via, is Field }

// The marks.
var (
	LocalDescriptors = Mark{taskMemory, "mm_struct.context.ldt"}                   // from modify_ldt
	ChoosesTimerIDs  = Mark{taskSignals, "signal_struct.timer_create_restore_ids"} // PR_TIMER_CREATE_RESTORE_IDS
	ReapedByKernel   = Mark{taskSignals, "signal_struct.autoreap"}                 // CLONE_AUTOREAP
	HoldsParent      = Mark{taskLeader, "task_struct.vfork_done"}                  // CLONE_VFORK, until its execve
)

const (
	taskLeader  Field = "task_struct.group_leader"
	taskMemory  Field = "task_struct.mm"
	taskSignals Field = "task_struct.signal"
)

// findMarks leaves out those that this kernel lacks: no process can have them.
func (v *view) findMarks(spec *btf.Spec) {
	v.layout.add(spec, taskLeader, taskMemory, taskSignals, LocalDescriptors.is, HoldsParent.is)
	v.bits = map[Field]uint64{}
	for _, m := range []Mark{ChoosesTimerIDs, ReapedByKernel} {
		k := Types{spec: spec}
		structure, name, _ := strings.Cut(string(m.is), ".")
		if member := k.Member(structure, name); member.BitfieldSize == 1 {
			v.layout[m.is], v.bits[m.is] = field{uint64(member.Offset / 8), 1}, 1<<(member.Offset%8)
		}
	}
}

// Has tells whether a process has a mark. The answer for one that has exited meanwhile means nothing.
func (t Tasks) Has(pid int, m Mark) bool {
	if t.at[pid] == 0 {
		return false
	}
	value := uint64(t.along(t.at[pid], m.via, m.is))
	if bit, ok := t.bits[m.is]; ok {
		value &= bit
	}
	return value != 0
}
