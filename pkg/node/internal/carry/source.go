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
	"sync"
	"time"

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
	mu          sync.Mutex // CRIU's hooks can outlive a cancelled dump
	guest       *Guest
	units, sent []Unit
	inventory   []string
}

// Arm prepares for the freeze, and looks for blockers once more: the copy may have taken hours. peer names the target's units.
func Arm(ctx context.Context, g *Guest, newUnits func() []Unit, peer []string) (_ *Source, err error) {
	defer func() {
		if err != nil {
			g.Close()
		}
	}()
	s := &Source{guest: g, units: newUnits()}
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
	if err := each(slices.Concat(s.units, trial), func(u Armer) error { return u.Arm(g) }); err != nil {
		return nil, err
	}
	if err := save(g, trial); err != nil && !Gone(err) {
		return nil, err
	}
	g.Refresh()
	return s, nil
}

func save(g *Guest, units []Unit) error {
	if err := each(units, func(u Saver) error { return u.Save(g) }); err != nil {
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

// Freeze freezes the container at a moment when no unit is busy. drain undoes freeze, but keeps new connections waiting.
func (s *Source) Freeze(ctx context.Context, freeze, drain func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	start := time.Now()
	look := func() (cluster.Blockers, error) {
		s.guest.Patient = time.Since(start) < patience
		return busy(s.guest, s.units)
	}
	for {
		if err := freeze(); err != nil {
			return err
		}
		found, err := look()
		if err != nil {
			return err
		}
		if len(found) == 0 {
			return each(s.units, func(u Freezer) error { return u.Frozen(s.guest) })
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
			if found, err = look(); err != nil {
				return err
			}
		}
	}
}

// Seized is called when CRIU holds all threads.
func (s *Source) Seized() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return each(s.units, func(u Examiner) error { return u.Seized(s.guest) })
}

// Save reads the state of the frozen container.
func (s *Source) Save() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := save(s.guest, s.units); err != nil {
		return err
	}
	s.inventory, err = inventory(s.guest, s.sent)
	return err
}

func inventory(g *Guest, units []Unit) (all []string, err error) {
	err = each(units, func(u Lister) error {
		lines, err := u.Inventory(g)
		all = append(all, lines...)
		return err
	})
	return all, err
}

// Write adds the saved state to CRIU's complete images.
func (s *Source) Write(images string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := each(s.units, func(u Editor) error { return u.Dumped(s.guest, images) }); err != nil {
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
	if err := each(s.sent, func(u Restorer) error { return enc.Encode(u) }); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(images, Image), buf.Bytes(), 0o600)
}

// Abort prepares the container for the thaw. s may be nil.
func (s *Source) Abort() (failed error) {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range s.units {
		if a, ok := u.(Aborter); ok {
			failed = errors.Join(failed, a.Abort(s.guest))
		}
	}
	return failed
}

// Close ends the migration on the source. s may be nil.
func (s *Source) Close() {
	if s != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.guest.Close()
	}
}
