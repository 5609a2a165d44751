package sys

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Alive tells whether pid is still the process that started at this time, and not a zombie. The pair never comes again.
func Alive(pid int, startTime uint64) bool {
	if pid <= 0 {
		return false
	}
	st, err := proc.ReadStat(pid)
	return err == nil && st.Start == startTime && st.State != "Z" && st.State != "X"
}

// status is empty for a process that has ended.
func status(pid int) string {
	text, _ := proc.Read(pid, "status")
	return text
}

// FindInit returns the process that is pid 1 of the container, 0 if there is none.
func FindInit(all []int) int {
	for _, p := range all {
		// CRIU itself may still be among them: it is in no pid namespace of its own.
		if ids := proc.IDs(status(p)); len(ids) > 1 && ids[len(ids)-1] == 1 {
			return p
		}
	}
	return 0
}

// Living tells whether a process is there and not about to end: one with much memory takes a while for that.
func Living(pid int) bool {
	s := status(pid)
	killed := (proc.Mask(s, "SigPnd")|proc.Mask(s, "ShdPnd"))&(1<<(unix.SIGKILL-1)) != 0
	return !killed && proc.Field(s, "VmSize") != "" // the first thing that it gives up
}

// Catches tells whether a process has a handler for a signal, or takes it without one (signalfd, sigwait).
func Catches(pid int, sig unix.Signal) bool {
	// While it waits in sigwait the mask that it waits with is hidden.
	if b, err := os.ReadFile(fmt.Sprintf("/proc/%d/syscall", pid)); err == nil {
		if nr, _, _ := strings.Cut(string(b), " "); nr == strconv.Itoa(unix.SYS_RT_SIGTIMEDWAIT) {
			return true
		}
	}
	s := status(pid)
	return (proc.Mask(s, "SigCgt")|proc.Mask(s, "SigBlk"))&(1<<(sig-1)) != 0
}

// Sleep pauses unless ctx ends first.
func Sleep(ctx context.Context, d time.Duration) { _ = wait.Sleep(ctx, d) }

// Nap sleeps for less than a millisecond, which time.Sleep can't when nothing else goes on.
func Nap(d time.Duration) {
	t := unix.NsecToTimespec(int64(d))
	_ = unix.Nanosleep(&t, nil) // a signal ends it early
}

// Mounts lists the mounts that a process sees; none if it has ended.
func Mounts(pid int) ([]*mountinfo.Info, error) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/mountinfo", pid))
	return mountinfo.GetMountsFromReader(bytes.NewReader(text), nil)
}
