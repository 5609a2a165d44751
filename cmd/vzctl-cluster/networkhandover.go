package main

import (
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// gatewayLines describes the handovers of a maintenance job, planned or made.
func gatewayLines(job cluster.Maintenance) (lines []string) {
	for _, mv := range job.Gateways {
		line := fmt.Sprintf("gateway of network %s: ", mv.Network)
		switch mv.State {
		case cluster.MovePending, cluster.MoveRunning:
			line += fmt.Sprintf("moves from %s to %s", mv.From, mv.To)
		case cluster.MoveDone:
			line += fmt.Sprintf("moved from %s to %s", mv.From, mv.To)
		default:
			line += string(mv.State)
		}
		if mv.Counted && (mv.State.Open() || mv.State == cluster.MoveDone) {
			line += fmt.Sprintf("; connections: %d kept, %d broken", mv.Kept, mv.Broken)
		} else if mv.Reason != "" {
			line += ": " + mv.Reason
		}
		lines = append(lines, cli.Line(line))
	}
	return lines
}
