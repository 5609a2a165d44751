package cluster

import (
	"slices"
	"strings"
	"time"
)

// MaxRollingNodes is how many nodes one [Rolling] may name.
const MaxRollingNodes = 1000

// Rolling is the record of maintenance on one batch of nodes after another. The leader evacuates, checks and restores them; a client,
// the runner, does the work on each host. Since [Format4].
type Rolling struct {
	ID             string             `json:"id"`
	Nodes          []RollingNode      `json:"nodes"`
	Options        MaintenanceOptions `json:"options"` // of each evacuation
	MaxUnavailable int                `json:"max_unavailable"`
	Window         Window             `json:"window,omitzero"`
	WaitReboot     bool               `json:"wait_reboot,omitempty"`
	MinHealthy     time.Duration      `json:"min_healthy"`
	HealthTimeout  time.Duration      `json:"health_timeout"`
	Runner         string             `json:"runner"` // operation key of the start or the last resume
	// Rebalance: it ends by evening out the cluster. Plans are those that it has made for that. Since [Format5].
	Rebalance bool     `json:"rebalance,omitempty"`
	Plans     []string `json:"plans,omitempty"`

	State   JobState  `json:"state"`            // a failed one can be resumed
	Reason  string    `json:"reason,omitempty"` // why it waits or has stopped
	Created time.Time `json:"created"`
	Changed time.Time `json:"changed"`

	Diagnostic Diagnostic `json:"diagnostic,omitzero"` // of Reason
}

// Clone returns a deep copy.
func (r Rolling) Clone() Rolling {
	r.Nodes, r.Options = slices.Clone(r.Nodes), r.Options.clone()
	r.Plans = slices.Clone(r.Plans)
	return r
}

// At returns the names of the nodes at one of the stages.
func (r Rolling) At(stages ...RollingStage) (names []string) {
	for _, n := range r.Nodes {
		if slices.Contains(stages, n.Stage) {
			names = append(names, n.Name)
		}
	}
	return names
}

// RollingStage is where one node stands in a [Rolling].
type RollingStage string

// The stages, in order.
const (
	RollingPending    RollingStage = "pending"
	RollingEvacuating RollingStage = "evacuating"
	RollingReady      RollingStage = "ready" // drained; the runner may begin
	RollingExecuting  RollingStage = "executing"
	RollingChecking   RollingStage = "checking"
	RollingRestoring  RollingStage = "restoring"
	RollingDone       RollingStage = "done"
)

// RollingNode is one node's part of a [Rolling].
type RollingNode struct {
	Name         string       `json:"name"`
	Stage        RollingStage `json:"stage"`
	Evacuation   string       `json:"evacuation,omitempty"`
	BootID       string       `json:"boot_id,omitempty"`  // before the command first ran
	WasLive      bool         `json:"was_live,omitempty"` // it could migrate live before
	Executed     time.Time    `json:"executed,omitzero"`
	HealthySince time.Time    `json:"healthy_since,omitzero"`
}

// Window is a daily span of time, which may cross midnight. The zero value is always open.
type Window struct {
	From   time.Duration `json:"from"` // since midnight
	To     time.Duration `json:"to"`
	Offset time.Duration `json:"offset"` // east of UTC
}

// ParseWindow reads HH:MM-HH:MM in the time zone that is offset east of UTC.
func ParseWindow(text string, offset time.Duration) (Window, error) {
	first, second, _ := strings.Cut(text, "-")
	from, errFrom := time.Parse("15:04", first)
	to, errTo := time.Parse("15:04", strings.Replace(second, "24:00", "00:00", 1))
	switch {
	case errFrom != nil || errTo != nil:
		return Window{}, &InvalidError{"window", text, "not two times of day", "for example 01:00-05:00"}
	case from.Equal(to):
		return Window{}, &InvalidError{"window", text, "it starts when it ends", "leave it out to allow any time"}
	case offset.Abs() > 14*time.Hour:
		return Window{}, &InvalidError{"UTC offset", offset.String(), "no time zone has it", "use -14h to 14h"}
	}
	return Window{sinceMidnight(from), sinceMidnight(to), offset}, nil
}

func sinceMidnight(t time.Time) time.Duration {
	return time.Duration(t.Hour())*time.Hour + time.Duration(t.Minute())*time.Minute
}

// Contains reports whether the window is open at t.
func (w Window) Contains(t time.Time) bool {
	at := sinceMidnight(t.UTC().Add(w.Offset))
	if w.From < w.To {
		return w.From <= at && at < w.To
	}
	return w.From <= at || at < w.To
}

func (w Window) String() string {
	midnight := time.Date(2000, 1, 1, 0, 0, 0, 0, time.FixedZone("", int(w.Offset.Seconds())))
	return midnight.Add(w.From).Format("15:04") + "-" + midnight.Add(w.To).Format("15:04 UTC-07:00")
}
