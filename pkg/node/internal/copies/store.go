// Package copies knows which copies of containers a host holds: their records and volumes, and how one is staged, made live and retired.
//
// A copy counts from the moment when its root has its place, private/CTID, and no longer from the moment when that is renamed away. The
// record and the other volumes are there before the first, and go after the second. So a crash leaves a staging or retired directory, or a
// record or volumes without a root, none of which counts. Those are removed only if such a directory explains them: the root's disk may be late.
package copies

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// Store has the copies below a data directory.
type Store struct {
	Storage *storage.Store
	// MakeWay is called before a container arrives, for what is left of an earlier copy whose root is missing.
	MakeWay func(ctid string) error
	// Walking is the context in which volumes are measured.
	Walking context.Context

	ledger   ledger
	cfg      hostconfig.Config
	log      *slog.Logger
	locks    sync.Map // *sync.Mutex by CTID
	readOnly sync.Map // the directories of disks, images and shared storages that take no writes
	surveys  sync.Map // chan struct{} by the name of a shared storage: see Survey
	claims   sync.Map // *claimLook by CTID
}

// Open makes the store's directories. No user of the host but root may enter them: a guest's files have its modes, and may be set-uid.
func Open(cfg hostconfig.Config) (s *Store, err error) {
	s = &Store{cfg: cfg, log: cfg.Log, MakeWay: func(string) error { return nil }}
	s.Walking = context.Background()
	if err := s.MakeDirs(); err != nil {
		return nil, err
	}
	_ = s.CheckDisk() // the disk is noted before the node reports; WatchDisks logs an error
	s.Storage, err = storage.Open(s.PrivateDir(), cfg)
	return s, err
}

// MakeDirs makes the directories that the store needs.
func (s *Store) MakeDirs() error {
	return sys.MakeDirs(0o700, s.PrivateDir(), s.StagingBase(), s.RetiredBase(), s.formerBase(), s.volumeBase(), s.ConfDir())
}

// Lock locks one container, so that the clean-up after an exit never meets an order of the agent.
func (s *Store) Lock(ctid string) (unlock func()) {
	l := s.lockOf(ctid)
	l.Lock()
	return l.Unlock
}

// TryLock is Lock, unless that would wait.
func (s *Store) TryLock(ctid string) (unlock func(), ok bool) {
	l := s.lockOf(ctid)
	return l.Unlock, l.TryLock()
}

func (s *Store) lockOf(ctid string) *sync.Mutex {
	l, _ := s.locks.LoadOrStore(ctid, new(sync.Mutex))
	return l.(*sync.Mutex)
}

// The names below are described in package container.

func (s *Store) PrivateDir() string           { return filepath.Join(s.cfg.DataDir, "private") }
func (s *Store) RootDir(ctid string) string   { return filepath.Join(s.PrivateDir(), ctid) }
func (s *Store) StagingBase() string          { return filepath.Join(s.PrivateDir(), ".staging") }
func (s *Store) RetiredBase() string          { return filepath.Join(s.PrivateDir(), ".retired") }
func (s *Store) formerBase() string           { return filepath.Join(s.PrivateDir(), ".former") }
func (s *Store) volumeBase() string           { return filepath.Join(s.PrivateDir(), ".volumes") }
func (s *Store) VolumeDir(ctid string) string { return filepath.Join(s.volumeBase(), ctid) }
func (s *Store) ConfDir() string              { return filepath.Join(s.cfg.DataDir, "conf") }
func (s *Store) ConfPath(ctid string) string  { return filepath.Join(s.ConfDir(), ctid+".json") }
func StageRoot(stage string) string           { return filepath.Join(stage, "root") }
func StageRecord(stage string) string         { return filepath.Join(stage, "record.json") }
func stageVolumes(stage string) string        { return filepath.Join(stage, "volumes") }

// StageDir is the directory of one attempt to make a copy: StageRoot is its future root, StageRecord its record.
func (s *Store) StageDir(ctid, attempt string) string {
	return filepath.Join(s.StagingBase(), ctid+"."+attempt)
}

// formerDir has the files that an aborted attempt had received.
func (s *Store) formerDir(ctid, attempt string) string {
	return filepath.Join(s.formerBase(), ctid+"."+attempt)
}

func (s *Store) RetiredDir(ctid string, epoch cluster.Epoch) string {
	return filepath.Join(s.RetiredBase(), fmt.Sprintf("%s.%d", ctid, epoch))
}

// Volumes lists the volumes of the live copy of a container, the root first.
func (s *Store) Volumes(c cluster.Container) []storage.Volume {
	return s.volumes(c, s.RootDir(c.CTID), s.VolumeDir(c.CTID), false)
}

// Root is the first of [Store.Volumes].
func (s *Store) Root(c cluster.Container) storage.Volume { return s.Volumes(c)[0] }

// Staged lists the volumes of the copy that is being made in a staging directory.
func (s *Store) Staged(c cluster.Container, stage string) []storage.Volume {
	return borrowed(stage, s.volumes(c, StageRoot(stage), stageVolumes(stage), true))
}

func (s *Store) volumes(c cluster.Container, root, others string, staged bool) (all []storage.Volume) {
	for _, v := range c.Spec.AllVolumes() {
		path := root
		if !v.IsRoot() {
			path = filepath.Join(others, v.Name)
		}
		all = append(all, s.Storage.Volume(c, v, path, staged))
	}
	return all
}

// Claim is [storage.Store.Claim].
func (s *Store) Claim(ctx context.Context, c cluster.Container) error { return s.Storage.Claim(ctx, c) }

// Limit sets the quotas of volumes that have just arrived.
func (s *Store) Limit(c cluster.Container) {
	for _, v := range s.Volumes(c) {
		if err := v.Limit(context.Background()); err != nil {
			s.log.Error("the container runs without a disk quota", "ctid", c.CTID, "err", v.Named(err))
		}
	}
}
