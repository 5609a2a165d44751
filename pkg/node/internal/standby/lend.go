package standby

import (
	"context"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
)

// Lend makes the replica's trees, if there is one, those of a migration's staging directory. They stay a replica until they are committed.
func (s *Store) Lend(ctx context.Context, c cluster.Container, stage string) (err error) {
	r := s.acquire(c.CTID)
	defer r.release()
	r.endSession()
	k := &keeper{replica: r, c: c, migration: true, staged: r.state == nil}
	if r.lent = k; k.staged {
		return nil
	}
	if k.trees, err = r.choose(ctx, c); err != nil {
		return err
	}
	paths := map[string]string{}
	for name, id := range k.trees {
		paths[name] = r.tree(id)
	}
	return s.copies.Borrow(stage, paths)
}

// Lent returns the keeper of what [Store.Lend] has prepared, and whether that is a replica.
func (s *Store) Lent(ctid string) (_ rootcopy.Keeper, replica bool) {
	r := s.acquire(ctid)
	defer r.release()
	if r.lent == nil {
		return nil, false
	}
	return r.lent, !r.lent.staged
}

// TakeBack ends the loan after an abort.
func (s *Store) TakeBack(ctx context.Context, ctid string) error {
	r := s.acquire(ctid)
	defer r.release()
	if r.lent != nil {
		r.lent.save()
	}
	if r.lent = nil; r.state == nil || r.session != nil {
		return nil
	}
	return r.load(ctx) // a release that was cut short has taken trees
}

// Arrived ends the loan when the trees are durably the container's. Nobody waits for the rest, but the next user of the replica or the hashes.
func (s *Store) Arrived(ctid string) {
	r := s.acquire(ctid)
	k := r.lent
	r.lent = nil
	r.set(nil, nil)
	go func() {
		defer r.release()
		if err := r.remove(); err != nil {
			s.log.Warn("remains of a replica stay until the agent's next start", "ctid", ctid, "err", err)
		}
		if k != nil {
			for name, h := range k.hashes {
				s.saveHashes(ctid, name, h, false)
			}
		}
	}()
}
