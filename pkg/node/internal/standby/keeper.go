package standby

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// saveEvery bounds what has to be read again after a crash.
const saveEvery = 10 * time.Minute

// keeper is the [rootcopy.Keeper] of one transfer. Nobody else uses the replica meanwhile.
type keeper struct {
	*replica
	c         cluster.Container
	migration bool
	staged    bool // the trees are the migration's own, and only their hashes are kept

	trees     map[string]string // nil: not chosen yet
	hashes    map[string]*rootsync.Hashes
	dirs      []string
	receivers rootcopy.Trees
	saved     time.Time

	roomMu   sync.Mutex
	unsynced uint64
}

// Open implements [rootcopy.Keeper].
func (k *keeper) Open(ctx context.Context, places []rootcopy.Place, seeds []uint64) (trees rootcopy.Trees, err error) {
	if !k.staged {
		if err = k.mend(ctx); err == nil && k.trees == nil {
			k.trees, err = k.choose(ctx, k.c)
		}
	}
	if k.dirs = nil; k.hashes == nil {
		k.hashes = map[string]*rootsync.Hashes{}
	}
	for i := 0; i < len(places) && err == nil; i++ {
		var r *rootsync.Receiver
		if r, err = k.open(ctx, places[i], seeds[i]); err == nil {
			trees = append(trees, rootcopy.Tree{Name: places[i].Name, Receiver: r})
		}
	}
	if err != nil {
		for _, t := range trees {
			t.Close()
		}
		return nil, err
	}
	k.receivers = trees
	k.watch()
	return trees, nil
}

// listed tells whether a volume's tree is the replica's already, and no successor.
func (k *keeper) listed(name string) bool {
	return !k.staged && k.state != nil && k.state.Trees[name] == k.trees[name]
}

func (k *keeper) open(ctx context.Context, p rootcopy.Place, seed uint64) (_ *rootsync.Receiver, err error) {
	s := rootsync.Standby{Hashes: k.hashes[p.Name]}
	if !k.staged {
		if p.Dir, err = k.mount(ctx, k.volume(k.c, p.Name, k.trees[p.Name])); err != nil {
			return nil, err
		}
		s.Room, k.dirs = k.room, append(k.dirs, p.Dir)
	}
	if k.listed(p.Name) && s.Hashes == nil {
		s.Hashes = k.loadHashes(k.ctid, p.Name, k.state.Complete)
	}
	if k.listed(p.Name) && k.state.Complete {
		s.Undo = k.undoLog(k.trees[p.Name])
	}
	s.Hashes = cmp.Or(s.Hashes, rootsync.NewHashes(seed))
	k.hashes[p.Name] = s.Hashes
	return rootsync.OpenReceiver(p.Dir, p.Limits, s)
}

// room keeps the replica from filling the disk under the containers that run on it. What is written into an image takes room only when it is synced.
func (k *keeper) room(bytes uint64) error {
	k.roomMu.Lock()
	defer k.roomMu.Unlock()
	k.unsynced += bytes
	if _, err := storage.CheckRoom(k.path(), k.unsynced); err == nil {
		return nil
	}
	for _, dir := range k.dirs {
		if err := sys.SyncFS(dir); err != nil {
			return err
		}
	}
	k.unsynced = bytes
	_, err := storage.CheckRoom(k.path(), bytes)
	return err
}

// Commit implements [rootcopy.Keeper].
func (k *keeper) Commit(ctx context.Context, trees rootcopy.Trees, since time.Time) error {
	if k.staged {
		return nil
	}
	if err := k.checkImages(k.trees); err != nil {
		return err
	}
	before := k.state.Trees
	err := failpoint.Do(ctx, failpoint.ReplicaCommit, func() error {
		return k.write(k.withGiven(state{Container: k.c, Trees: k.trees, Complete: true, Instant: k.instantOf(since)}))
	})
	if err != nil {
		return err
	}
	for _, t := range trees {
		err = errors.Join(err, t.Commit(k.undoLog(k.trees[t.Name])))
	}
	if err != nil || k.migration { // whose container is frozen
		return err
	}
	if time.Since(k.saved) > saveEvery {
		k.save()
	}
	if !maps.Equal(before, k.state.Trees) {
		return k.sweepTrees(k.state.Trees)
	}
	return nil
}

// withGiven adds the volumes that have moved to another container, whose replica does not have them yet.
func (k *keeper) withGiven(next state) state {
	for _, g := range k.c.Given {
		if name := g.Volume.Name; k.state.Complete && k.state.Trees[name] != "" && next.Trees[name] == "" {
			next.Trees, next.Container.Spec = maps.Clone(next.Trees), next.Container.Spec.WithVolume(g.Volume)
			next.Trees[name] = k.state.Trees[name]
		}
	}
	return next
}

// save stores the caches of the replica's trees. Call it after a commit, or when the receivers are closed.
func (k *keeper) save() {
	for name, h := range k.hashes {
		if k.listed(name) {
			k.saveHashes(k.ctid, name, h, k.state.Complete)
		}
	}
	k.saved = time.Now()
}
