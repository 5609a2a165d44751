package scheduler

import (
	"cmp"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Departure says how a container can leave its node.
type Departure string

// The departures.
const (
	Stays      Departure = ""
	Live       Departure = "live"         // its processes go along, running or saved
	Cold       Departure = "cold"         // only its files move
	LiveOrCold Departure = "live-or-cold" // it is stopped only if no plan moves it live
)

// DepartureOf says how an evacuation with a fallback policy moves a container, as far as its record tells. why is what rules out a live
// move of a container that is to run, or any move. Locks and transitions do not count: an evacuation waits for them.
func DepartureOf(c cluster.Container, policy cluster.Fallback) (how Departure, why string) {
	switch {
	case c.State == cluster.ContainerDestroying:
		return Stays, "it is being destroyed"
	case c.State == cluster.ContainerFailed:
		return Stays, "it could not be created; destroy it"
	case len(c.Pins()) > 0:
		return Stays, c.Pins().Error()
	case c.Suspended.NeedsInodes && !c.Spec.AllShared() && !c.Spec.AllowInodeChange:
		return Stays, "it was suspended with an SQLite database or other files open whose identity a move would change; resume it first"
	case c.Want == cluster.WantStopped && c.IsSuspended():
		return Live, ""
	case c.Want == cluster.WantStopped:
		return Cold, ""
	case c.StartFailed():
		return Cold, "its start has failed; its target tries again"
	case c.Spec.FullSandbox:
		return Blocked(policy), "it has --sandbox full"
	case len(c.Remembered()) > 0:
		return Blocked(policy), c.Remembered().Error()
	case Blocked(policy) == Cold:
		return LiveOrCold, ""
	}
	return Live, ""
}

// Blocked is the departure of a running container that cannot move live.
func Blocked(policy cluster.Fallback) Departure {
	if policy == cluster.FallbackRestart || policy == cluster.FallbackStop {
		return Cold
	}
	return Stays
}

// Claimed returns c as one that only an evacuation moves.
func (c Container) Claimed(why string) Container {
	c.Leaves, c.Fixed, c.Yields = c.departure(), cmp.Or(c.Fixed, why), false
	return c
}

func (c *Container) departure() Departure {
	if c.Leaves == "" && c.Fixed == "" {
		return Live
	}
	return c.Leaves
}
