package memcopy

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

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
		b, err := os.ReadFile(dir + "/" + t.Name() + "/syscall")
		if err != nil {
			return nil, err
		}
		f := strings.Fields(string(b)) // ... stack pointer, program counter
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
