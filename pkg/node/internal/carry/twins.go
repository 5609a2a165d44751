package carry

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
)

// Twins are restored from an early dump, and brought up to date with the last one. A unit either has the same state in both, or is *late*:
// twins get nothing of it until the end, and then all its stages run with the last state. A [Follower] gives them both.

// Follower is a unit that can take twins from the early state to some later ones.
type Follower interface {
	// Since reduces the unit to what the twins lack, or tells why they cannot get that. early is of its type. made tells whether the
	// update makes a descriptor's file anew.
	Since(early Unit, made func(Ref) bool) error
}

// Countdown is a unit with lifetimes, which run on in the twins.
type Countdown interface {
	// Rewind gives it those of the early state where only time has changed them. It is not restored after that.
	Rewind(early Unit)
}

// Mapper is a unit whose state belongs to mappings. One that an update makes anew lacks it.
type Mapper interface {
	// AnyMapping tells whether one of them matches.
	AnyMapping(match func(pid int, start, end uint64) bool) bool
}

// Tidier is a late unit that undoes what a restore does to the files. The last dump may no longer name those that the twins' restore has changed.
type Tidier interface{ Tidy(*Guest) error }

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

// Twin is a process for [Process.Dup], [Process.Open] and calls. Its files and status are not read.
func Twin(host, pid int) *Process { return &Process{Host: host, PID: pid, pidfd: -1, twin: true} }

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
	late, waits func(Unit) bool
	early       []Unit  // as they came, in the order of Target.units
	last        *Target // see LoadLast
}

// again tells whether a unit runs with the last state.
func (t *twinUnits) again(u Unit) bool {
	_, follows := u.(Follower)
	return follows || t.late(u)
}

// ForTwins comes before Load. Until [Target.CatchUp], Restore leaves out the late units, and the stage [Restored] of those that wait.
func (t *Target) ForTwins(images string, late, waits func(Unit) bool) error {
	early := &Target{guest: t.guest, known: blank(t.known)}
	err := early.Load(images)
	t.twins = &twinUnits{late: late, waits: waits, early: early.units}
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

// Tidy runs each [Tidier] with the early state, once the twins are held.
func (t *Target) Tidy() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return each(t.guest, t.twins.early, func(u Tidier) error { return u.Tidy(t.guest) })
}

// Guest is the restored container. It is not to be used beside the other methods.
func (t *Target) Guest() *Guest { return t.guest }

// LoadLast reads the state of a later dump. fresh are units as [Prepare] got them.
func (t *Target) LoadLast(images string, fresh []Unit) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.twins.last = &Target{guest: t.guest, known: blank(fresh)}
	for i, u := range fresh {
		if t.twins.again(u) {
			t.twins.last.known[i] = u
		}
	}
	return t.twins.last.Load(images)
}

// Compare tells why the twins cannot get that state. See [Follower] for made, and [Mapper] for remapped.
func (t *Target) Compare(made func(Ref) bool, remapped func(pid int, start, end uint64) bool) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.twins.last
	if !slices.Equal(Names(last.units), Names(t.units)) {
		return fmt.Errorf("%s names other units", Image)
	}
	for i, u := range last.units {
		var err error
		if c, counts := u.(Countdown); counts {
			c.Rewind(t.twins.early[i])
		}
		if f, follows := u.(Follower); follows {
			err = f.Since(t.twins.early[i], made)
		} else if _, restores := u.(Restorer); restores && !t.twins.late(u) && (!reflect.DeepEqual(u, t.twins.early[i]) || names(reflect.ValueOf(u), made)) {
			err = errors.New("it has changed")
		} else if m, maps := u.(Mapper); maps && m.AnyMapping(remapped) {
			err = errors.New("a mapping has changed")
		}
		if err != nil {
			return fmt.Errorf("the state of the kind %q: %w", u.Name(), err)
		}
	}
	return nil
}

// names tells whether what was sent of a value has a [Ref] that matches.
func names(v reflect.Value, match func(Ref) bool) (found bool) {
	switch v.Kind() {
	case reflect.Pointer:
		return !v.IsNil() && names(v.Elem(), match)
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[Ref]() {
			return match(v.Interface().(Ref))
		}
		for i := range v.NumField() {
			found = found || v.Type().Field(i).IsExported() && names(v.Field(i), match)
		}
	case reflect.Slice, reflect.Array, reflect.Map:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return false
		}
		for key, element := range v.Seq2() {
			found = found || names(key, match) || names(element, match)
		}
	}
	return found
}

// CatchUp runs a stage up to [Restored] of the late units and the followers, after Compare. After that stage Restore runs all units.
func (t *Target) CatchUp(stage Stage) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	last, again := t.twins.last, t.twins.again
	if stage == Restored {
		t.guest.Refresh()
		waiting := slices.DeleteFunc(slices.Clone(t.units), func(u Unit) bool { return !t.twins.waits(u) })
		if err := each(t.guest, waiting, func(u Restorer) error { return u.Restore(t.guest, stage) }); err != nil {
			return err
		}
		for i, u := range last.units {
			if again(u) {
				t.units[i] = u
			}
		}
		t.inventory, t.twins = last.inventory, nil
	}
	return each(t.guest, slices.DeleteFunc(slices.Clone(last.units), func(u Unit) bool { return !again(u) }), func(u Restorer) error { return u.Restore(t.guest, stage) })
}

// running returns the units that Restore runs.
func (t *Target) running(stage Stage) []Unit {
	if t.twins == nil {
		return t.units
	}
	return slices.DeleteFunc(slices.Clone(t.units), func(u Unit) bool { return t.twins.late(u) || stage == Restored && t.twins.waits(u) })
}
