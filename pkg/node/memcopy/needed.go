package memcopy

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// frozen is what the last round needs to know of a process, beside what its tracker sees.
type frozen struct {
	id               uint64
	needed           []uint64
	idErr, neededErr error
}

func frozenOf(pid int) (f frozen) {
	f.id, f.idErr = idInContainer(pid)
	f.needed, f.neededErr = needed(pid)
	return f
}

// readFrozen reads the processes on another processor. The function that it returns waits for them.
func readFrozen(pids []int) func() map[int]frozen {
	read := sync.OnceValue(func() map[int]frozen {
		all := make(map[int]frozen, len(pids))
		for _, pid := range pids {
			all[pid] = frozenOf(pid)
		}
		return all
	})
	go read()
	return read
}

// errLocked: CRIU restores locked memory before the process runs, and has to see it for that.
var errLocked = errors.New("the process has locked memory")

// locked tells whether a process has locked memory.
func locked(pid int) bool {
	status, _ := proc.Read(pid, "status") // empty if it has ended
	return proc.Bytes(status, "VmLck") > 0
}

// needed are the pages of a frozen process that CRIU restores in any case before it runs: those that its threads' stacks end in.
func needed(pid int) (pages []uint64, err error) {
	if locked(pid) {
		return nil, errLocked
	}
	dir := fmt.Sprintf("/proc/%d/task", pid)
	threads, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, t := range threads {
		call, err := stoppedIn(dir + "/" + t.Name() + "/syscall")
		if err != nil {
			return nil, err
		}
		f := strings.Fields(call) // ... stack pointer, program counter
		if len(f) < 3 {
			return nil, fmt.Errorf("thread %s is not frozen", t.Name())
		}
		sp, err := strconv.ParseUint(f[len(f)-2], 0, 64)
		if err != nil {
			return nil, fmt.Errorf("stack of thread %s: %w", t.Name(), err)
		}
		pages = append(pages, sp/memory.PageSize)
	}
	return pages, nil
}

// seizeLimit is how long a thread may be on its way from the freezer to CRIU's hold.
const seizeLimit = time.Second

// stoppedIn reads a thread's file "syscall", which tells nothing while it is on that way.
func stoppedIn(file string) (string, error) {
	for end := time.Now().Add(seizeLimit); ; time.Sleep(100 * time.Microsecond) {
		b, err := proc.ReadFile(file)
		if err != nil || !strings.HasPrefix(b, "running") || time.Now().After(end) {
			return b, err
		}
	}
}
