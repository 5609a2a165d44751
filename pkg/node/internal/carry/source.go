package carry

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Image is the file among CRIU's images with the units' state: a gob stream of one header, then each [Restorer] that it names.
const Image = "vz-carry.gob"

type header struct {
	Units     []string
	Inventory []string
	Features  []string // of CRIU, on which the check has relied
}

// Source runs the units on the host that the container leaves.
type Source struct {
	turn        chan struct{} // has an element during a step, which can outlive a cancelled dump
	stuck       chan struct{} // closed when what waits for such a step is done; nil: nothing waits
	guest       *Guest
	units, sent []Unit
	again       []Unit // see DetectAgain
	inventory   []string
	sockets     atomic.Pointer[[]*Socket] // as they were before CRIU came
}

// Arm prepares for the freeze, and looks for blockers once more: the copy may have taken hours. peer names the target's units.
func Arm(ctx context.Context, g *Guest, newUnits func() []Unit, peer []string) (_ *Source, err error) {
	defer func() {
		if err != nil {
			g.Close()
		}
	}()
	defer g.Until(ctx)()
	g.Still = true // from the next step on
	defer g.running(settled)()
	s := &Source{turn: make(chan struct{}, 1), guest: g, units: newUnits()}
	g.target = peer
	g.Features = slices.DeleteFunc(slices.Clone(g.Features), func(f string) bool { return !slices.Contains(peer, CRIUFeature(f)) })
	for _, u := range s.units {
		if slices.Contains(peer, u.Name()) {
			s.sent = append(s.sent, u)
		} else {
			g.unsupported = append(g.unsupported, u.Name())
		}
	}
	found, err := Check(ctx, g, s.units, drainLimit)
	if err != nil {
		return nil, err
	}
	if len(found) > 0 {
		return nil, found
	}
	trial := slices.DeleteFunc(newUnits(), g.Supported)
	if err := each(g, slices.Concat(s.units, trial), func(u Armer) error { return u.Arm(g) }); err != nil {
		return nil, err
	}
	if err := save(g, trial); err != nil && !Gone(err) {
		return nil, err
	}
	if err := g.Err(); err != nil { // the caller may have left
		return nil, err
	}
	g.Refresh()
	return s, nil
}

func save(g *Guest, units []Unit) error {
	if err := each(g, units, func(u Saver) error { return u.Save(g) }); err != nil {
		return err
	}
	if len(g.required) > 0 {
		return g.required
	}
	return nil
}

// drainLimit is how long new connections are held back while transient conditions pass.
const drainLimit = 5 * time.Second

// patience is how long [Guest.Patient] lasts.
const patience = 50 * time.Millisecond

// do runs f with the guest to itself, until ctx ends.
func (s *Source) do(ctx context.Context, f func() error) error {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	defer s.guest.Until(ctx)()
	return f()
}

// DetectAgain selects the units whose blockers Quiet also waits for, if processes or descriptors have changed since Arm.
func (s *Source) DetectAgain(selects func(Unit) bool) {
	s.again = slices.DeleteFunc(slices.Clone(s.units), func(u Unit) bool { return !selects(u) })
}

// Quiet freezes the container at a moment when no unit is busy. drain undoes freeze, but keeps new connections waiting.
func (s *Source) Quiet(ctx context.Context, freeze, drain func() error) error {
	start := time.Now()
	look := func(age time.Duration) (cluster.Blockers, error) {
		return wait.OrLeave(ctx, func() (found cluster.Blockers, err error) {
			err = s.do(ctx, func() (err error) {
				defer s.guest.running(age)()
				s.guest.Patient = time.Since(start) < patience
				found, err = s.obstacles()
				return err
			})
			return found, err
		})
	}
	for {
		if err := freeze(); err != nil {
			return err
		}
		found, err := look(0)
		if err != nil || len(found) == 0 {
			return err
		}
		if err := drain(); err != nil {
			return err
		}
		for len(found) > 0 {
			if time.Since(start) > drainLimit {
				return found
			}
			if err := wait.Sleep(ctx, time.Millisecond+time.Since(start)/20); err != nil {
				return err
			}
			if found, err = look(time.Millisecond); err != nil {
				return err
			}
		}
	}
}

// Frozen follows Quiet.
func (s *Source) Frozen(ctx context.Context) error {
	return wait.DoOrLeave(ctx, func() error {
		return s.do(ctx, func() error {
			if err := each(s.guest, s.units, func(u Freezer) error { return u.Frozen(s.guest) }); err != nil {
				return err
			}
			sockets, err := s.guest.Sockets()         // the units have listed them
			if s.sockets.Store(&sockets); Gone(err) { // without processes there is nothing to put back
				return nil
			}
			return err
		})
	})
}

// PutBackOptions undoes what a killed CRIU has left of its changes to [Socket.Borrowed]. It waits for no other step. s may be nil.
func (s *Source) PutBackOptions() (failed error) {
	if s == nil || s.sockets.Load() == nil {
		return nil
	}
	for _, socket := range *s.sockets.Load() {
		if socket.TCP() || socket.Family == unix.AF_UNIX {
			if err := socket.putBack(); failed == nil && !Gone(err) {
				failed = err
			}
		}
	}
	return failed
}

// Seized is called when CRIU holds all threads.
func (s *Source) Seized(ctx context.Context) error {
	return s.do(ctx, func() error { return each(s.guest, s.units, func(u Examiner) error { return u.Seized(s.guest) }) })
}

// Save reads the state of the frozen container.
func (s *Source) Save(ctx context.Context) error {
	return s.do(ctx, func() (err error) {
		if err := save(s.guest, s.units); err != nil {
			return err
		}
		s.inventory, err = inventory(s.guest, s.sent)
		return err
	})
}

func inventory(g *Guest, units []Unit) (all []string, err error) {
	err = each(g, units, func(u Lister) error {
		lines, err := u.Inventory(g)
		all = append(all, lines...)
		return err
	})
	return all, err
}

// Write adds the saved state to CRIU's complete images.
func (s *Source) Write(ctx context.Context, images string) error {
	return s.do(ctx, func() error { return s.write(images) })
}

func (s *Source) write(images string) error {
	if err := each(s.guest, s.units, func(u Editor) error { return u.Dumped(s.guest, images) }); err != nil {
		return err
	}
	if len(s.sent) == 0 {
		return nil // an agent without units refuses the file
	}
	var buf bytes.Buffer
	enc := gob.NewEncoder(&buf)
	if err := enc.Encode(header{Names(s.sent), s.inventory, s.guest.Features}); err != nil {
		return fmt.Errorf("%s: %w", Image, err)
	}
	if err := each(s.guest, s.sent, func(u Restorer) error { return enc.Encode(u) }); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(images, Image), buf.Bytes(), 0o600)
}

// Abort prepares the container for the thaw. s may be nil. Behind a step that does not end, that is done later.
func (s *Source) Abort() error {
	if s == nil {
		return nil
	}
	return s.finally(func() (failed error) {
		for _, u := range s.units {
			if a, ok := u.(Aborter); ok {
				failed = errors.Join(failed, a.Abort(s.guest))
			}
		}
		return failed
	})
}

// Close ends the migration on the source. s may be nil.
func (s *Source) Close() {
	if s != nil {
		_ = s.finally(func() error { s.guest.Close(); return nil }) // it is closed later
	}
}

var errStuck = errors.New("a look at the container does not end")

// finally calls f after the step that is under way, but does not wait long for that.
func (s *Source) finally(f func() error) error {
	if s.stuck == nil {
		select {
		case s.turn <- struct{}{}:
			defer func() { <-s.turn }()
			return f()
		case <-time.After(wait.Grace):
		}
	}
	before, done := s.stuck, make(chan struct{})
	s.stuck = done
	go func() {
		defer close(done)
		if before != nil {
			<-before
		}
		_ = s.do(context.Background(), f) // the caller has been told of a loss
	}()
	return errStuck
}
