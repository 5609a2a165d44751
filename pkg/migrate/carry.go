package migrate

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/internal/hidden"
)

// Carrier is an optional interface of an engine that migrates state which CRIU drops.
type Carrier interface {
	// Carries names the kinds of state that this engine restores.
	Carries() []string
	// TargetCarries tells the source's engine, before Arm, what the target's Carries has returned.
	TargetCarries(a Attempt, kinds []string)
	// UnlinkedBytes is the size of the container's open files without a name, which are copied during the downtime.
	UnlinkedBytes(ctx context.Context, a Attempt) (uint64, error)
}

// Identifier is an optional interface of a target's [Carrier].
type Identifier interface {
	// Identities describes the reserved volumes, in words that the source's engine gets among those of Carries.
	Identities(ctx context.Context, a Attempt) []string
}

// carries is what the target tells the source's [Carrier].
func (t *Target) carries() (kinds []string) {
	if c, ok := carrierOf(t.cfg.Engine); ok {
		kinds = c.Carries()
	}
	if i, ok := optional[Identifier](t.cfg.Engine); ok {
		kinds = slices.Concat(kinds, i.Identities(t.life, t.attempt))
	}
	return kinds
}

// InodeKeeper is an optional interface of a source's engine whose roots may be images.
type InodeKeeper interface {
	// KeepsInodes tells whether the files are to have the same inode numbers on the target.
	KeepsInodes(a Attempt) bool
}

func (s *Source) keepsInodes() bool {
	k, ok := optional[InodeKeeper](s.cfg.Engine)
	return ok && k.KeepsInodes(s.attempt)
}

// CacheDropper is an optional interface of a target's engine.
type CacheDropper interface {
	// DropsCache tells whether the copied files must leave the page cache, for the container's I/O limits to cover them.
	DropsCache(a Attempt) bool
}

func (t *Target) dropsCache() bool {
	d, ok := optional[CacheDropper](t.cfg.Engine)
	return ok && d.DropsCache(t.attempt)
}

func carrierOf(engine any) (Carrier, bool) { return optional[Carrier](engine) }

func optional[T any](engine any) (T, bool) {
	switch e := engine.(type) {
	case sourceSteps:
		engine = e.SourceEngine
	case targetSteps:
		engine = e.TargetEngine
	}
	if c, ok := engine.(T); ok {
		return c, true
	}
	return hidden.ExtensionOf[T](engine)
}

// introduceTarget tells the engine what the target restores.
func (s *Source) introduceTarget() {
	if c, ok := carrierOf(s.cfg.Engine); ok {
		c.TargetCarries(s.attempt, s.out.Carries())
	}
}

// countWork finds what a freeze would have to do besides the transfer. Only the count before the freeze has to succeed.
func (s *Source) countWork(ctx context.Context) (err error) {
	if s.takeCensus(); s.twinned() {
		s.countAwake(ctx)
	}
	if c, ok := carrierOf(s.cfg.Engine); ok {
		s.unlinked, err = c.UnlinkedBytes(ctx, s.attempt)
	}
	return err
}

// unlinkedLimit is how many bytes unlinked files may add to the images, which are kept in memory.
func (t *Target) unlinkedLimit() uint64 { return t.attempt.Container.Spec.Resources.MemoryBytes }

// unlinkedDowntime estimates what unlinked files add: they are written into an image, sent, and written out again.
func (s *Source) unlinkedDowntime() time.Duration { return 3 * seconds(s.unlinked, placeRate) }

// nameUnlinked adds the unlinked files to a refusal for too long a downtime, which may be nil.
func (s *Source) nameUnlinked(refusal error) error {
	if refusal == nil || s.unlinked < 1<<20 {
		return refusal
	}
	return fmt.Errorf("%w; %d MiB of deleted files are open, and copying them adds %v unless they are closed", refusal, s.unlinked>>20,
		s.unlinkedDowntime().Round(time.Millisecond))
}
