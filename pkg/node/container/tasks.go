package container

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"
)

// pids lists the processes in a container's cgroups.
func pids(m cgroups.Manager) ([]int, error) {
	all, err := m.GetAllPids()
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENODEV) {
		return nil, nil
	}
	return all, err
}

// statusField returns the value of one line of /proc/PID/status.
func statusField(pid int, name string) (string, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(b)) {
		if v, ok := strings.CutPrefix(line, name+":"); ok {
			return strings.TrimSpace(v), nil
		}
	}
	return "", fmt.Errorf("process %d has no %s", pid, name)
}

// namespacePid is the process's id in its innermost pid namespace; nested is how many namespaces deep that is.
func namespacePid(pid int) (id, nested int, err error) {
	v, err := statusField(pid, "NSpid")
	if err != nil {
		return 0, 0, err
	}
	f := strings.Fields(v)
	if len(f) == 0 {
		return 0, 0, fmt.Errorf("process %d has no id", pid)
	}
	id, err = strconv.Atoi(f[len(f)-1])
	return id, len(f), err
}

// findInit returns the process that is pid 1 of the container, 0 if there is none.
func findInit(all []int) int {
	for _, p := range all {
		// CRIU itself may still be among them: it is in no pid namespace of its own.
		if id, nested, err := namespacePid(p); err == nil && id == 1 && nested > 1 {
			return p
		}
	}
	return 0
}

// processAlive tells whether a process is there and not about to end: one with much memory takes a while for that.
func processAlive(pid int) bool {
	for _, pending := range []string{"SigPnd", "ShdPnd"} {
		v, _ := statusField(pid, pending)
		if signals, err := strconv.ParseUint(v, 16, 64); err != nil || signals&(1<<(unix.SIGKILL-1)) != 0 {
			return false
		}
	}
	_, err := statusField(pid, "VmSize") // the first thing that it gives up
	return err == nil
}
