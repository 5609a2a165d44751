package copies

import (
	"sync/atomic"
	"time"
)

// claimLook is one look at who has claimed a container's files on shared storage.
type claimLook struct {
	ended     atomic.Pointer[time.Time]
	overtaken bool
	before    *bool // the previous look's result, if that is recent
}

// Overtaken tells whether another node has claimed a copy's files on shared storage since. It does not wait for the storage: ask until it is known.
func (s *Store) Overtaken(rec Record) (overtaken, known bool) {
	if rec.Spec.Spec.SharedStorage() == "" {
		return false, true
	}
	entry, _ := s.claims.Load(rec.CTID)
	look, _ := entry.(*claimLook)
	if look == nil || look.ended.Load() != nil {
		next := &claimLook{}
		if look != nil && time.Since(*look.ended.Load()) < healthPeriod {
			next.before = new(look.overtaken)
		}
		look = next
		s.claims.Store(rec.CTID, next)
		go func() {
			if shared, err := s.Storage.Shared(rec.Spec.Spec.SharedStorage()); err == nil { // else it cannot start here
				owner, _ := shared.Owner(rec.CTID)
				next.overtaken = owner.Epoch > rec.Epoch && owner.Node != s.cfg.Node
			}
			next.ended.Store(new(time.Now()))
		}()
	}
	return look.before != nil && *look.before, look.before != nil
}
