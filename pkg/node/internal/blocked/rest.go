package blocked

import (
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Registers are those of a stopped thread.
type Registers = unix.PtraceRegs

// Rests tells whether a running thread sleeps in a call that has no effect until it returns, and that a stop does not put off. It changes nothing.
func Rests(tid int) bool {
	p, ok := parsePosition(read(tid, "syscall"))
	if stat, _ := proc.ReadStat(tid); !ok || stat.State != "S" || lingers(tid, p) || p.ip%pageSize == finishStart+finishReturned || planOf(tid, p).goal > 0 {
		return false
	}
	if !ofSocket(p.nr) {
		return true
	}
	limit, _ := socketTimeout(tid, p)
	return limit == 0
}

// Interrupts tells whether this is what a call returns inside the kernel when a stop or a signal has ended it.
func Interrupts(result int64) bool {
	return slices.Contains([]int64{interrupted, restartUnlessRefused, restartNoHand, restartBlock}, result)
}
