package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// The names of the parameters of a health check.
const (
	FieldHealthCheck = "health_check"
	FieldHealthWait  = "health_wait"
)

// HealthCheckNone is the value of [Spec.HealthCheck] that turns the default check off.
const HealthCheckNone = "none"

// Codes of what a health check has found.
const (
	CodeUnhealthyAfterMove  = "unhealthy-after-move"
	CodeUnhealthyBeforeMove = "unhealthy-before-move"
	CodeHealthUnknown       = "health-unknown"
)

// TopicUnhealthy is the topic of a guest that a migration has left unhealthy.
const TopicUnhealthy Topic = "unhealthy-after-move"

const (
	maxHealthCheck = 1024
	maxHealthWait  = 10 * time.Minute
)

func checkHealthCheck(p Param, s *Spec) error {
	switch command := strings.TrimSpace(s.HealthCheck); {
	case len(s.HealthCheck) > maxHealthCheck || !utf8.ValidString(command) || strings.ContainsRune(command, 0):
		return &InvalidError{p.Flag, s.HealthCheck, fmt.Sprintf("longer than %d bytes, or not text", maxHealthCheck), "put it into a script in the guest"}
	case s.HealthCheck != HealthCheckNone && slices.Contains([]string{"", "auto", "default", "no", "none", "off"}, strings.ToLower(command)):
		return &InvalidError{p.Flag, s.HealthCheck, "not a command", "give one such as 'pg_isready -q', or none for no check"}
	}
	return nil
}

func checkHealthWait(p Param, s *Spec) error {
	if s.HealthWait < time.Second || s.HealthWait > maxHealthWait {
		return &InvalidError{p.Flag, s.HealthWait.String(), "out of range: 1s to 10m", "for example --" + p.Flag + " 1m"}
	}
	return nil
}

// HealthState is where the health check of a migration stands.
type HealthState string

// The states of a health check. The first two are open.
const (
	HealthRequested    HealthState = "requested" // the source is to check the guest
	HealthPending      HealthState = "pending"   // the target is to, once the guest runs there
	HealthPassed       HealthState = "healthy"
	HealthFailed       HealthState = "unhealthy"        // and it was healthy before
	HealthFailedBefore HealthState = "unhealthy-before" // and after
	HealthUnknown      HealthState = "unknown"
)

// MoveHealth compares a guest before and after a migration. The zero value says that it is not checked. Since [Format6].
type MoveHealth struct {
	State  HealthState `json:"state,omitempty"`
	Detail string      `json:"detail,omitempty"` // one line, which may have text of the guest's
	// FailedBefore and FailedUnits, separated by blanks, are what the source has found. Only with [HealthPending].
	FailedBefore bool   `json:"failed_before,omitempty"`
	FailedUnits  string `json:"failed_units,omitempty"`
}

// Open tells whether a result is yet to come.
func (h MoveHealth) Open() bool { return h.State == HealthRequested || h.State == HealthPending }

// Checking tells whether the container has arrived, and m stays open for the result of its health check.
func (m Migration) Checking() bool { return m.Phase == PhaseDone && !m.Closed && m.Health.Open() }

// HealthWait is how long the check of a container with this spec may keep failing after m.
func (m Migration) HealthWait(s Spec) time.Duration {
	switch {
	case s.HealthWait > 0:
		return s.HealthWait
	case !Live(m.Mode) || m.Stats.Lost != "":
		return 2 * time.Minute
	}
	return 30 * time.Second
}

// HealthNote says what the health check has found, unless there is no result or the guest is healthy. The text follows the container's name.
func (m Migration) HealthNote() (string, Diagnostic) {
	h, it := m.Health, ContainerRef(m.CTID)
	switch {
	case m.Phase != PhaseDone:
	case h.State == HealthFailed:
		return fmt.Sprintf("was healthy on %s, and is not on %s: %s", m.Source, m.Target, h.Detail), Diagnose(CodeUnhealthyAfterMove, it)
	case h.State == HealthFailedBefore:
		return "failed its health check both before and after the move: " + h.Detail, Diagnose(CodeUnhealthyBeforeMove, it)
	case h.State == HealthUnknown:
		return "has unknown health after the move: " + h.Detail, Diagnose(CodeHealthUnknown, it)
	case h.Open() && m.Closed:
		return "has unknown health after the move: the check did not end", Diagnose(CodeHealthUnknown, it)
	}
	return "", Diagnostic{}
}

// Unhealthy remembers the migration after which a healthy guest failed its check. Since [Format6].
type Unhealthy struct {
	Migration string    `json:"migration"`
	Job       string    `json:"job,omitempty"` // that ordered it
	From      string    `json:"from"`
	To        string    `json:"to"`
	Detail    string    `json:"detail"`
	At        time.Time `json:"at"`
	RunGen    uint64    `json:"run_gen"` // a later start or stop ends it
}
