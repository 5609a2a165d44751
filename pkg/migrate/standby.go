package migrate

import (
	"context"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
)

// StandbyEngine is an engine of either side that knows [Attempt.Standby].
type StandbyEngine interface {
	// HashCache is the source's.
	HashCache(a Attempt) rootcopy.Cache
	// Keeper has the trees that Reserve has made or found. replica: they are those of a replica.
	Keeper(a Attempt) (k rootcopy.Keeper, replica bool)
}

// Demoter is a [SourceEngine] that can end its copy without removing the files. Both methods take the place of Destroy.
type Demoter interface {
	// Demote makes the files a replica. They have not changed for age, which is negative if that is not known. a has the record's latest
	// [cluster.Replica]. Files that cannot be a replica are removed, unless that says Promote: the target has died, and they are needed.
	Demote(ctx context.Context, a Attempt, age time.Duration) error
	// SetAside makes them a [cluster.KeptCopy].
	SetAside(ctx context.Context, a Attempt) error
}

// retire ends the copy that the container has left, in the way that its record asks for by now.
func (s *Source) retire(ctx context.Context) error {
	s.mu.Lock()
	c := s.latest.Container
	s.mu.Unlock()
	e, ok := optional[Demoter](s.cfg.Engine)
	switch node := s.attempt.Container.Node; {
	case ok && c.Keeps(node, s.attempt.Epoch):
		return e.SetAside(ctx, s.attempt)
	case ok && c.Demotes(node) && c.State != cluster.ContainerDestroying && s.attempt.Storage == nil:
		s.disconnect()
		age := time.Duration(-1)
		if !s.frozen.IsZero() {
			age = time.Since(s.frozen)
		}
		a := s.attempt
		a.Container.Replica = c.Replica
		return e.Demote(ctx, a, age)
	}
	return s.cfg.Engine.Destroy(ctx, s.attempt)
}

// discarded is the attempt for the engine's Discard. Complete staged files may be the newest that exist: if the container's own are missing, or if
// it has gone on from other files than its source's after a commit. KeepBelow then covers them.
func (t *Target) discarded() Attempt {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.attempt
	c := t.latest.Container
	elsewhere := t.overtaken() && c.Node != a.Container.Node
	if a.Container.KeepBelow = 0; t.has(stepStaged) && c.CTID != "" && c.State != cluster.ContainerDestroying && (c.Missing || elsewhere) {
		a.Container.KeepBelow = a.Epoch + 2
	}
	return a
}
