package carry

import (
	"fmt"
	"reflect"
	"slices"
)

// Twins are restored from an early dump, and brought up to date with the last one. A unit either has the same state in both, or is *late*:
// twins get nothing of it until the end, and then all its stages run with the last state.

// Tracee is a stopped thread that makes system calls.
type Tracee interface {
	Call(number uintptr, args ...uintptr) (uintptr, error)
	Detach() error
}

// RememberTwins reads the processes for all later snapshots. Call [Guest.Changed] for each that gets other descriptors.
func (g *Guest) RememberTwins() error {
	g.twins = nil
	g.Refresh()
	all, err := g.Processes()
	g.twins = make(map[int]*Process, len(all))
	for _, read := range all {
		p := *read
		p.pidfd, p.twin, p.Files = -1, true, slices.Clone(p.Files)
		for i := range p.Files {
			p.Files[i].Process, p.Files[i].idle = &p, p.Files[i].Link == "/dev/null"
		}
		g.twins[p.Host] = &p
	}
	g.Refresh()
	return err
}

// Changed has the next snapshot read a twin anew.
func (g *Guest) Changed(host int) { delete(g.twins, host) }

func (g *Guest) unchangedTwins(pids []int) (all []*Process, others []int) {
	for _, pid := range pids {
		if p := g.twins[pid]; p != nil {
			all = append(all, p)
		} else {
			others = append(others, pid)
		}
	}
	return all, others
}

// twinUnits is what a [Target] keeps for twins.
type twinUnits struct {
	late  func(Unit) bool
	early []Unit  // as they came, in the order of Target.units
	last  *Target // nil: no dump has fitted
}

// ForTwins comes before Load. Until [Target.CatchUp], Restore leaves out the late units.
func (t *Target) ForTwins(images string, late func(Unit) bool) error {
	early := &Target{guest: t.guest, known: blank(t.known)}
	err := early.Load(images)
	t.twins = &twinUnits{late: late, early: early.units}
	return err
}

// blank returns units of the same types that can only be decoded into.
func blank(units []Unit) []Unit {
	units = slices.Clone(units)
	for i, u := range units {
		if _, ok := u.(Restorer); ok {
			units[i] = reflect.New(reflect.TypeOf(u).Elem()).Interface().(Unit)
		}
	}
	return units
}

// Guest is the restored container. It is not to be used beside the other methods.
func (t *Target) Guest() *Guest { return t.guest }

// Compare tells why the twins cannot get the state of the last dump. fresh are units as [Prepare] got them.
func (t *Target) Compare(images string, fresh []Unit) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := &Target{guest: t.guest, known: blank(fresh)}
	for i, u := range fresh {
		if t.twins.late(u) {
			last.known[i] = u
		}
	}
	if err := last.Load(images); err != nil {
		return err
	}
	if !slices.Equal(Names(last.units), Names(t.units)) {
		return fmt.Errorf("%s names other units", Image)
	}
	for i, u := range last.units {
		if _, restores := u.(Restorer); restores && !t.twins.late(u) && !reflect.DeepEqual(u, t.twins.early[i]) {
			return fmt.Errorf("the state of the kind %q has changed", u.Name())
		}
	}
	t.twins.last = last
	return nil
}

// CatchUp runs a stage up to [Restored] of the late units, after Compare. After that stage Restore runs all units.
func (t *Target) CatchUp(stage Stage) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	last, late := t.twins.last, t.twins.late
	if stage == Restored {
		t.guest.Refresh()
		for i, u := range last.units {
			if late(u) {
				t.units[i] = u
			}
		}
		t.inventory, t.twins = last.inventory, nil
	}
	return each(t.guest, slices.DeleteFunc(slices.Clone(last.units), func(u Unit) bool { return !late(u) }), func(u Restorer) error { return u.Restore(t.guest, stage) })
}

// running returns the units that Restore runs.
func (t *Target) running() []Unit {
	if t.twins == nil {
		return t.units
	}
	return slices.DeleteFunc(slices.Clone(t.units), t.twins.late)
}
