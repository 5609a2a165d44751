package fswatch

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"strconv"
)

// lookAtHost adds to u the files that the host's processes and loop devices can write. Processes are looked at only at the beginning and after
// a visit to the tree, and the result tells whether they were.
func (s *users) lookAtHost(u *use, visited bool) bool {
	s.loops.look(u.open)
	if maps.Copy(u.open, s.hostFiles); !visited && !s.hostAgain {
		return false
	}
	found := newUse()
	pids, err := s.hostProcesses()
	if err = errors.Join(err, s.inspectAll(context.Background(), pids, process{users: s, host: true, brief: true}, &found)); err != nil {
		u.lost = cmp.Or(u.lost, "the host's processes: "+err.Error())
	}
	maps.Copy(u.open, found.open)
	s.hostFiles, s.hostAgain = found.open, visited || err != nil // the event of an open comes before its descriptor
	return true
}

// hostProcesses lists the others in this process's PID namespace.
func (s *users) hostProcesses() (pids []int, err error) {
	own, err := os.Readlink("/proc/self/ns/pid")
	if err != nil {
		return nil, err
	}
	all, err := os.ReadDir("/proc")
	for _, e := range all {
		if pid, err := strconv.Atoi(e.Name()); err == nil && pid != os.Getpid() && !s.known[pid] {
			if ns, _ := os.Readlink(procDir(pid) + "/ns/pid"); ns == own {
				pids = append(pids, pid)
			}
		}
	}
	return pids, err
}
