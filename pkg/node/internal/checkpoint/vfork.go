package checkpoint

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/blocked"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/internal/vdso"
)

// Who starts a program by vfork or posix_spawn, as most shells do, sleeps until the child has got that far, and no signal reaches him meanwhile. If both
// are frozen in between, CRIU can't stop him: it tries for ten seconds, and gives up.

const (
	vforkTries = 200
	vforkPause = 200 * time.Microsecond // grows up to ten times that
	// On a slow host there are fewer.
	fewestTries, triesLimit = 20, 5 * time.Second
)

// freezeWhole freezes a container at a moment when nobody waits for such a child or stands in a vDSO that will change, and notes the system calls that this interrupts.
// before is from just before the call.
func (s *Dumper) freezeWhole(ctx context.Context, before blocked.Sleepers) error {
	fr, m := s.dump.freezer, s.dump.cgroup
	same := slices.Contains(s.Readers, vdso.Word())
	start := time.Now()
	for try := 1; ; try++ {
		if err := fr.Freeze(ctx); err != nil {
			return err
		}
		dumpedAgain(s.log, s.sleepers.Frozen())
		all, err := cgroup.Pids(m)
		if err != nil {
			return err
		}
		s.frozen.Store(&all)
		var obstacle atomic.Pointer[error]
		s.calls, err = noteCalls(ctx, func() blocked.Calls {
			return before.Visit(blocked.Threads(all), !fr.V2, func(tid int, line string) {
				if isVfork(line, func(addr uint64) (uint64, error) { return peek(tid, addr) }) {
					obstacle.Store(new(fmt.Errorf("process %d is starting another one, and makes no progress", tid)))
				} else if vdso.Endangers(tid, line, same) {
					obstacle.Store(new(fmt.Errorf("thread %d reads the clock at every freeze, in kernel code (the vDSO) that a restore would replace: "+
						"try again when it is less busy, or "+carry.RestartRemedy, tid)))
				}
			})
		})
		if err != nil {
			return err
		}
		found := obstacle.Load()
		if found == nil {
			return nil
		}
		if try == vforkTries || try >= fewestTries && time.Since(start) > triesLimit {
			return *found
		}
		if err := s.thawTasks(fr, m); err != nil {
			return err
		}
		if sys.Sleep(ctx, min(time.Duration(try), 10)*vforkPause); ctx.Err() != nil {
			return ctx.Err()
		}
		if before, err = observe(ctx, m); err != nil {
			return err
		}
	}
}

// isVfork reads a line of /proc/PID/syscall: the call's number and its arguments. peek reads a word of the process's memory.
func isVfork(line string, peek func(addr uint64) (uint64, error)) bool {
	f := strings.Fields(line)
	if len(f) < 2 {
		return false // it runs, or is in no call
	}
	call, err := strconv.Atoi(f[0])
	if err != nil {
		return false
	}
	arg, err := strconv.ParseUint(f[1], 0, 64)
	if err != nil {
		return false
	}
	const vfork = 58 // of x86; others have clone alone
	switch {
	case call == vfork && runtime.GOARCH == "amd64":
		return true
	case call == unix.SYS_CLONE:
		return arg&unix.CLONE_VFORK != 0
	case call == unix.SYS_CLONE3:
		flags, err := peek(arg) // the first word of its arguments
		return err == nil && flags&unix.CLONE_VFORK != 0
	}
	return false
}

func peek(pid int, addr uint64) (uint64, error) {
	var b [8]byte
	local := []unix.Iovec{{Base: &b[0]}}
	local[0].SetLen(len(b))
	n, err := unix.ProcessVMReadv(pid, local, []unix.RemoteIovec{{Base: uintptr(addr), Len: len(b)}}, 0)
	if err == nil && n < len(b) {
		err = errors.New("half a word")
	}
	return binary.LittleEndian.Uint64(b[:]), err
}
