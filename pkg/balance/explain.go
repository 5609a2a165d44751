package balance

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// quickSearch bounds the moves of a trial, which is greedy and has no deadline.
const quickSearch = 1000

// WhyNoMoves explains why [scheduler.Balance] found nothing to move in s with this profile and these options.
func WhyNoMoves(s scheduler.Snapshot, prof scheduler.Profile, o scheduler.Options) string {
	if o.Stop != nil && o.Stop() && len(s.Containers) > quickSearch {
		return "the search ran out of time"
	}
	o.Effort, o.MaxMoves, o.Stop = -1, cmp.Or(o.MaxMoves, quickSearch), nil
	for _, gain := range []float64{0.01, 0.001, 0.0001, 0.00001} {
		if gain >= prof.MinGain {
			continue
		}
		lower := prof
		lower.MinGain = gain
		if p := scheduler.Balance(scheduler.NewModelFor(s, lower), o); len(p.Moves) > 0 {
			return fmt.Sprintf("each single move gains less than --min-gain %g; with --min-gain %g, %d moves would lower the spread from %.4f to %.4f",
				prof.MinGain, gain, len(p.Moves), p.Before.Spread, p.After.Spread)
		}
	}
	counts := map[string]int{}
	for _, n := range s.Nodes {
		if n.Cordoned || n.State != cluster.NodeOnline {
			counts["node is cordoned or not online"]++
		}
	}
	for _, c := range s.Containers {
		switch {
		case c.Fixed != "":
			counts["container "+c.Fixed]++
		case c.Storage != "" || !c.Rules.IsZero():
			counts["container is bound by rules or storage"]++
		}
	}
	parts := []string{"no move to an eligible node improves the balance by more than it costs"}
	for _, what := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%s: %d", what, counts[what]))
	}
	return strings.Join(parts, "; ")
}
