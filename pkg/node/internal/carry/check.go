package carry

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// each calls a step of every unit that has it.
func each[Step any](units []Unit, call func(Step) error) error {
	for _, u := range units {
		if step, ok := u.(Step); ok {
			if err := call(step); err != nil {
				return fmt.Errorf("%s: %w", u.Name(), err)
			}
		}
	}
	return nil
}

func detect(g *Guest, units []Unit) (all cluster.Blockers, err error) {
	err = each(units, func(u Detector) error {
		found, err := u.Detect(g)
		all = append(all, found...)
		return err
	})
	return all, err
}

// busy takes a new snapshot and lists its transient conditions.
func busy(g *Guest, units []Unit) (all cluster.Blockers, err error) {
	g.Refresh()
	err = each(units, func(u Waiter) error {
		found, err := u.Busy(g)
		for _, b := range found {
			b.Transient = true
			all = append(all, b)
		}
		return err
	})
	return all, err
}

// Check lists the blockers of a running container. A transient condition counts only if it lasts for all of patience. Any
// other is confirmed by a second look, because a process that is starting or exiting can resemble one.
func Check(ctx context.Context, g *Guest, units []Unit, patience time.Duration) (cluster.Blockers, error) {
	look := func() (cluster.Blockers, error) {
		transient, err := busy(g, units)
		if err != nil {
			return nil, err
		}
		lasting, err := detect(g, units)
		return append(lasting, transient...), err
	}
	found, err := look()
	deadline := time.Now().Add(patience)
	for delay := 10 * time.Millisecond; err == nil && len(found) > 0; delay = min(2*delay, 100*time.Millisecond) {
		if err := sleep(ctx, delay); err != nil {
			return nil, err
		}
		var again cluster.Blockers
		again, err = look()
		found = intersect(found, again)
		if time.Now().After(deadline) || !slices.ContainsFunc(found, func(b cluster.Blocker) bool { return b.Transient }) {
			break
		}
	}
	return found, err
}

// CodeMemory is the code of a container that would exceed its memory limit after a restore.
const CodeMemory = "memory"

// identity is what stays the same for as long as a blocker's condition lasts. Two conditions are of the container as a whole: the
// process that shares most memory changes as they all write, and so does the number of sessions.
func identity(b cluster.Blocker) cluster.Blocker {
	if b.Code == CodeMemory || b.Code == cluster.BlockerSession {
		return cluster.Blocker{Code: b.Code}
	}
	return b
}

// intersect returns the blockers of the later look that the earlier one has too, each once.
func intersect(earlier, later cluster.Blockers) (both cluster.Blockers) {
	in := map[cluster.Blocker]bool{}
	for _, b := range earlier {
		in[identity(b)] = true
	}
	for _, b := range later {
		if in[identity(b)] {
			both = append(both, b)
			delete(in, identity(b))
		}
	}
	return both
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// Refuse turns the result of a [Detector] into an error: for a [Saver], which must not drop what has appeared since the check.
func Refuse(found []cluster.Blocker, err error) error {
	if err == nil && len(found) > 0 {
		return cluster.Blockers(found)
	}
	return err
}
