package container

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
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

var _ node.Reserver = (*Runtime)(nil)

// reservation is what this process knows of [cluster.Reserved].
type reservation struct {
	mu    sync.Mutex
	now   *cluster.Reserved // nil: it has not been told, and has not looked for what an earlier agent was told
	taken bool              // the filters of all containers that an earlier agent has started are this process's
}

// reservedFile lasts as long as the containers that are running.
func (r *Runtime) reservedFile() string { return filepath.Join(r.cfg.RunDir, "reserved.json") }

// ReserveAddresses implements [node.Reserver].
func (r *Runtime) ReserveAddresses(res cluster.Reserved) error {
	r.reserved.mu.Lock()
	defer r.reserved.mu.Unlock()
	r.reserved.now = &res
	raw, err := json.Marshal(res)
	if err == nil {
		err = os.WriteFile(r.reservedFile()+".new", raw, 0o600)
	}
	if err == nil {
		err = os.Rename(r.reservedFile()+".new", r.reservedFile())
	}
	return errors.Join(network.Reserve(res), err)
}

// recallReserved returns what is reserved. Until the leader says, that is what the last agent was told.
func (r *Runtime) recallReserved() (cluster.Reserved, error) {
	r.reserved.mu.Lock()
	defer r.reserved.mu.Unlock()
	if r.reserved.now != nil {
		return *r.reserved.now, nil
	}
	var res cluster.Reserved
	if raw, err := os.ReadFile(r.reservedFile()); err == nil {
		_ = json.Unmarshal(raw, &res) // the leader's next directive has it
	}
	r.reserved.now = &res
	return res, network.Reserve(res)
}

// protectAll brings the filters of all running containers up to date. done is false if one was busy, or has failed.
func (r *Runtime) protectAll() (done bool, err error) {
	ctids, first := r.attached(), !r.reserved.taken
	if first { // an older agent has left no attachment files
		var more []string
		more, err = network.Attached()
		ctids = slices.Compact(slices.Sorted(slices.Values(append(ctids, more...))))
	}
	done = err == nil
	for _, ctid := range ctids {
		ok, failure := r.protect(ctid, first)
		if done = done && ok; failure != nil {
			err = errors.Join(err, fmt.Errorf("filters of container %s: %w", ctid, failure))
		}
	}
	r.reserved.taken = !first || done
	return done, err
}

// protect leaves a container alone that an order is being carried out for.
func (r *Runtime) protect(ctid string, first bool) (done bool, err error) {
	unlock, ok := r.locks.tryLock(ctid)
	if !ok {
		return !first && r.interfacesOf(ctid).Protected(), nil
	}
	defer unlock()
	a, err := network.LoadAttachment(r.attachmentFile(ctid))
	recorded := err == nil
	if errors.Is(err, os.ErrNotExist) {
		rec, held, err := r.held(ctid)
		if !held || !first { // another agent's, or stopped just now
			return err == nil, err
		}
		a = r.inForce(rec.Spec)
	} else if err != nil {
		return false, err
	}
	was := a.Interfaces
	if a.Interfaces, err = was.Protect(first); !recorded || !reflect.DeepEqual(was, a.Interfaces) {
		err = errors.Join(err, a.Save(r.attachmentFile(ctid)))
	}
	return err == nil, err
}
