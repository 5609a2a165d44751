package cluster

import "time"

// RestartPolicy says whether a container is started again when its init has ended by itself.
type RestartPolicy string

// The restart policies.
const (
	RestartNo        RestartPolicy = "no"
	RestartOnFailure RestartPolicy = "on-failure" // after a crash: init was killed, or exited with a status other than 0
	RestartAlways    RestartPolicy = "always"     // also after a poweroff inside, and after status 0
)

// Validate returns an [InvalidError] for an unknown policy. The empty one is the default.
func (p RestartPolicy) Validate() error {
	switch p {
	case "", RestartNo, RestartOnFailure, RestartAlways:
		return nil
	}
	return &InvalidError{"restart", string(p), "not a restart policy", "use no, on-failure or always"}
}

// RestartPolicy returns the policy in force.
func (s Spec) RestartPolicy() RestartPolicy {
	switch {
	case s.Restart != "":
		return s.Restart
	case s.HA:
		return RestartOnFailure
	}
	return RestartNo
}

// MaxRestarts is how often in a row a container is restarted.
const MaxRestarts = 5

// Crash is an end of init that nobody has asked for, inside or outside.
type Crash struct {
	At   time.Time `json:"at"` // when the masters learnt of it
	Node string    `json:"node"`
	How  string    `json:"how"`
}

// Restarts is what is remembered of a container's crashes and automatic restarts. Store format 6.
//
// A container that waits for its restart, or has had too many, is like one whose start has failed: see [Container.StartFailed].
type Restarts struct {
	Crashes   uint64 `json:"crashes,omitempty"` // in its life
	LastCrash Crash  `json:"last_crash,omitzero"`
	Total     uint64 `json:"total,omitempty"` // restarts in its life

	Count int       `json:"count,omitempty"` // restarts in a row
	Last  time.Time `json:"last,omitzero"`   // of the latest
	Order uint64    `json:"order,omitempty"` // its RunGen

	// Ended is the RunGen that has ended by itself. Any later order makes it void, with the two fields below.
	Ended  uint64    `json:"ended,omitempty"`
	Failed bool      `json:"failed,omitempty"` // by a crash, or since the restart has failed
	Next   time.Time `json:"next,omitzero"`    // of the restart; zero: none follows
}

func (c Container) endedByItself() bool {
	return c.State == ContainerStopped && c.Restarts.Ended != 0 && c.Restarts.Ended == c.RunGen
}

// AwaitsRestart tells whether the container is in the pause before an automatic restart.
func (c Container) AwaitsRestart() bool {
	return c.endedByItself() && c.StartFailed() && !c.Restarts.Next.IsZero()
}

// NotRestarted tells whether the container should run, has ended by itself, and gets no further restart. Reason says why.
func (c Container) NotRestarted() bool {
	return c.endedByItself() && c.StartFailed() && c.Restarts.Next.IsZero()
}

// StoppedByCrash tells whether a crash has left the container stopped, and nobody has started or stopped it since.
func (c Container) StoppedByCrash() bool {
	return c.endedByItself() && c.Want == WantStopped && c.Restarts.Failed && c.Restarts.Crashes > 0
}
