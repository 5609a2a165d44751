package kernel

// permission finds the mask of the XSAVE components that a task may use. It has no size on a kernel that lacks it.
func (k Types) permission() field {
	k.err = nil
	mask, fpu := k.field("fpu_state_perm", "__state_perm"), uint64(k.Size("task_struct"))
	if mask.offset += uint64(k.Offset("fpu", "perm")); k.err != nil {
		return field{}
	}
	if inside := k.Offset("task_struct", "thread") + k.Offset("thread_struct", "fpu"); k.err == nil { // from Linux 6.16 on it follows the task
		fpu = uint64(inside)
	}
	return field{fpu + mask.offset, mask.size}
}

// Components returns the components of the XSAVE area that a process is permitted to use, a bit each.
func (t Tasks) Components(pid int) (mask uint64, known bool) {
	const always = 3 // x87 and SSE
	if t.at[pid] == 0 || t.permitted.size == 0 {
		return 0, false
	}
	mask = t.number(t.at[pid], t.permitted)
	return mask, mask&always == always
}
