package container

import (
	"errors"

	"github.com/opencontainers/cgroups"

	"github.com/vzcluster/vzcluster/pkg/node/internal/blocked"
)

// threads lists the threads in a container's cgroups.
func threads(m cgroups.Manager) []int {
	all, _ := pids(m) // the callers' next step reports that
	return blocked.Threads(all)
}

// thawTasks thaws a container and restarts the system calls that the freeze has interrupted.
func (s *sourceMove) thawTasks(fr freezer, m cgroups.Manager) error {
	calls := s.calls
	s.calls = nil
	if frozen, _ := fr.frozen(); !frozen {
		return fr.thaw()
	}
	tids := threads(m)
	if calls == nil { // a former agent froze it
		calls = blocked.Sleepers(nil).Interrupted(tids, !fr.v2)
	}
	return errors.Join(fr.recall(tids), calls.Thaw(fr.thaw))
}
