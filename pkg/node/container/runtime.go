package container

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"github.com/opencontainers/runc/libcontainer"
	"github.com/opencontainers/runc/libcontainer/seccomp"

	"github.com/vzcluster/vzcluster/pkg/node/guard"
	"github.com/vzcluster/vzcluster/pkg/node/internal/lxcfs"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

// ErrNotRunning says that an operation needs a running container.
var ErrNotRunning = errors.New("the container is not running")

// Runtime is the container runtime of one host.
type Runtime struct {
	cfg Config
	log *slog.Logger

	roots *storage.Store
	lxcfs *lxcfs.Daemon // nil: containers see the host's figures in /proc
	locks keyedLocks
	watch *watcher
	guard *guard.Client // nil: nothing here may be started elsewhere
	moves moves         // what is open of migrations

	mu       sync.Mutex
	sessions map[string]int // running Exec calls by CTID

	accounts, stoppedMeters sync.Map // *account.Account and stoppedMeter, by CTID

	oldParents []string // other cgroup parents, under which a previous agent started containers

	readOnly sync.Map // the directories of roots, images and shared storages that take no writes
	starting sync.Map // CTIDs whose init is watched by survivesStart
	disk     diskMeter
	steady   steadyCache
	networks network.Host
	gateways network.Gateways
	reserved reservation
	keeperMu sync.Mutex // one keeper is started at a time
}

// New makes the directories that the runtime needs and returns it. It starts nothing: see [Runtime.Run].
func New(cfg Config) (*Runtime, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	if os.Geteuid() != 0 {
		return nil, errors.New("the container runtime needs root")
	}
	if !seccomp.Enabled {
		return nil, errors.New("this binary has no seccomp support: build it with -tags 'runc_nocriu seccomp'")
	}
	r := &Runtime{cfg: cfg, log: cfg.Log, sessions: map[string]int{}, watch: newWatcher()}
	r.networks.Bridge, r.networks.Gateway, r.networks.Firewall = cfg.Bridge, cfg.Gateway, cfg.Firewall
	if err := r.makeDirs(); err != nil {
		return nil, fmt.Errorf("make the runtime's directories: %w", err)
	}
	if r.roots, err = storage.Open(r.privateDir()); err != nil {
		return nil, err
	}
	if r.lxcfs, err = lxcfs.New(filepath.Join(cfg.RunDir, "lxcfs"), cfg.LXCFS); err != nil {
		return nil, err
	}
	if err := r.openCgroupParent(); err != nil {
		return nil, err
	}
	if len(cfg.Storage) > 0 {
		argv := []string{"/proc/self/exe", "guard", "--dir", cfg.GuardDir(), "--watchdog", cfg.Watchdog}
		if r.guard, err = guard.Open(cfg.GuardDir(), argv, cfg.Log); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// load returns libcontainer's view of a container, nil if it knows none.
func (r *Runtime) load(ctid string) (*libcontainer.Container, error) {
	c, err := libcontainer.Load(r.stateRoot(), ctid)
	if errors.Is(err, libcontainer.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("load the state of %s: %w", ctid, err)
	}
	return c, nil
}

// keyedLocks holds one mutex per container, so that the clean-up after an exit never meets an order of the agent.
type keyedLocks struct {
	mu sync.Mutex
	m  map[string]*sync.Mutex
}

// lock locks one container and returns the unlock.
func (k *keyedLocks) lock(ctid string) func() {
	l := k.of(ctid)
	l.Lock()
	return l.Unlock
}

// tryLock is lock, unless that would wait.
func (k *keyedLocks) tryLock(ctid string) (unlock func(), ok bool) {
	l := k.of(ctid)
	return l.Unlock, l.TryLock()
}

func (k *keyedLocks) of(ctid string) *sync.Mutex {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.m == nil {
		k.m = map[string]*sync.Mutex{}
	}
	l := k.m[ctid]
	if l == nil {
		l = new(sync.Mutex)
		k.m[ctid] = l
	}
	return l
}
