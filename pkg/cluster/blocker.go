package cluster

import (
	"fmt"
	"slices"
	"strings"
)

// Codes of blockers. docs/codes.md lists all.
const (
	BlockerSession   = "session"    // an open exec or enter session
	BlockerFiles     = "files"      // a file that no node takes
	BlockerOverQuota = "over-quota" // more data than a target accepts
	BlockerPinned    = "pinned"     // a directory or device that only its node has
	BlockerNesting   = "nesting"    // containers run in it
	BlockerInode     = "inode"      // a program depends on the identity of its files
	BlockerUncarried = "uncarried"  // a migration has failed on its state after the freeze
)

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

// InAnyMode returns those that rule out a restart or cold migration too.
func (bs Blockers) InAnyMode() Blockers {
	return slices.DeleteFunc(slices.Clone(bs), func(b Blocker) bool {
		return b.Code != BlockerFiles && b.Code != BlockerOverQuota && b.Code != BlockerPinned
	})
}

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
