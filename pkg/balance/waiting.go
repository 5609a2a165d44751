package balance

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// maxWaiting is how many containers a [Decision] names.
const maxWaiting = 20

// waiting finds the containers that plan would move if nothing held them: first without what the history forbids, which passes, then
// without any hold. The verdict is cause if there are none.
func (v View) waiting(cause string, plan func(scheduler.Snapshot) *scheduler.Plan) (d Decision, waits bool) {
	var found []cluster.RebalanceWait
	if len(v.History.Fixed)+len(v.History.Avoid) > 0 {
		found = v.held(plan(v.Snapshot), nil)
	}
	if len(found) == 0 {
		free, fixed := v.Snapshot, map[string]string{}
		free.Containers = slices.Clone(free.Containers)
		for i := range free.Containers {
			if c := &free.Containers[i]; c.Fixed != "" && !strings.Contains(c.ID, "@") { // not a reservation
				fixed[c.ID], c.Fixed = c.Fixed, ""
			}
		}
		if len(fixed) > 0 {
			found = v.held(plan(free), fixed)
		}
	}
	if len(found) == 0 {
		return Decision{Verdict: cause}, false
	}
	slices.SortStableFunc(found, func(a, b cluster.RebalanceWait) int { return end(a).Compare(end(b)) })
	return Decision{Verdict: fmt.Sprintf("%s; waiting for %d container(s) that may not move now", cause, len(found)),
		Until: found[0].Until, Waiting: found[:min(len(found), maxWaiting)]}, true
}

// held lists the moves of p that are not allowed now. fixed has the holds that were lifted for p.
func (v View) held(p *scheduler.Plan, fixed map[string]string) (out []cluster.RebalanceWait) {
	if p == nil {
		return nil
	}
	h := v.History
	for _, m := range p.Moves {
		w := cluster.RebalanceWait{CTID: m.Container, Name: m.Name}
		switch {
		case fixed[w.CTID] != "":
			w.Why = fixed[w.CTID]
		case h.Fixed[w.CTID] != "":
			w.Why, w.Until = h.Fixed[w.CTID], h.until[w.CTID]
		case slices.Contains(h.Avoid[w.CTID], m.To):
			w.Why, w.Until = "recently left "+m.To, h.returns[w.CTID]
		default:
			continue
		}
		out = append(out, w)
	}
	return out
}

// end sorts a wait without a time after all others.
func end(w cluster.RebalanceWait) time.Time {
	if w.Until.IsZero() {
		return time.Unix(1<<40, 0)
	}
	return w.Until
}
