// Package move is the container runtime's side of a migration: it carries out the steps of package migrate with copies and checkpoints.
package move

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"runtime/debug"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/consolelog"
	"github.com/vzcluster/vzcluster/pkg/internal/hidden"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/node/internal/checkpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/console"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostnet"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/internal/standby"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/usage"
)

// Engine is both sides' engine. Its exported methods are the runtime's.
type Engine struct {
	cfg         hostconfig.Config
	copies      *copies.Store
	standby     *standby.Store
	boxes       *sandbox.Host
	net         *hostnet.Links
	consoles    *console.Client
	meters      *usage.Meters
	checkpoints *checkpoint.Engine
	lifecycle   Lifecycle
	log         *slog.Logger

	// What this agent's memory knows of open migrations, by CTID. Nothing in it is needed to go on after a restart of the agent.
	mu      sync.Mutex
	sources map[string]*checkpoint.Dumper
	targets map[string]*checkpoint.Restorer
	tidy    *time.Timer // see over

	extension
}

// Lifecycle is what a migration needs of the orders that the runtime carries out.
type Lifecycle struct {
	Stop func(context.Context, cluster.Container) error
	// Remove removes a copy. With erase, its volumes on shared storage go too.
	Remove func(ctx context.Context, ctid string, epoch cluster.Epoch, erase bool) error
	// Demote and Keep end a copy as Remove does, but make its files a replica as of a time, or set them aside.
	Demote func(ctx context.Context, name cluster.CopyName, since time.Time, needed bool) error
	Keep   func(context.Context, cluster.CopyName) error
	// KeepStaged sets aside volumes that have never been the container's. The caller has its lock.
	KeepStaged func(context.Context, cluster.Container, []storage.Volume) error
	// Forget removes what the host has of a container without a root.
	Forget func(ctid string) error
}

// New starts nothing.
func New(cfg hostconfig.Config, copies *copies.Store, boxes *sandbox.Host, net *hostnet.Links, consoles *console.Client, meters *usage.Meters,
	checkpoints *checkpoint.Engine, standby *standby.Store, lifecycle Lifecycle) *Engine {
	e := &Engine{cfg: cfg, log: cfg.Log, copies: copies, boxes: boxes, net: net, consoles: consoles, meters: meters, checkpoints: checkpoints,
		standby: standby, lifecycle: lifecycle, sources: map[string]*checkpoint.Dumper{}, targets: map[string]*checkpoint.Restorer{}}
	e.extension = hidden.Extend(twinKeeper{e})
	return e
}

func (e *Engine) logOf(a migrate.Attempt) *slog.Logger {
	return e.log.With("ctid", a.Container.CTID, "migration", a.ID)
}

// failed names the step that an error, which may be nil, has happened in.
func failed(step string, a migrate.Attempt, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %s: %w", step, a.Container.CTID, err)
}

// over is called when a move ends, with mu held. If no more come for a while the agent gives back to the host what they took: Go's runtime keeps it for minutes.
func (e *Engine) over() {
	const quiet = 5 * time.Second
	if e.tidy == nil {
		e.tidy = time.AfterFunc(quiet, func() {
			e.mu.Lock()
			open := len(e.sources) + len(e.targets)
			if e.mu.Unlock(); open == 0 { // else one may be frozen, and its end comes here again
				debug.FreeOSMemory()
			}
		})
		return
	}
	e.tidy.Reset(quiet)
}

// source returns the move of this attempt, a new one if the container's last one was another attempt's.
func (e *Engine) source(a migrate.Attempt) *checkpoint.Dumper {
	e.mu.Lock()
	defer e.mu.Unlock()
	if s := e.sources[a.Container.CTID]; s != nil {
		if s.ID() == a.ID {
			return s
		}
		s.Abandon()
	}
	s := e.checkpoints.Dumper(a.ID, a.Container, e.logOf(a))
	s.NewInodes = a.Storage != nil
	if a.Audit {
		s.Audit = checkpoint.AuditRequired
	} else if e.cfg.Audit {
		s.Audit = checkpoint.AuditIfPossible
	}
	e.sources[a.Container.CTID] = s
	return s
}

func (e *Engine) endSource(a migrate.Attempt) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if s := e.sources[a.Container.CTID]; s != nil && s.ID() == a.ID {
		s.Abandon()
		delete(e.sources, a.Container.CTID)
		e.over()
	}
}

// target returns the move of this attempt if it is the container's present one.
func (e *Engine) target(a migrate.Attempt) (t *checkpoint.Restorer, other bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	t = e.targets[a.Container.CTID]
	if t != nil && t.ID() != a.ID {
		return nil, true
	}
	return t, false
}

func (e *Engine) setTarget(a migrate.Attempt, t *checkpoint.Restorer) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if t == nil {
		delete(e.targets, a.Container.CTID)
		e.over()
		return
	}
	e.targets[a.Container.CTID] = t
}

// MemoryUsed implements [migrate.SourceEngine] and [migrate.TargetEngine].
func (e *Engine) MemoryUsed(a migrate.Attempt) (uint64, error) {
	c := a.Container
	if t, _ := e.target(a); t != nil {
		c = a.Arrived()
	}
	used, err := e.checkpoints.MemoryUsed(c)
	return used, failed("memory of", a, err)
}

// Carries implements [migrate.Carrier].
func (e *Engine) Carries() []string { return append(e.checkpoints.Carries(), consolelog.Word) }

// nothing is an empty directory: what is copied of a root that both hosts reach.
func (e *Engine) nothing() string { return filepath.Join(e.cfg.RunDir, "nothing") }
