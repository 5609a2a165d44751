package telemetry

import (
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
)

// What metrics and traces say alike of a closed migration.

// The roles of its two nodes.
const (
	roleSource = "source"
	roleTarget = "target"
)

// wayNone is the way of a migration that ended before its memory was on one.
const wayNone = "none"

// ways are all that way returns but "other".
var ways = []string{cluster.ModePreCopy, cluster.ModeStopCopy, cluster.ModePostCopy, cluster.ModeRestart, cluster.ModeCold, wayNone}

// outcomeLost is that of a migration after which the container had to be started anew.
const outcomeLost = "lost"

// outcome is that, or done or failed, or how a rehearsal has ended.
func outcome(m cluster.Migration) string {
	if m.Lost() {
		return outcomeLost
	}
	return m.Outcome()
}

func way(m cluster.Migration) string {
	switch {
	case m.Stats.Way == "":
		return wayNone
	case slices.Contains(ways, m.Stats.Way):
		return m.Stats.Way
	}
	return "other" // of a newer agent
}

// duration is how long it took, until both sides had cleaned up.
func duration(m cluster.Migration) time.Duration { return max(0, m.Changed.Sub(m.Created)) }

// frozen is how long the container stood still; 0: it did not, or was stopped and started anew, or nobody knows. The figures have it only of a container that has moved. One
// whose migration was aborted was frozen until the source thawed it.
func frozen(m cluster.Migration) time.Duration {
	if !cluster.Live(m.Mode) {
		return 0
	}
	if m.Stats.Frozen > 0 || m.Phase != cluster.PhaseFailed {
		return m.Stats.Frozen
	}
	var from, to time.Time
	for _, s := range m.From.Stages {
		switch s.Stage {
		case migrate.StageFreeze:
			from = s.Start
		case migrate.StageThaw:
			to = s.Start.Add(s.Duration)
		}
	}
	if from.IsZero() || to.IsZero() {
		return 0
	}
	return max(0, to.Sub(from))
}
