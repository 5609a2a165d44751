package cluster

import "fmt"

// Uncarried remembers that a migration has failed after the freeze, on state of the container that no check had found.
type Uncarried struct {
	Migration string `json:"migration"`
	Reason    string `json:"reason"`
	Audit     bool   `json:"audit,omitempty"` // the migration was audited
	// RunGen and Pid, that of init on the host or 0, name the run of the container that it is about.
	RunGen uint64 `json:"run_gen"`
	Pid    int    `json:"pid,omitempty"`
}

// Remembered returns the blocker for [Container.Uncarried], unless the container has been stopped or started since.
func (c Container) Remembered() Blockers {
	u := c.Uncarried
	if u.Migration == "" || u.RunGen != c.RunGen || c.State != ContainerRunning {
		return nil
	}
	return Blockers{{Code: BlockerUncarried, Reason: fmt.Sprintf("migration %s failed after the freeze (%s)", u.Migration, u.Reason),
		Remedy: fmt.Sprintf("restart it, or try 'migrate %s' yourself; please report this, since the check should have found the cause", c.CTID)}}
}
