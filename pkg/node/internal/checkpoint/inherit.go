package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/inherit"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
)

func (t *Restorer) inheritFile() string {
	return filepath.Join(t.workDir(t.id, roleTarget), lazypages.InheritFile)
}

// reserveMemory chooses what restored processes are to begin with, before CRIU is started. Without it they get everything while they run.
func (t *Restorer) reserveMemory(memory *pagestore.Store) {
	if !t.has(criu.FeatureInheritedMemory) || memory == nil || memory.LowMemory() {
		return
	}
	limit, most := t.memoryLimit(), uint64(math.MaxUint64)
	if limit > 0 {
		most = uint64(limit) - uint64(limit)/8 // CRIU needs some for itself
	}
	err := os.MkdirAll(t.workDir(t.id, roleTarget), 0o700)
	if err == nil {
		t.inherit, err = inherit.New(memory, t.inheritFile(), most, spareMemory(limit, 0))
	}
	t.inherits(err)
}

// inherits goes on without what could not be done.
func (t *Restorer) inherits(err error) {
	if err != nil {
		t.log.Warn("memory is filled when the container runs", "err", err)
		t.dropInherited()
	}
}

// dropInherited lets go of memory that processes are to begin with. What CRIU was told of they get.
func (t *Restorer) dropInherited() {
	t.inherit.Close()
	t.inherit = nil
}

// AwaitMemory waits until [Restorer.MakeAhead] has caught up, or ctx ends. It is an error if there is no room for the memory.
func (t *Restorer) AwaitMemory(ctx context.Context) error {
	t.inherit.Await(ctx)
	t.shared.segments.Await(ctx)
	err := t.whole.Expect()
	if errors.Is(err, unix.ENOSPC) { // nor will there be room under the freeze
		return fmt.Errorf("images of its memory: %w: enlarge the tmpfs at %s, or choose another target", err, t.cfg.RunDir)
	}
	if err != nil {
		t.log.Debug("images of pages are made under the freeze", "err", err)
	}
	return nil
}
