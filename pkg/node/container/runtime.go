package container

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"github.com/opencontainers/runc/libcontainer/seccomp"

	"github.com/vzcluster/vzcluster/internal/health"
	"github.com/vzcluster/vzcluster/internal/inventory"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/checkpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/console"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostnet"
	"github.com/vzcluster/vzcluster/pkg/node/internal/move"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/internal/secgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/standby"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/internal/task"
	"github.com/vzcluster/vzcluster/pkg/node/internal/usage"
)

// Config tells a [Runtime] where to work. The zero value of a field with a default stands for the default.
type Config = hostconfig.Config

// Record is what this host durably knows of its copy of a container.
type Record = copies.Record

// ExternalMount is a mount of a container that the host prepared.
type ExternalMount = sandbox.ExternalMount

const (
	// DefaultResticDir is the default of [Config.ResticDir].
	DefaultResticDir = hostconfig.DefaultResticDir
	// DelegatedCgroup is the subtree that systemd delegates to the agent through vzcluster-containers.service.
	DelegatedCgroup = cgroup.Delegated
)

// ErrNotRunning says that an operation needs a running container.
var ErrNotRunning = sandbox.ErrNotRunning

// Runtime is the container runtime of one host. It carries out the orders for a container's life, and forwards the rest to its parts.
type Runtime struct {
	*migrations // the methods of [migrate.SourceEngine], [migrate.TargetEngine] and their optional interfaces
	*networks   // those of [node.Networker], [node.GatewayHost], [node.Reserver] and [node.NetworkWatcher]
	provider
	probing
	filtering

	cfg         Config
	log         *slog.Logger
	copies      *copies.Store
	standby     *standby.Store
	consoles    *console.Client
	boxes       *sandbox.Host
	meters      *usage.Meters
	checkpoints *checkpoint.Engine
	tasks       *task.Runner

	starting      sync.Map // CTIDs whose start may still fail
	steady        steadyCache
	disk          diskWatch
	stoppedMeters sync.Map // stoppedMeter by CTID
}

type (
	migrations = move.Engine
	networks   = hostnet.Service
	provider   = inventory.Provider
	probing    = health.Provider
	filtering  = secgroup.Provider
)

// The agent and its migrations find most of these by type assertion.
var _ node.FullRuntime = (*Runtime)(nil)

// New makes the directories that the runtime needs and returns it. It starts nothing: see [Runtime.Run].
func New(cfg Config) (*Runtime, error) {
	cfg, err := cfg.Resolved()
	if err != nil {
		return nil, err
	}
	if os.Geteuid() != 0 {
		return nil, errors.New("the container runtime needs root")
	}
	if !seccomp.Enabled {
		return nil, errors.New("this binary has no seccomp support: build it with -tags 'runc_nocriu seccomp'")
	}
	r := &Runtime{cfg: cfg, log: cfg.Log, consoles: console.NewClient(cfg)}
	err = errors.Join(os.MkdirAll(cfg.DataDir, 0o755), os.MkdirAll(cfg.RunDir, 0o711), sys.MakeDirs(0o750, cfg.LogDir()),
		sys.MakeDirs(0o700, filepath.Join(cfg.RunDir, "images")), sys.MakeDirs(0o755, filepath.Join(cfg.RunDir, "nothing")))
	if err == nil {
		r.copies, err = copies.Open(cfg)
	}
	if err == nil {
		r.standby, err = standby.New(cfg, r.copies)
	}
	if err != nil {
		return nil, fmt.Errorf("create the runtime's directories: %w", err)
	}
	links := hostnet.NewLinks(cfg)
	if r.boxes, err = sandbox.New(cfg, r.copies, links, r.consoles); err != nil {
		return nil, err
	}
	r.networks = hostnet.NewService(links, r.copies)
	r.meters = usage.New(r.copies, r.boxes, links, r.consoles)
	r.checkpoints = checkpoint.New(cfg, r.boxes, links)
	r.tasks = task.New(cfg, r.copies, r.boxes, r.meters, r.checkpoints, r.Info)
	r.migrations = move.New(cfg, r.copies, r.boxes, links, r.consoles, r.meters, r.checkpoints, r.standby,
		move.Lifecycle{Stop: r.Stop, Remove: r.remove, Demote: r.demote, Keep: r.Keep, KeepStaged: r.keepStaged, Forget: r.forget})
	r.probing, r.filtering = health.Provide(r.boxes), secgroup.Provide(links.Filters)
	r.provider, r.copies.MakeWay = inventory.Provide(records{r}), r.makeWay
	return r, nil
}
