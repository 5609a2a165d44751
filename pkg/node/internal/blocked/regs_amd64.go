package blocked

import "golang.org/x/sys/unix"

// Restart has a thread make its call again when it continues. The calling thread traces it, and it is in a ptrace stop.
// The result tells whether the call's whole timeout starts again.
func (calls Calls) Restart(tid int) (anew bool) {
	var r Registers
	if _, ok := calls[tid]; !ok || unix.PtraceGetRegs(tid, &r) != nil {
		return false
	}
	changed, anew := calls.Mend(tid, &r)
	if changed && unix.PtraceSetRegs(tid, &r) == nil && calls[tid].mended != nil { // fails if it was killed
		calls[tid].mended()
	}
	return anew
}

// Mend is Restart for a thread that another process traces: it changes a copy of the registers.
func (calls Calls) Mend(tid int, r *Registers) (changed, anew bool) {
	c, ok := calls[tid]
	if !ok {
		return false, false
	}
	if regs := (registers{r.Cs, &r.Orig_rax, &r.Rax, &r.Rip, &r.Rcx, &r.R11}); c.startsAgain(regs) {
		r.Orig_rax, r.Rax = c.nr, 1<<64+restartNoHand
		r.Rdi, r.Rsi, r.Rdx, r.R10, r.R8 = c.args[0], c.args[1], c.args[2], c.args[3], c.args[4]
		anew = c.anew || ofSocket(c.nr)
	} else if !c.cutShort(regs) || !c.finish(regs) {
		return false, false
	}
	return true, anew
}

// Restarts tells whether a stopped thread will make its call again, from nothing but its registers and memory.
func Restarts(r *Registers) bool {
	return r.Cs == userCS && int64(r.Orig_rax) >= 0 && (int64(r.Rax) == restartUnlessRefused || int64(r.Rax) == restartNoHand)
}

// Ended tells whether the call of a stopped thread will return EINTR.
func Ended(r *Registers) bool { return int64(r.Orig_rax) >= 0 && int64(r.Rax) == interrupted }

// fail is Restart for a call that is to end with an error. It returns false unless the thread was interrupted in it.
func (calls Calls) fail(tid int, errno unix.Errno) bool {
	var r unix.PtraceRegs
	c, ok := calls[tid]
	if !ok || unix.PtraceGetRegs(tid, &r) != nil || !c.matches(r.Cs, r.Orig_rax, r.Rax, r.Rip) {
		return false
	}
	r.Rax = -uint64(errno)
	return unix.PtraceSetRegs(tid, &r) == nil
}
