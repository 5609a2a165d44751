// Package standby keeps the copies of containers that do not run on this host: replicas, and copies that were set aside for the operator.
// Below the private directory:
//
//	.replicas/CTID/state.json       which trees are the replica, and as of when. Without it the directory counts for nothing
//	.replicas/CTID/trees/ID         one volume: see package storage
//	.replicas/CTID/undo/TOKEN-ID    that tree's undo log. It is rolled back if the state names the token, and else discarded
//	.kept/CTID.EPOCH/               root, volumes/ and record.json
//	.displaced/CTID.json            see missing.go
//	.hashes/CTID/                   the caches of the replica, or of the container itself
//	.moves/CTID.json                renames that have to be finished
package standby

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/fanotify"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// Store has the standby copies of one host.
type Store struct {
	cfg    hostconfig.Config
	copies *copies.Store
	log    *slog.Logger
	boot   string // changes when the host boots
	sentry fanotify.Sentry

	mu       sync.Mutex
	replicas map[string]*replica
	kept     []cluster.KeptReport
}

// replica is the place of one container's replica, whether there is one or not.
type replica struct {
	*Store
	ctid string

	turn    sync.Mutex
	session *session // of the owner's rounds
	lent    *keeper  // of a migration
	cramped []string // see crampedTrees

	// Changed with the store's mu held too.
	state    *state // nil: there is none
	failure  string
	dropping *cluster.CopyName  // one that is being deleted: it is reported until its files are gone
	waiting  int                // for the turn
	preempt  context.CancelFunc // has a stream give up the turn
}

// state is replaced, never changed. Writing it commits all trees at once.
type state struct {
	Container cluster.Container `json:"container"` // as of the last commit
	Trees     map[string]string `json:"trees"`     // by the volume's name
	Complete  bool              `json:"complete"`
	Instant   instant           `json:"instant,omitzero"`
	Undo      string            `json:"undo"`
	Damage    string            `json:"damage,omitempty"` // see [replica.unwatch]
}

// instant is by the boot clock, which cannot be set, and by the wall clock for later boots.
type instant struct {
	Boot   string        `json:"boot"`
	Uptime time.Duration `json:"uptime"`
	Wall   time.Time     `json:"wall"`
}

func (s *Store) instantOf(t time.Time) instant {
	if t.IsZero() {
		return instant{}
	}
	uptime, age := node.BootTime(), time.Since(t)
	return instant{s.boot, uptime - age, time.Now().Add(-age).Round(0)}
}

// age is negative if it is not known.
func (s *Store) age(at instant) time.Duration {
	switch at.Boot {
	case "":
		return -1
	case s.boot:
		return node.BootTime() - at.Uptime
	}
	return time.Since(at.Wall)
}

// New changes nothing on the disk: see [Store.Recover].
func New(cfg hostconfig.Config, copies *copies.Store) (*Store, error) {
	boot, err := node.BootID(cfg.RunDir)
	return &Store{cfg: cfg, copies: copies, log: cfg.Log, boot: boot, replicas: map[string]*replica{}}, err
}

func (s *Store) path(names ...string) string {
	return filepath.Join(s.copies.PrivateDir(), filepath.Join(names...))
}

func (r *replica) dir(names ...string) string {
	return r.path(".replicas", r.ctid, filepath.Join(names...))
}
func (r *replica) stateFile() string     { return r.dir("state.json") }
func (r *replica) tree(id string) string { return r.dir("trees", id) }

// names lists a directory that may be missing.
func names(dir string) (list []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		list = append(list, e.Name())
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return list, err
}

// Recover runs before the sweep, which would take the volumes of a copy that changes its role for remains. It runs again when another
// disk is mounted.
func (s *Store) Recover(ctx context.Context) error {
	if err := errors.Join(s.finishAllMoves(), s.keepReturned(), s.findKept(ctx)); err != nil {
		return err
	}
	ctids, err := names(s.path(".replicas"))
	held, kept := s.List() // also on a disk that has gone
	for _, k := range kept {
		if err := s.KeepLateVolumes(k.CTID); err != nil {
			s.log.Error("a late volume could not be kept", "ctid", k.CTID, "err", err)
		}
	}
	for _, h := range held {
		ctids = append(ctids, h.CTID)
	}
	for _, ctid := range ctids {
		r := s.acquire(ctid)
		r.endSession()
		if err := r.load(ctx); err != nil {
			s.log.Error("a replica cannot be read", "ctid", ctid, "err", err)
			r.set(&state{}, err)
		}
		r.release()
	}
	return err
}

func (r *replica) load(ctx context.Context) error {
	st := &state{}
	if err := sys.ReadJSON(r.stateFile(), st); errors.Is(err, fs.ErrNotExist) {
		return r.remove()
	} else if err != nil {
		return err
	}
	var failure error
	for name, id := range st.Trees {
		v := r.volume(st.Container, name, id)
		if _, err := v.Mount(ctx); err != nil { // or a migration has taken it
			st.Complete, failure = false, v.Named(err)
		}
	}
	r.set(st, failure)
	r.watch()
	return nil
}

// acquire waits for the turn, which a stream gives up at once.
func (s *Store) acquire(ctid string) *replica {
	s.mu.Lock()
	r := s.replicas[ctid]
	if r == nil {
		r = &replica{Store: s, ctid: ctid}
		s.replicas[ctid] = r
	}
	if r.waiting++; r.preempt != nil {
		r.preempt()
	}
	s.mu.Unlock()
	r.turn.Lock()
	s.mu.Lock()
	defer s.mu.Unlock()
	r.waiting--
	return r
}

func (r *replica) release() {
	r.mu.Lock()
	if r.preempt = nil; r.waiting == 0 && r.state == nil && r.dropping == nil && r.session == nil && r.lent == nil {
		delete(r.replicas, r.ctid)
	}
	r.mu.Unlock()
	r.turn.Unlock()
}

func (r *replica) set(st *state, failure error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if st != nil {
		r.dropping = nil
	}
	if r.state, r.failure = st, ""; failure != nil {
		r.failure = failure.Error()
	}
}

// write makes a state durable, with a new token: the undo logs so far are used up.
func (r *replica) write(st state) error {
	st.Undo = rand.Text()
	err := sys.WriteJSON(r.stateFile(), st)
	if err != nil { // the file may have been replaced all the same
		var now state
		if sys.ReadJSON(r.stateFile(), &now) != nil || now.Undo != st.Undo {
			return err
		}
	}
	r.set(&st, err)
	return err
}

func (r *replica) makeDirs() error {
	if err := sys.MakeDirs(0o700, r.dir(".."), r.dir(), r.dir("trees"), r.dir("undo")); err != nil {
		return err
	}
	return errors.Join(durable.SyncDir(r.path()), durable.SyncDir(r.dir("..")), durable.SyncDir(r.dir()))
}

// remove removes the replica, or what is left of one.
func (r *replica) remove() error {
	if r.endSession(); !sys.Exists(r.dir()) {
		r.set(nil, nil)
		return nil
	}
	if err := errors.Join(sys.RemoveIfThere(r.stateFile()), durable.SyncDir(r.dir())); err != nil {
		return err
	}
	r.set(nil, nil)
	if err := r.sweepTrees(); err != nil {
		return err
	}
	return fstree.RemoveAll(r.dir())
}

// sweepTrees removes the trees that are in none of the lists.
func (r *replica) sweepTrees(keep ...map[string]string) error {
	ids, err := names(r.dir("trees"))
	for _, trees := range keep {
		for _, kept := range trees {
			ids = slices.DeleteFunc(ids, func(id string) bool { return id == kept })
		}
	}
	for _, id := range ids {
		err = errors.Join(err, r.copies.Storage.Remove(r.tree(id)))
	}
	return err
}

var errLent = errors.New("a migration is using the replica")

// Drop removes a replica, unless it has got a later epoch.
func (s *Store) Drop(name cluster.CopyName) error {
	r := s.acquire(name.CTID)
	defer r.release()
	if r.state == nil && r.dropping == nil || r.state != nil && r.state.Container.Epoch != name.Epoch {
		return nil
	}
	if s.copies.Borrows(name.CTID) {
		return errLent
	}
	r.setDropping(&name)
	if err := r.remove(); err != nil {
		return err
	}
	r.setDropping(nil)
	s.log.Info("replica removed", "ctid", name.CTID)
	return s.ForgetHashes(name.CTID)
}

func (r *replica) setDropping(name *cluster.CopyName) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dropping = name
}

// Has tells whether there is a replica, complete or not.
func (s *Store) Has(ctid string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.replicas[ctid] != nil && s.replicas[ctid].state != nil
}

// List does not wait for the disk.
func (s *Store) List() (held []cluster.HeldReplica, kept []cluster.KeptReport) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ctid, r := range s.replicas {
		if st := r.state; st != nil {
			held = append(held, cluster.HeldReplica{
				CopyName: cluster.CopyName{CTID: ctid, Epoch: st.Container.Epoch}, Complete: st.Complete, Age: s.age(st.Instant), Error: r.failure, Damage: st.Damage,
				Origin:  cluster.Origin{Template: st.Container.Spec.Template, Digest: st.Container.Digest},
				Volumes: slices.DeleteFunc(slices.Sorted(maps.Keys(st.Trees)), func(name string) bool { return name == "" }),
			})
		} else if r.dropping != nil {
			held = append(held, cluster.HeldReplica{CopyName: *r.dropping, Age: -1})
		}
	}
	slices.SortFunc(held, func(a, b cluster.HeldReplica) int { return cmp.Compare(a.CTID, b.CTID) })
	return held, slices.Clone(s.kept)
}
