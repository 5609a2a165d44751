package carry

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/caution"
	"github.com/vzcluster/vzcluster/pkg/internal/census"
)

// each calls a step of every unit that has it.
func each[Step any](g *Guest, units []Unit, call func(Step) error) error {
	for _, u := range units {
		if step, ok := u.(Step); ok && g.Err() == nil {
			if err := call(step); err != nil && g.Err() == nil {
				return fmt.Errorf("%s: %w", u.Name(), err)
			}
		}
	}
	return g.Err() // a unit may have taken it for a finding, or for the end of a list
}

// Count adds what the container has to counts, up to the first limit.
func Count(ctx context.Context, g *Guest, units []Unit, counts *census.Counts) error {
	defer g.Until(ctx)()
	defer g.running(settled)()
	return each(g, units, func(u Counter) error { return u.Count(g, counts) })
}

// TooMany is the blocker of a count beyond its limit.
func TooMany(many census.TooMany) cluster.Blockers {
	return cluster.Blockers{{Code: "too-many", Reason: many.Error(), Remedy: "have it use fewer, or " + RestartRemedy}}
}

func detect(g *Guest, units []Unit) (all cluster.Blockers, err error) {
	err = each(g, units, func(u Detector) error {
		found, err := u.Detect(g)
		all = append(all, found...)
		return err
	})
	return all, err
}

// busy takes a new snapshot and lists its transient conditions.
func busy(g *Guest, units []Unit) (all cluster.Blockers, err error) {
	g.Refresh()
	err = each(g, units, func(u Waiter) error {
		found, err := u.Busy(g)
		for _, b := range found {
			b.Transient = true
			all = append(all, b)
		}
		return err
	})
	return all, err
}

// maxSuccessors bounds the looks that [Check] takes at blockers which have appeared in the place of others.
const maxSuccessors = 3

// Check lists the blockers of a running container. A transient condition counts only if it lasts for all of patience. Any
// other is confirmed by a second look, because a process that is starting or exiting can resemble one. A warning goes to [caution.Listen].
func Check(ctx context.Context, g *Guest, units []Unit, patience time.Duration) (cluster.Blockers, error) {
	defer g.Until(ctx)()
	defer g.running(settled)()
	look := func() (cluster.Blockers, error) {
		transient, err := busy(g, units)
		if err != nil {
			return nil, err
		}
		lasting, err := detect(g, units)
		if g.cleared = nil; len(lasting) == 0 {
			g.cleared = outline(g)
		}
		if i := slices.IndexFunc(lasting, func(b cluster.Blocker) bool { return b.Code == cluster.BlockerNesting }); i >= 0 {
			return lasting[i : i+1], nil // each nested container would add a dozen, all with the same remedy
		}
		return append(lasting, transient...), err
	}
	found, err := look()
	deadline, successors := time.Now().Add(patience), 0
	for delay := 10 * time.Millisecond; err == nil && len(found) > 0; delay = min(2*delay, 100*time.Millisecond) {
		if err := wait.Sleep(ctx, delay); err != nil {
			return nil, err
		}
		var again cluster.Blockers
		again, err = look()
		if found = intersect(found, again); len(found) == 0 && successors < maxSuccessors {
			// It may have passed to another process.
			found, successors = slices.DeleteFunc(again, func(b cluster.Blocker) bool { return b.Transient }), successors+1
			continue
		}
		if time.Now().After(deadline) || !mayPass(found, again) {
			break
		}
	}
	if err == nil {
		err = each(g, units, func(u Warner) error { return caution.Give(ctx, func() (string, error) { return u.Warn(g) }) })
	}
	return found, err
}

// mayPass tells whether the process of one of found has a transient condition in the latest look. That condition may have begun too late
// for an earlier look, which saw only its effects, such as the half-built mounts of a service.
func mayPass(found, latest cluster.Blockers) bool {
	transient := map[int]bool{}
	for _, b := range latest {
		transient[b.PID] = transient[b.PID] || b.Transient
	}
	return slices.ContainsFunc(found, func(b cluster.Blocker) bool { return transient[b.PID] })
}

// Stable is for a condition of the container as a whole, whose blocker names one process, file or count of several. [Check] would take a
// change of that for the condition's end, so Stable returns the first blocker that it was given with the same code.
func (g *Guest) Stable(b cluster.Blocker) cluster.Blocker {
	type key string
	first, _ := Keep(g, key(b.Code), func() (cluster.Blocker, error) { return b, nil })
	return first
}

// intersect returns the blockers that are in both lists, each once. A process may have changed its name in between.
func intersect(earlier, later cluster.Blockers) (both cluster.Blockers) {
	nameless := func(b cluster.Blocker) cluster.Blocker { b.Command = ""; return b }
	in := map[cluster.Blocker]bool{}
	for _, b := range earlier {
		in[nameless(b)] = true
	}
	for _, b := range later {
		if in[nameless(b)] {
			both = append(both, b)
			delete(in, nameless(b))
		}
	}
	return both
}

// Refuse turns the result of a [Detector] into an error: for a [Saver], which must not drop what has appeared since the check.
func Refuse(found []cluster.Blocker, err error) error {
	if err == nil && len(found) > 0 {
		return cluster.Blockers(found)
	}
	return err
}
