package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/internal/ahead"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/tcp"
	"github.com/vzcluster/vzcluster/pkg/node/internal/twins"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
)

// stepUpdate is for tests of faults.
const stepUpdate failpoint.Step = "host.twins-update"

// ErrSpoiled says that twins could not be brought up to date after all. The same images can still be restored.
var ErrSpoiled = errors.New("their update has failed")

// standing is the twins that a [Restorer] holds.
type standing struct {
	*twins.Set
	files       memoryFiles
	endHeadroom func() error

	// Once a dump has fitted:
	update *twins.Update
	writes fileWrites
}

// notCRIUs tells whether a file among the images is compared in this package or by the units, if at all.
func notCRIUs(name string) bool {
	return name == carry.Image || name == ahead.KeptImage || name == devicesImage || name == tmpfsImage || strings.HasPrefix(name, tmpfsArchive)
}

// MakeTwins is Restore for an early dump, whose directory it takes over. It returns how many processes stand by.
// They have all their memory, so the store is not read any more. After an error, call End.
func (t *Restorer) MakeTwins(ctx context.Context, dir string, store *pagestore.Store, taken time.Time) (int, error) {
	early := filepath.Join(t.workDir(t.id, roleTarget), "early")
	dir, err := t.withSleepers(dir)
	if err != nil {
		return 0, err
	}
	if err := errors.Join(os.RemoveAll(early), os.Rename(dir, early)); err != nil {
		return 0, err
	}
	defer os.RemoveAll(early)
	s := &standing{}
	if s.files, err = readMemoryFiles(early, nil); err != nil {
		return 0, err
	}
	if err := t.carry.ForTwins(early, isLate, restrictsLast); err != nil {
		return 0, err
	}
	var binds []string
	for _, b := range t.c.Spec.Binds {
		binds = append(binds, b.MountPoint)
	}
	s.Set, err = twins.Prepare(early, twins.Config{
		Binds: binds, Store: store, Taken: taken, Foreign: notCRIUs, CRIU: func() int { return t.worker.Pid() },
	})
	if t.twins = s; err != nil {
		return 0, err
	}
	if s.endHeadroom, err = t.hold(ctx, early, store, func() {}); err != nil {
		return 0, err
	}
	if err := t.awaitFinished(ctx); err != nil {
		return 0, err
	}
	if t.pages != nil {
		if complete, err := lazypages.Watch(ctx, t.boxes.MemoryRecord(t.c.CTID)); err != nil || !complete {
			return 0, errors.Join(errors.New("they have not got their memory"), err)
		}
	}
	if err := t.carry.Tidy(); err != nil {
		return 0, err
	}
	if err := s.Stand(ctx, t.carry.Guest()); err != nil {
		return 0, err
	}
	return s.Len(), s.files.attach(s.Set, early, t.box.DeviceDir())
}

// HasTwins tells whether MakeTwins was called, and UpdateTwins has not succeeded yet.
func (t *Restorer) HasTwins() bool { return t.twins != nil }

// FollowMemory gives twins the pages that have come. It may be called beside the other methods.
func (t *Restorer) FollowMemory() {
	if s := t.twins; s != nil {
		s.Follow()
	}
}

// FreeInodes has twins let go of the files that the copy has removed.
func (t *Restorer) FreeInodes() error { return t.twins.LetGo() }

// CompareTwins tells why they cannot become the dump in dir. It changes nothing.
func (t *Restorer) CompareTwins(dir string) error {
	s := t.twins
	var update *twins.Update
	var g errgroup.Group
	g.Go(func() (err error) {
		list, err := ahead.Kept(dir)
		if err != nil {
			return err
		}
		kept := make(map[int][]twins.Sleeper, len(list))
		for pid, threads := range list {
			for _, t := range threads {
				kept[pid] = append(kept[pid], twins.Sleeper(t))
			}
		}
		update, err = s.Compare(dir, kept)
		return err
	})
	g.Go(func() error {
		files, err := readMemoryFiles(dir, &s.files)
		if err == nil {
			s.writes, err = s.files.compare(files, t.carry.Guest().IDBase())
		}
		if err != nil {
			return err
		}
		return t.carry.LoadLast(dir, append(t.units(t.box), t.auditUnit(t.box)))
	})
	if err := g.Wait(); err != nil {
		return err
	}
	if err := t.carry.Compare(update.Makes, update.Remaps); err != nil {
		return err
	}
	s.update = update
	return nil
}

// UpdateTwins is Restore for the dump that CompareTwins has accepted. After an error, call End.
func (t *Restorer) UpdateTwins(ctx context.Context, dir string, begun func()) error {
	s := t.twins
	if s.update == nil {
		return errors.New("the twins were not compared with this dump")
	}
	begun()
	if err := failpoint.Do(ctx, stepUpdate, func() error { return t.applyUpdate(ctx, dir) }); err != nil {
		if errors.Is(err, twins.ErrOrder) && ctx.Err() == nil {
			s.Close()
			t.worker.Kill()
			err = errors.Join(err, <-t.result) // with the end of its log
			t.result <- nil                    // for End
		}
		return fmt.Errorf("%w: %w", ErrSpoiled, err)
	}
	t.twins = nil
	return errors.Join(t.audit(ctx), s.endHeadroom())
}

func (t *Restorer) applyUpdate(ctx context.Context, dir string) error {
	s := t.twins
	images, err := t.adaptable(dir)
	if err == nil {
		err = tcp.Adapt(images)
	}
	if err != nil {
		return err
	}
	err = s.update.Apply(ctx, images, twins.Hooks{
		Files: func() error {
			return errors.Join(s.writes.apply(s.update), t.box.RefreshShared(ctx), t.carry.CatchUp(carry.Network), t.carry.CatchUp(carry.Mounted))
		},
		Restored: func() error { return t.carry.CatchUp(carry.Restored) },
	})
	if err != nil {
		return err
	}
	s.Close()
	return t.carry.Restore(t.box.Init, carry.Held)
}
