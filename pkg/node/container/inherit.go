package container

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/inherit"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
)

func (r *Runtime) inheritFile(a migrate.Attempt) string {
	return filepath.Join(r.workDir(a.ID, roleTarget), lazypages.InheritFile)
}

// reserveMemory chooses what restored processes are to begin with, before CRIU is started. Without it they get everything while they run.
func (r *Runtime) reserveMemory(a migrate.Attempt, t *targetMove, memory *pagestore.Store) {
	if _, ok := criu.Library(r.preloadDir()); !ok || memory == nil || memory.LowMemory() {
		return
	}
	limit, most := t.cfg.Cgroups.Resources.Memory, uint64(math.MaxUint64)
	if limit > 0 {
		most = uint64(limit) - uint64(limit)/8 // CRIU needs some for itself
	}
	err := os.MkdirAll(r.workDir(a.ID, roleTarget), 0o700)
	if err == nil {
		t.inherit, err = inherit.New(memory, r.inheritFile(a), most, spareMemory(limit, 0))
	}
	r.inherits(a, t, err)
}

// inherits goes on without what could not be done.
func (r *Runtime) inherits(a migrate.Attempt, t *targetMove, err error) {
	if err != nil {
		r.log.Warn("memory is filled when the container runs", "ctid", a.Container.CTID, "migration", a.ID, "err", err)
		t.dropInherited()
	}
}

// dropInherited lets go of memory that processes are to begin with. What CRIU was told of they get.
func (t *targetMove) dropInherited() {
	t.inherit.Close()
	t.inherit = nil
}

// AwaitMemory implements [migrate.TargetEngine].
func (r *Runtime) AwaitMemory(ctx context.Context, a migrate.Attempt) error {
	defer r.locks.lock(a.Container.CTID)()
	t, _ := r.moves.target(a)
	if t == nil {
		return nil
	}
	t.inherit.Await(ctx)
	err := t.whole.Expect()
	if errors.Is(err, unix.ENOSPC) { // nor will there be room under the freeze
		return fmt.Errorf("images of its memory: %w: enlarge the tmpfs at %s, or choose another target", err, r.cfg.RunDir)
	}
	if err != nil {
		r.log.Debug("images of pages are made under the freeze", "ctid", a.Container.CTID, "migration", a.ID, "err", err)
	}
	return nil
}
