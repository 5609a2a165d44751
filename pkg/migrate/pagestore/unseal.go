package pagestore

import (
	"errors"
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/internal/hidden"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
)

//lint:ignore U1000 it keeps the field unexported
type extension = hidden.Extension

// unsealer is the extension of a store that [Create] has made.
type unsealer struct{ store *Store }

// Unseal has a sealed store take pages again. Nobody may read it any more.
func (u unsealer) Unseal() error { return u.store.unseal() }

func (s *Store) unseal() error {
	if err := s.allSegments((*Store).unseal); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.f == nil || s.index == nil {
		return errors.New("page store: it is not sealed")
	}
	if err := errors.Join(s.f.Truncate(int64(len(s.slots))*pageSize), s.f.Truncate(int64(s.limit)*pageSize)); err != nil {
		return fmt.Errorf("unseal page store: %w", err)
	}
	s.spaces, s.leaves = make(map[memory.Space]leaves, len(s.index)), 0
	for space, runs := range s.index {
		for _, r := range runs {
			for i := range r.n {
				e, err := s.entry(space, r.page+uint64(i))
				if err != nil {
					return err
				}
				if *e = r.at; r.at != zeros {
					*e += entry(i)
				}
			}
		}
	}
	s.sealed, s.index = false, nil
	return nil
}
