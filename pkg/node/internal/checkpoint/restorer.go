package checkpoint

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/checkpoint-restore/go-criu/v7/rpc"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/inherit"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostnet"
	"github.com/vzcluster/vzcluster/pkg/node/internal/monitor"
	"github.com/vzcluster/vzcluster/pkg/node/internal/prepared"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

// Restorer is a restore that waits for its request, or for the verdict. It dies with the agent: CRIU then kills what it restored.
type Restorer struct {
	job
	box       *sandbox.Box
	worker    *criu.Worker
	small     bool              // it has so little private memory that all of it is restored at once
	pages     *lazypages.Keeper // nil: it is small, or this host can't do that
	whole     *lazypages.Whole  // then
	endBegin  func()            // ends the beginning of images, and waits for it
	shared    sharedMemory
	inherit   *inherit.Memory
	carry     *carry.Target
	twins     *standing     // nil: the restore is an ordinary one, or they are up to date
	files     *imageFiles   // where CRIU reads the images
	images    string        // the directory that this CRIU waits for images in
	inventory *os.File      // the FIFO there
	opts      *rpc.CriuOpts // that it has already
	// writePages completes the images, see [lazypages.Keeper.Plan]; nil: they are complete.
	writePages func() error
	// neighbours are those that the container knew at the source.
	neighbours []network.Neighbour

	// Released: the tasks are not held any more, and the restorer is of no further use.
	Released bool

	holds     bool               // CRIU waits for LetGo, not for the verdict
	held      chan struct{}      // closed when every task is parked
	unplugged int                // releases that failed for its network alone
	verdict   chan error         // nil lets them run
	kill      context.CancelFunc // ends the restore and kills what it made
	result    chan error         // of CRIU, once
}

// Restorer sets the container's resources up, and has CRIU wait for images. memory is what has come of it so far, and may still grow; nil:
// that is not known. After an error, clean the container up.
func (e *Engine) Restorer(ctx context.Context, id string, b *sandbox.Box, memory *pagestore.Store, log *slog.Logger) (t *Restorer, err error) {
	t = &Restorer{job: job{e, id, b.Container, log}, box: b, endBegin: func() {}, held: make(chan struct{}), verdict: make(chan error, 1), result: make(chan error, 1)}
	if err := criu.ProbeKernel(ctx, e.cfg.CRIU); err != nil {
		return nil, err
	}
	if err := b.SetUp(ctx); err != nil {
		return nil, err
	}
	if n, ok := e.net.Of(b.Container); ok {
		t.forgetConnections(n)
	}
	if t.carry, err = carry.Prepare(e.guest(b, stableUnless(false)), append(e.units(b), e.auditUnit(b))); err != nil {
		return nil, err
	}
	if t.has(criu.FeaturePrepared) {
		t.shared.prepared = prepared.New(b.IDBase, b.DeviceDir())
		if err := t.shared.prepared.MakeNamespaces(t.boxes.SetApart); err != nil {
			t.log.Warn("namespaces are made under the freeze", "err", err)
		}
	}
	if t.small = small(memory); !t.small {
		t.reserveMemory(memory)
	}
	if err := t.startRestorer(ctx); err != nil {
		t.dropInherited()
		return nil, err
	}
	if !t.small {
		if err := t.keepLazyPages(ctx); err != nil {
			if memory.LowMemory() {
				t.End()
				return nil, fmt.Errorf("its memory does not fit twice, and cannot be restored lazily here: %w", err)
			}
			t.log.Warn("memory can't be restored lazily here", "err", err)
			t.dropInherited() // CRIU brings all of it
		}
	}
	if err := t.prepareRestore(ctx, memory); err != nil {
		t.End()
		return nil, err
	}
	if t.small {
		t.beginImages()
	}
	return t, nil
}

// forgetConnections is for both hosts: the source knows leased addresses, and the target may have been left in a crash or under an older agent.
func (j job) forgetConnections(n network.Interfaces) {
	if err := hostnet.ForgetConnections(n); err != nil {
		j.log.Warn("a stateful firewall on this host may break the connections of a container that returns", "err", err)
	}
}

// Restoring tells whether Restore has made a process.
func (t *Restorer) Restoring() bool { return t.box.Init != 0 }

// MakeAhead puts the memory that has come so far where the restored processes will have it. It may be repeated.
func (t *Restorer) MakeAhead(memory *pagestore.Store) {
	if t.kill != nil {
		return
	}
	t.followShared(memory)
	t.inherits(t.inherit.Fill(t.worker.Pid()))
}

// memoryLimit is -1 for none.
func (t *Restorer) memoryLimit() int64 { return cgroup.Resources(t.c.Spec).Memory }

func (t *Restorer) startRestorer(ctx context.Context) (err error) {
	parent := monitor.Config{StatusFile: t.boxes.StatusFile(t.c.CTID), Cgroups: cgroup.Dirs(t.box.Cgroups), NewCgroupNS: true}
	cfg := criu.Config{Move: t.boxes.SetApart, Hold: true, ShareFilter: true, Spawn: func(cmd *exec.Cmd) (int, func(), error) { return monitor.Start(parent, cmd) }}
	if t.inherit != nil {
		cfg.Inherit = t.inheritFile()
	}
	t.worker, err = t.job.worker(ctx, t.id, roleTarget, cfg)
	return err
}

const inventoryImage = "inventory.img"

// prepareRestore gives CRIU its request before there are images. It returns when CRIU waits for the first one that it reads, which is a FIFO.
func (t *Restorer) prepareRestore(ctx context.Context, memory *pagestore.Store) error {
	var err error
	if t.pages != nil {
		t.images = t.pages.Images()
	} else {
		if t.whole, err = lazypages.NewWhole(t.workDir(t.id, roleTarget), memory); err != nil {
			return err
		}
		t.images = t.whole.Images()
	}
	if err := unix.Mkfifo(filepath.Join(t.images, inventoryImage), 0o600); err != nil {
		return fmt.Errorf("mkfifo: %w", err)
	}
	if t.opts, err = t.restoreOptions(t.images, t.pages != nil); err != nil {
		return err
	}
	if err := t.worker.PrepareRestore(t.opts); err != nil {
		return err
	}
	t.inventory, err = t.worker.AwaitReading(ctx, filepath.Join(t.images, inventoryImage))
	return err
}

// awaitFinished waits, after Restore, until every held thread is as it will run: see [criu.Worker.AwaitFinished]. It needs [criu.FeatureHold].
func (t *Restorer) awaitFinished(ctx context.Context) error { return t.worker.AwaitFinished(ctx) }

// restoreOptions opens the images for CRIU, and says how they are to be restored.
func (t *Restorer) restoreOptions(dir string, lazy bool) (*rpc.CriuOpts, error) {
	if t.files != nil {
		t.files.close()
	}
	var err error
	if t.files, err = openImageFiles(dir, t.workDir(t.id, roleTarget)); err != nil {
		return nil, err
	}
	opts := commonOpts(t.files)
	opts.Root = proto.String(t.boxes.Entrance(t.c.CTID))
	opts.EvasiveDevices = proto.Bool(true)
	opts.ShellJob = proto.Bool(true) // else an open console must be a controlling terminal; init leads its session, so nothing else changes
	opts.LazyPages = proto.Bool(lazy)
	for key, source := range t.externalSources() {
		opts.ExtMnt = append(opts.ExtMnt, &rpc.ExtMountMap{Key: proto.String(key), Val: proto.String(source)})
	}
	return opts, nil
}

// End kills the worker and everything that it restored, and waits for that.
func (t *Restorer) End() {
	if t.twins != nil {
		t.twins.Close()
	}
	t.endBegin()
	t.whole.Close()
	t.shared.close()
	t.dropInherited()
	if t.kill != nil {
		t.kill()
	}
	t.worker.Kill()
	t.inventory.Close()
	if t.kill == nil && t.files != nil { // else they are closed when the restore has ended
		t.files.close()
	}
	if t.kill != nil {
		select {
		case <-t.result:
		case <-time.After(settleLimit):
		}
	}
	t.carry.Close()
	t.endLazyPages()
}

// EndRestore kills what a former agent's restore has left, and removes its files.
func (e *Engine) EndRestore(ctx context.Context, id string) error {
	return e.endWork(ctx, id, roleTarget)
}
