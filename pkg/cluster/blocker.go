package cluster

import (
	"fmt"
	"strings"
)

// BlockerSession is the code of an open exec or enter session. docs/fidelity.md lists all codes.
const BlockerSession = "session"

// Blocker is one reason why a running container cannot be migrated live.
type Blocker struct {
	Code    string `json:"code"`          // stable, for programs
	PID     int    `json:"pid,omitempty"` // inside the container; 0: no single process is the cause
	Command string `json:"command,omitempty"`
	Reason  string `json:"reason"`
	Remedy  string `json:"remedy"`
	// Transient conditions usually end by themselves, so a later attempt may succeed.
	Transient bool `json:"transient,omitempty"`
}

func (b Blocker) String() string {
	if b.PID == 0 {
		return b.Reason + ": " + b.Remedy
	}
	return fmt.Sprintf("process %d (%s) %s: %s", b.PID, b.Command, b.Reason, b.Remedy)
}

// Blockers is the error of a refused live migration.
type Blockers []Blocker

func (bs Blockers) Error() string {
	const shown = 3
	var parts []string
	for _, b := range bs[:min(len(bs), shown)] {
		parts = append(parts, b.String())
	}
	if len(bs) > shown {
		parts = append(parts, fmt.Sprintf("and %d more, which `vzctl-cluster check` lists", len(bs)-shown))
	}
	return strings.Join(parts, "; ")
}
