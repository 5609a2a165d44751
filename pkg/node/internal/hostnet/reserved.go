package hostnet

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

// reservation is what this process knows of [cluster.Reserved].
type reservation struct {
	mu    sync.Mutex
	now   *cluster.Reserved // nil: it has not been told, and has not looked for what an earlier agent was told
	taken bool              // the filters of all containers that an earlier agent has started are this process's
}

// reservedFile lasts as long as the containers that are running.
func (s *Service) reservedFile() string { return filepath.Join(s.cfg.RunDir, "reserved.json") }

// ReserveAddresses implements [node.Reserver].
func (s *Service) ReserveAddresses(res cluster.Reserved) error {
	s.reserved.mu.Lock()
	defer s.reserved.mu.Unlock()
	s.reserved.now = &res
	raw, err := json.Marshal(res)
	if err == nil {
		err = os.WriteFile(s.reservedFile()+".new", raw, 0o600)
	}
	if err == nil {
		err = os.Rename(s.reservedFile()+".new", s.reservedFile())
	}
	return errors.Join(network.Reserve(res), err)
}

// recallReserved returns what is reserved. Until the leader says, that is what the last agent was told.
func (s *Service) recallReserved() (cluster.Reserved, error) {
	s.reserved.mu.Lock()
	defer s.reserved.mu.Unlock()
	if s.reserved.now != nil {
		return *s.reserved.now, nil
	}
	var res cluster.Reserved
	if raw, err := os.ReadFile(s.reservedFile()); err == nil {
		_ = json.Unmarshal(raw, &res) // the leader's next directive has it
	}
	s.reserved.now = &res
	return res, network.Reserve(res)
}

// protectAll brings the filters of all running containers up to date. done is false if one was busy, or has failed.
func (s *Service) protectAll() (done bool, err error) {
	ctids, first := s.links.Attached(), !s.reserved.taken
	if first { // an older agent has left no attachment files
		var more []string
		more, err = network.Attached()
		ctids = slices.Compact(slices.Sorted(slices.Values(append(ctids, more...))))
	}
	done = err == nil
	for _, ctid := range ctids {
		ok, failure := s.protect(ctid, first)
		if done = done && ok; failure != nil {
			err = errors.Join(err, fmt.Errorf("filters of container %s: %w", ctid, failure))
		}
	}
	s.reserved.taken = !first || done
	return done, err
}

// protect leaves a container alone that an order is being carried out for.
func (s *Service) protect(ctid string, first bool) (done bool, err error) {
	unlock, ok := s.copies.TryLock(ctid)
	if !ok {
		return !first && s.links.ByCTID(ctid).Protected(), nil
	}
	defer unlock()
	a, err := network.LoadAttachment(s.links.File(ctid))
	recorded := err == nil
	if errors.Is(err, os.ErrNotExist) {
		rec, held, err := s.copies.Held(ctid)
		if !held || !first { // another agent's, or stopped just now
			return err == nil, err
		}
		a = s.links.inForce(rec.Spec)
	} else if err != nil {
		return false, err
	}
	was := a.Interfaces
	if a.Interfaces, err = was.Protect(first); !recorded || !reflect.DeepEqual(was, a.Interfaces) {
		err = errors.Join(err, a.Save(s.links.File(ctid)))
	}
	return err == nil, err
}
