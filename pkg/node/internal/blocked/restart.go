package blocked

import (
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	core_x86 "github.com/checkpoint-restore/go-criu/v7/crit/images/core-x86"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// What a call returns inside the kernel (include/linux/errno.h).
const (
	interrupted          = -int64(unix.EINTR)
	restartUnlessRefused = -512 // restart unless a signal handler without SA_RESTART runs
	restartNoHand        = -514 // restart unless a signal handler runs
	restartBlock         = -516 // restart through restart_syscall
)

// userCS is the code segment of a 64-bit thread.
const userCS = 0x33

// matches tells whether registers are those of this call, interrupted. A call that has completed has its result in ax.
func (c call) matches(cs, origAx, ax, ip uint64) bool {
	return cs == userCS && origAx == c.reported && ip == c.ip && (int64(ax) == interrupted || int64(ax) == restartBlock)
}

// startsAgain tells whether the call is to be made again from its beginning.
func (c call) startsAgain(r registers) bool {
	return c.repeats && c.matches(r.cs, *r.origAx, *r.ax, *r.ip) || c.rest.peeks && c.cutShort(r)
}

// Edits change CRIU's images so that the restored threads make their calls again. The keys are the images' names.
type Edits map[string]func() error

// Edits returns those for the images in dir. Each is made once, however often it is asked for.
// kept tells which threads have no image there.
func (calls Calls) Edits(dir string, kept map[int]bool) Edits {
	edits := Edits{}
	for tid, c := range calls {
		if kept[tid] {
			continue
		}
		name := fmt.Sprintf("core-%d.img", c.id)
		edits[name] = sync.OnceValue(func() error { return c.edit(filepath.Join(dir, name)) })
	}
	return edits
}

// One edits a complete image, if it needs that.
func (e Edits) One(name string) error {
	if edit := e[name]; edit != nil {
		return edit()
	}
	return nil
}

// All edits the rest, when the dump is complete.
func (e Edits) All() error {
	for _, edit := range e {
		if err := edit(); err != nil {
			return err
		}
	}
	return nil
}

func (c call) edit(image string) error {
	const syscallLength = 2
	err := criuimg.Edit(image, criuimg.Registers, &core_x86.UserX86RegsEntry{}, func(r *core_x86.UserX86RegsEntry) bool {
		regs := registers{r.GetCs(), r.OrigAx, r.Ax, r.Ip, r.Cx, r.R11}
		if c.cutShort(regs) && c.finish(regs) {
			return true
		}
		if !c.startsAgain(regs) {
			return false
		}
		*r.Ax, *r.Ip = c.nr, c.ip-syscallLength
		*r.Di, *r.Si, *r.Dx, *r.R10, *r.R8 = c.args[0], c.args[1], c.args[2], c.args[3], c.args[4]
		return true
	})
	if carry.Gone(err) { // it was killed
		return nil
	}
	return err
}

// traceLimit bounds each half of [Calls.Thaw]. After it the remaining threads get EINTR.
const traceLimit = 2 * time.Second

// Thaw calls thaw, and restarts the calls of the frozen threads before they return to their programs.
func (calls Calls) Thaw(thaw func() error) error {
	seized, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		t := thawing{calls, map[int]int{}}
		defer t.awaitDetached()
		_ = thread.Do(func() error { // its end detaches what is left
			var traced []int
			for tid := range calls {
				// Attaching to a stopped thread waits for the thaw. SIGSTOP has interrupted its call anyway.
				if !Stopped(tid) && unix.PtraceSeize(tid) == nil && unix.PtraceInterrupt(tid) == nil {
					traced = append(traced, tid)
				}
			}
			close(seized)
			for end := time.Now().Add(traceLimit); len(traced) > 0 && time.Now().Before(end); {
				traced = slices.DeleteFunc(traced, t.release)
				_ = unix.Nanosleep(&unix.Timespec{Nsec: 50_000}, nil)
			}
			return nil
		})
	}()
	select {
	case <-seized:
	case <-time.After(traceLimit):
	}
	err := thaw()
	if err == nil {
		<-done
	}
	return err
}

// thawing counts, for each thread whose call has a deadline, how often it was let run to its next stop at a system call.
type thawing struct {
	Calls
	steps map[int]int
}

// release restarts and detaches a traced thread. It returns false if the thread has not stopped yet.
// One with a deadline is followed into its call instead, and stays traced: to detach it would interrupt it again.
func (t thawing) release(tid int) bool {
	const restarted, entered, syscallStop = 1, 2, unix.SIGTRAP | 0x80
	var ws unix.WaitStatus
	if got, err := unix.Wait4(tid, &ws, unix.WALL|unix.WNOHANG, nil); got != tid {
		return err != nil || t.steps[tid] == entered && t.Calls[tid].arm(tid)
	}
	if !ws.Stopped() {
		return true
	}
	var pass unix.Signal
	follow := false
	switch signal := ws.StopSignal(); {
	case signal == syscallStop:
		follow = t.steps[tid] == restarted
	case t.steps[tid] == 0:
		// Without that option, the end of the tracer would turn a stop at a system call into a SIGTRAP.
		follow = t.Restart(tid) && !t.Calls[tid].deadline.at.IsZero() && signal == unix.SIGTRAP && ws>>16 == unix.PTRACE_EVENT_STOP &&
			unix.PtraceSetOptions(tid, unix.PTRACE_O_TRACESYSGOOD) == nil
		fallthrough
	default:
		if ws>>16 != unix.PTRACE_EVENT_STOP {
			pass = signal
		}
	}
	if follow {
		t.steps[tid]++
		return unix.PtraceSyscall(tid, 0) != nil
	}
	delete(t.steps, tid)
	_, _, _ = unix.Syscall6(unix.SYS_PTRACE, unix.PTRACE_DETACH, uintptr(tid), 0, uintptr(pass), 0, 0) // fails if it was killed
	return true
}

// awaitDetached waits until the end of the tracing thread has let go of those that were followed.
func (t thawing) awaitDetached() {
	end := time.Now().Add(traceLimit)
	for tid := range t.steps {
		for time.Now().Before(end) && !slices.Contains([]string{"", "0"}, proc.Field(read(tid, "status"), "TracerPid")) {
			_ = unix.Nanosleep(&unix.Timespec{Nsec: 50_000}, nil)
		}
	}
}
