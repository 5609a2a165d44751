// Package checkpoint saves the processes of a container with CRIU, and brings them back: a [Dumper] freezes and dumps, a [Restorer]
// restores and holds. It does not know why: a migration, a suspension and a snapshot use it alike.
//
// Nothing in the agent's memory is needed to go on after its restart. What counts is in the kernel: the freezer, the bridge port, CRIU.
package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/checkpoint-restore/go-criu/v7/rpc"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostnet"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

const (
	// criuLimit bounds any one operation of CRIU, so that one that hangs (a truncated image does that) ends without an operator.
	// The migration's own deadline is shorter and comes by the context.
	criuLimit = 10 * time.Minute
	// settleLimit is how long CRIU may stand still after the verdict, or take to end.
	settleLimit = 20 * time.Second
	// ghostLimit is the most that CRIU allows an open but deleted file, in bytes. Preflight applies the container's own limit.
	ghostLimit = 1<<32 - 1
	// drain is how long the frame holder lives on after its frames were put back: frames may still be on their way into it.
	drain = 200 * time.Millisecond
)

const (
	roleSource = "src"
	roleTarget = "dst"
)

const leftFile = memory.LeftFile

// ErrLost says that restored tasks have died before they could be released.
var ErrLost = errors.New("its processes are gone")

// Engine runs CRIU on one host.
type Engine struct {
	cfg   hostconfig.Config
	log   *slog.Logger
	boxes *sandbox.Host
	net   *hostnet.Links
	looks sync.Map // a *turn.Turn for each CTID: see look
}

// New starts nothing.
func New(cfg hostconfig.Config, boxes *sandbox.Host, net *hostnet.Links) *Engine {
	return &Engine{cfg: cfg, log: cfg.Log, boxes: boxes, net: net}
}

// job is one dump or restore. Its id names its files, so that nothing late or repeated of another job can touch them.
type job struct {
	*Engine
	id  string
	c   cluster.Container
	log *slog.Logger
}

// ID is the name that the job was given.
func (j *job) ID() string { return j.id }

// logCRIUTime logs CRIU's share of the downtime.
func (j *job) logCRIUTime(op string, w *criu.Worker) {
	j.log.Info("criu's own time", "op", op, "took", w.OwnTime())
}

// ImageDir has the images of a job while they are in memory; with the empty id, those of all jobs.
func (e *Engine) ImageDir(id string) string { return filepath.Join(e.cfg.RunDir, "images", id) }

func (e *Engine) workBase() string { return filepath.Join(e.cfg.RunDir, "criu") }

// workDir is where CRIU's log and pid file of one job's dump or restore are.
func (e *Engine) workDir(id, role string) string {
	return filepath.Join(e.workBase(), id+"."+role)
}

// worker makes the work directory and starts CRIU, after what an earlier agent left of it is dead.
func (e *Engine) worker(ctx context.Context, id, role string, cfg criu.Config) (*criu.Worker, error) {
	dir := e.workDir(id, role)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if err := criu.KillStale(ctx, dir); err != nil {
		return nil, err
	}
	if err := errors.Join(criu.HoldPerf(), criu.WidenPipes()); err != nil {
		e.log.Debug("dumps and restores are slower than they could be", "err", err)
	}
	cfg.Path, cfg.Dir, cfg.Without = e.cfg.CRIU, dir, turnedOff()
	return criu.Start(cfg)
}

// endWork kills a worker that an earlier agent left and removes the job's work directory.
func (e *Engine) endWork(ctx context.Context, id, role string) error {
	if role == roleAhead && e.aheadLives(id) {
		return nil // its client or a later Sweep removes it
	}
	dir := e.workDir(id, role)
	if err := criu.KillStale(ctx, dir); err != nil {
		return err
	}
	return os.RemoveAll(dir)
}

// awaitWork waits until the worker of an earlier agent has ended, and kills it when it does not.
func (e *Engine) awaitWork(ctx context.Context, id, role string) error {
	dir := e.workDir(id, role)
	wait, cancel := context.WithTimeout(ctx, settleLimit)
	defer cancel()
	if err := criu.AwaitStale(wait, dir); err == nil {
		return os.RemoveAll(dir)
	}
	return e.endWork(ctx, id, role)
}

// Sweep does endWork for every job that is not in keep, and removes its images.
func (e *Engine) Sweep(ctx context.Context, keep map[string]bool) error {
	es, err := os.ReadDir(e.workBase())
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("sweep criu's directories: %w", err)
	}
	var errs []error
	for _, entry := range es {
		ext := filepath.Ext(entry.Name())
		if id := strings.TrimSuffix(entry.Name(), ext); ext != "" && !keep[id] {
			errs = append(errs, e.endWork(ctx, id, ext[1:]))
		}
	}
	return errors.Join(append(errs, sys.RemoveEntries(e.ImageDir(""), func(name string) bool {
		id, _, _ := strings.Cut(name, ".")
		return keep[id]
	}))...)
}

// imageFiles are the two directories that CRIU is told of. It opens them by way of this process.
type imageFiles struct{ images, work *os.File }

func openImageFiles(images, work string) (*imageFiles, error) {
	i, err := os.Open(images)
	if err != nil {
		return nil, err
	}
	w, err := os.Open(work)
	if err != nil {
		i.Close()
		return nil, err
	}
	return &imageFiles{i, w}, nil
}

func (f *imageFiles) close() {
	f.images.Close()
	f.work.Close()
}

// commonOpts are what dump and restore have to agree on.
//
// The network namespace is made anew and empty (EmptyNs): what a foreign one costs CRIU is most of the whole, and only a namespace that
// belongs to the restored user namespace lets it restore TCP; we fill it ourselves. The network is fenced by us, so CRIU locks nothing.
// Tasks are born in the cgroups that CRIU was put into, so it manages none.
func commonOpts(f *imageFiles) *rpc.CriuOpts {
	return &rpc.CriuOpts{
		ImagesDirFd:       proto.Int32(int32(f.images.Fd())),
		WorkDirFd:         proto.Int32(int32(f.work.Fd())),
		TcpEstablished:    proto.Bool(true),
		FileLocks:         proto.Bool(true),
		ExtUnixSk:         proto.Bool(true),
		LinkRemap:         proto.Bool(true),
		GhostLimit:        proto.Uint32(ghostLimit),
		OrphanPtsMaster:   proto.Bool(true),  // the console
		EnableFs:          []string{"ramfs"}, // see package mounts
		ManageCgroups:     proto.Bool(true),
		ManageCgroupsMode: rpc.CriuCgMode_IGNORE.Enum(),
		NetworkLock:       rpc.CriuNetworkLockMethod_SKIP.Enum(),
		CpuCap:            proto.Uint32(0), // the coordinator has compared the hosts
		EmptyNs:           proto.Uint32(unix.CLONE_NEWNET),
	}
}

// has tells whether the CRIU that is installed now has a feature.
func (e *Engine) has(feature string) bool { return slices.Contains(criu.Features(e.cfg.CRIU), feature) }

// Probe tells why containers can't be moved live, or with which CRIU.
func (e *Engine) Probe(ctx context.Context) (criu.Info, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(e.cfg.RunDir, &st); err != nil {
		return criu.Info{}, fmt.Errorf("statfs %s: %w", e.cfg.RunDir, err)
	}
	if st.Type != unix.TMPFS_MAGIC {
		return criu.Info{}, fmt.Errorf("%s is not on a tmpfs, and the memory of containers, with their secrets, must not get onto a disk: "+
			"mount a tmpfs there before the agent starts", e.cfg.RunDir)
	}
	return criu.Probe(ctx, e.cfg.CRIU)
}
