package checkpoint

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// CRIU cannot be told to give up, and its death harms a process in which it runs code just then. So it is first made to fail as on a full disk,
// after which it cleans up. If it writes nothing for long, as while it compares thousands of mounts, it is killed at a moment that is safe.

// Times from the decision to end a dump.
const (
	killOutside  = time.Second     // CRIU is killed if it is in no process, terminal or mount namespace
	killInParked = 4 * time.Second // also if it is in one, and injects no call: the parasite then returns the process to its program
	killAnyway   = 5 * time.Second
)

// halt ends CRIU, and returns when it has ended. The tasks are frozen then, unless CRIU could not do that.
func (d *dump) halt() {
	d.halting.Do(func() {
		defer d.worker.Kill()
		if !d.seizing {
			return
		}
		begin := time.Now()
		if d.signal(unix.SIGCONT) {
			_ = unix.Prlimit(d.worker.Pid(), unix.RLIMIT_FSIZE, &unix.Rlimit{}, nil) // else it is killed
		}
		for pause := killOutside; d.begun && !d.endsWithin(pause); pause = 20 * time.Millisecond {
			d.stopCRIU()
			if since := time.Since(begin); since >= killAnyway || !d.harms(since < killInParked) {
				break
			}
			d.signal(unix.SIGCONT)
		}
		if d.stopCRIU() {
			// CRIU has thawed the cgroup. Without their tracer the tasks would run, and see their calls interrupted.
			ctx, cancel := context.WithTimeout(context.Background(), wait.Grace)
			defer cancel()
			_ = d.freezer.Freeze(ctx) // fence tries again
		}
	})
}

// signal returns false if CRIU has ended.
func (d *dump) signal(sig unix.Signal) bool {
	return sys.Alive(d.worker.Pid(), d.workerStart) && unix.Kill(d.worker.Pid(), sig) == nil
}

func (d *dump) endsWithin(limit time.Duration) bool {
	for end := time.Now().Add(limit); sys.Alive(d.worker.Pid(), d.workerStart); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// stopCRIU returns when CRIU will begin no other system call; false if it has ended.
func (d *dump) stopCRIU() bool {
	if !d.signal(unix.SIGSTOP) {
		return false
	}
	for end := time.Now().Add(100 * time.Millisecond); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if !proc.Runnable(d.worker.Pid()) {
			break
		}
	}
	return true
}

// harms tells whether the death of the stopped CRIU would harm a process. strictly: what would stay behind counts too. That is a
// parasite's memory, a temporary mount in the guest's namespace, and a terminal that is empty and has CRIU's settings.
func (d *dump) harms(strictly bool) bool {
	if pid := d.worker.Pid(); strictly {
		if maps, _ := proc.Read(pid, "maps"); strings.Contains(maps, "CRIUMFD") || mountNamespace(pid) != d.mounts || inTerminal(pid) {
			return true
		}
	}
	var call int
	line, _ := proc.Read(d.worker.Pid(), "syscall")
	if _, err := fmt.Sscan(line, &call); err == nil && call == unix.SYS_PTRACE && d.worker.Attaching() == 0 {
		return true // it may have put its code in place, and not yet blocked the signals
	}
	return slices.Contains(quick.Map(cgroup.Threads(d.cgroup), func(tid int) bool {
		status, _ := proc.Read(tid, "status")
		return injected(status)
	}), true)
}

func mountNamespace(pid int) string {
	id, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/mnt", pid)) // it has ended
	return id
}

// inTerminal tells whether CRIU has the slave that it opens to read a terminal. That comes from TIOCGPTPEER, and so lacks the O_LARGEFILE of an
// ordinary opening. If one of the guest's own looks the same, the kill only comes later.
func inTerminal(pid int) bool {
	names, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid)) // it has ended
	return slices.ContainsFunc(names, func(fd os.DirEntry) bool {
		if link, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%s", pid, fd.Name())); !strings.HasPrefix(link, "/dev/pts/") {
			return false
		}
		info, _ := proc.Read(pid, "fdinfo/"+fd.Name())
		return proc.Field(info, "flags") == fmt.Sprintf("0%o", unix.O_RDWR|unix.O_NONBLOCK)
	})
}

// injected tells by a thread's status whether it may have CRIU's registers, and nobody but CRIU to give it back its own. For that time CRIU blocks
// all its signals, or all but SIGTRAP. A parasite that waits for orders sleeps.
func injected(status string) bool {
	const spared = 1<<(unix.SIGKILL-1) | 1<<(unix.SIGSTOP-1) | 1<<(unix.SIGTRAP-1)
	return proc.Mask(status, "SigBlk")|spared == 1<<64-1 && !strings.HasPrefix(proc.Field(status, "State"), "S")
}
