package cluster

import (
	"fmt"
	"slices"
	"strings"
)

// cleanupSteps are what agents retry after the commit or abort until it succeeds. A side's error begins with the step's name.
var cleanupSteps = []string{"thaw", "discard", "release", "forward held frames", "complete its memory", "destroy"}

// CleanupError describes the failing steps that keep a committed or aborted migration open; empty if there are none.
func (m Migration) CleanupError() string {
	if m.Closed || !m.Phase.Decided() {
		return ""
	}
	var failing []string
	add := func(node, text string, finished bool) {
		if step, _, _ := strings.Cut(text, ": "); !finished && slices.Contains(cleanupSteps, step) {
			failing = append(failing, fmt.Sprintf("node %s: %s", node, text))
		}
	}
	add(m.Source, m.From.Error, m.From.Step == SourceThawed || m.From.Step == SourceDestroyed)
	add(m.Target, m.To.Error, m.To.Step == TargetRunning || m.To.Step == TargetDiscarded)
	return strings.Join(failing, "; ")
}
