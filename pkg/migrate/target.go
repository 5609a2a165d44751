package migrate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/meminfo"
	"github.com/vzcluster/vzcluster/pkg/migrate/basis"
	"github.com/vzcluster/vzcluster/pkg/migrate/journal"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
)

// TargetConfig is what a target's side needs of its agent.
type TargetConfig struct {
	Engine     TargetEngine
	Dial       func(addr, node string, opts ...grpc.DialOption) (*grpc.ClientConn, error) // to the agent of that very node
	Node       string                                                                     // this node's name
	JournalDir string                                                                     // durable
	ImagesDir  string                                                                     // on a tmpfs: it survives the agent and not the host
	// Notify and Settled: see SourceConfig.
	Notify  func()
	Settled func(ctx context.Context)
	// WaitLease waits until this agent's lease is valid (R2).
	WaitLease func(ctx context.Context) error
	// AddTemplate adds the files of the container's template, which need not be sent. May be nil.
	AddTemplate func(ctx context.Context, a Attempt, l *basis.Library) error
	// ColdStart starts the container from its files if it is wanted to run: its tasks have died after the commit (R9, R11), or did not move.
	ColdStart func(ctx context.Context, a Attempt, epoch cluster.Epoch) error
	Log       *slog.Logger
}

// Target is one attempt's part at the host that the container comes to.
type Target struct {
	runner
	cfg TargetConfig
	j   *journal.Journal
	had map[string]journal.Record
	log *slog.Logger

	prover StartProver // nil: the engine is none

	vote        voteRecord // of what is staged
	memory      comingMemory
	restoreMode restoreMode
	coming      atomic.Uint64          // bytes of memory that the container had when the source connected
	preview     atomic.Pointer[[]byte] // see Previewer
	held        bool                   // restored in this life of the agent
	voted       func()                 // ends the stage that begins with the vote
	taker       *rootcopy.Taker        // set before ready is closed
	ready       chan struct{}
	round       chan struct{} // a running round is on the disk
	armed       chan struct{} // closed when what a restore needs is running
	staged      chan *staging // the stream's end result, once
	over        chan struct{} // closed when Run ends
	serve       serving
	twins       targetTwins
	// Pages that come after the store.
	late                   *fetching // nil: none do, or nobody has begun
	lateTotal, lateMissing atomic.Uint64
	life                   context.Context // of Run
	// stop ends what is done after the commit, once the container is another's. With mu held; nil: nothing is done yet.
	stop context.CancelCauseFunc
}

// staging is what a stream has brought, verified.
type staging struct {
	body   []byte
	tree   rootcopy.Trees
	memory *pagestore.Store // nil: it is in the images
}

// NewTarget begins the attempt, durably and before a byte is accepted (R7), or resumes it from its journal.
func NewTarget(cfg TargetConfig, a Attempt) (*Target, error) {
	t := &Target{cfg: cfg, ready: make(chan struct{}), round: make(chan struct{}, 1), armed: make(chan struct{}), staged: make(chan *staging, 1), over: make(chan struct{})}
	t.memory.more = make(chan struct{}, 1)
	t.memory.room = func(stored, shared uint64) error {
		err := t.checkRoom(max(stored, t.coming.Load()), 0, shared)
		if err != nil {
			t.fail(err) // the source hears only that a stream has ended
		}
		return err
	}
	t.serve.replies = make(chan *vzpb.TransferReply, 4)
	t.prover, _ = cfg.Engine.(StartProver)
	if failpoint.Enabled {
		t.cfg.Engine = targetSteps{cfg.Engine}
	}
	t.init(a, cfg.Notify)
	if t.cfg.Settled == nil {
		t.cfg.Settled = func(context.Context) {}
	}
	if t.cfg.Log == nil {
		t.cfg.Log = slog.Default()
	}
	t.log = t.cfg.Log.With("migration", a.ID, "role", RoleTarget, "ctid", a.Container.CTID)
	path := JournalPath(cfg.JournalDir, a.ID, RoleTarget)
	var err error
	if t.j, t.had, err = openJournal(path, Begin{RoleTarget, a}); err != nil {
		return nil, err
	}
	if len(t.had) == 0 {
		t.logStep(t.log, stepBegin)
	}
	if r, ok := t.had[stepStaged]; ok {
		if err := unmarshal(r.Data, &t.vote); err != nil {
			return nil, &journal.CorruptError{Path: path, Why: err.Error()}
		}
		// Not "held": that restore died with the former agent. It is voted for again once it stands again.
		t.status.Step, t.status.Digest = string(cluster.TargetPrepared), t.vote.Digest
		t.serve.closed = true
	}
	if t.has(stepReleasing) {
		t.former = cluster.PhaseCommitted
	}
	for _, step := range []string{stepLost, stepRunning} {
		if r := t.had[step]; len(r.Data) > 0 {
			if err := unmarshal(r.Data, &t.status.Stats); err != nil {
				return nil, &journal.CorruptError{Path: path, Why: err.Error()}
			}
		}
	}
	for step, end := range map[string]cluster.TargetStep{stepRunning: cluster.TargetRunning, stepDiscarded: cluster.TargetDiscarded} {
		if _, ok := t.had[step]; ok {
			t.status.Step = string(end)
		}
	}
	return t, nil
}

// Forget removes the journal: the masters have closed the record and nobody will ask again.
func (t *Target) Forget() error { return t.j.Remove() }

// Assign hands over the latest assignment. When it returns, nothing that would let the container run here goes on if that is not to be any more.
func (t *Target) Assign(a Assignment) {
	t.runner.Assign(a)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stop != nil && t.overtaken() {
		t.stop(errOvertaken)
	}
}

// Run does the target's part until it is over (nil) or ctx ends. It is called once.
func (t *Target) Run(ctx context.Context) error {
	t.life = ctx
	defer t.endFetch()
	defer func() {
		close(t.over)
		t.serve.mu.Lock()
		complete := t.serve.closed
		t.serve.mu.Unlock()
		if !complete { // else the stream only has to tell the source what became of the attempt
			t.closeTree()
		}
	}()
	switch {
	case t.has(stepRunning), t.has(stepDiscarded):
		return nil
	case t.has(stepReleasing):
		// Committed, and something may have run: there is only one way on (R9).
		if _, err := t.until(ctx, func(m cluster.Migration) bool { return m.Phase.Decided() }); err != nil {
			return err
		}
		return t.settle(ctx)
	}
	err := t.runPhases(ctx, []phase{
		{cluster.PhasePrepare, t.prepare},
		{cluster.PhaseCopy, t.arm},
		{cluster.PhaseSwitch, t.hold},
	})
	if err != nil {
		return err
	}
	return t.settle(ctx)
}

func (t *Target) has(step string) bool { _, ok := t.had[step]; return ok }

func (t *Target) append(ctx context.Context, step string, data any) error {
	if err := failpoint.Do(ctx, failpoint.Journal(RoleTarget, step), func() error { return t.j.Append(step, data) }); err != nil {
		return err
	}
	t.had[step] = journal.Record{Step: step}
	t.logStep(t.log, step)
	return nil
}

func (t *Target) images() string { return filepath.Join(t.cfg.ImagesDir, t.attempt.ID) }

func (t *Target) memoryFile() string { return t.images() + ".memory" }

func (t *Target) consoleDir() string { return t.images() + ".console" }

// prepare reserves, and opens the door for the stream.
func (t *Target) prepare(ctx context.Context, a Assignment) error {
	if t.has(stepStaged) {
		return nil
	}
	if a.Migration.Phase == cluster.PhaseSwitch {
		return errors.New("the agent was restarted before everything had arrived")
	}
	end := t.watch.begin(StagePrepare)
	defer end()
	taker, err := t.reserve(ctx)
	if err != nil {
		return err
	}
	if t.live() { // the restore is its proof
		err = t.checkNetworks()
	} else {
		err = t.tryStart(ctx, false)
	}
	if err != nil {
		return err
	}
	t.taker = taker
	close(t.ready)
	end()
	t.set(func(s *Status) { s.Step = string(cluster.TargetPrepared) })
	return nil
}

// basis finds what need not be sent. Without it more is sent, and that is all.
func (t *Target) basis(ctx context.Context) *basis.Library {
	l := basis.New()
	if t.cfg.AddTemplate != nil {
		if err := t.cfg.AddTemplate(ctx, t.attempt, l); err != nil {
			t.log.Warn("files of the template are sent, too", "err", err)
		}
	}
	if err := t.cfg.Engine.AddFormer(ctx, t.attempt, l); err != nil {
		t.log.Warn("files of earlier attempts are sent, too", "err", err)
	}
	return l
}

// arm starts what a restore will need while the container still runs at the source: once the first round is here, since what is mounted
// has to be there, or at the latest at the switch. Without a restore it tries the start, right before the source stops the container.
func (t *Target) arm(ctx context.Context, _ Assignment) error {
	if !t.has(stepStaged) {
		if err := t.awaitSwitch(ctx, t.round); err != nil {
			return err
		}
	}
	if t.live() {
		if err := t.awaitSize(ctx); err != nil {
			return err
		}
		if err := t.settleRestoreMode(ctx); err != nil {
			return err
		}
		end := t.watch.begin(StageArm)
		defer end()
		if err := t.cfg.Engine.Prepare(ctx, t.attempt, t.memory.coming()); err != nil {
			return fmt.Errorf("prepare: %w", err)
		}
		t.expect(ctx)
		end()
		if err := t.fill(ctx); err != nil {
			return err
		}
		if err := t.checkNetworks(); err != nil { // the copy may have taken long
			return err
		}
	} else {
		if err := t.awaitSwitch(ctx, nil); err != nil {
			return err
		}
		end := t.watch.begin(StageArm)
		defer end()
		if err := t.tryStart(ctx, true); err != nil {
			return err
		}
	}
	close(t.armed)
	return nil
}

// awaitSize keeps a container from being taken for a small one because little of its memory has come yet.
func (t *Target) awaitSize(ctx context.Context) error {
	for !t.has(stepStaged) && !t.memory.sized() {
		if switching, _ := t.switching(); switching {
			break
		}
		if err := t.awaitSwitch(ctx, t.memory.more); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// fillLimit is how long the source waits at most until the memory that it has sent is in place. It must be less than armedLimit.
const fillLimit = 8 * time.Second

// fill waits for what would else be left for the time when the container runs here. Nothing depends on it. After a post-copy nothing is in place anyway.
func (t *Target) fill(ctx context.Context) error {
	if t.has(stepStaged) || t.mode() == cluster.ModePostCopy {
		return nil
	}
	if err := t.awaitSwitch(ctx, nil); err != nil { // until then more is coming
		return err
	}
	defer t.watch.begin(StageFill)()
	limit, cancel := context.WithTimeout(ctx, fillLimit)
	defer cancel()
	if err := t.cfg.Engine.AwaitMemory(limit, t.attempt); err != nil {
		return err
	}
	return ctx.Err()
}

// switching tells whether the switch has begun. changed is closed with the next assignment.
func (t *Target) switching() (_ bool, changed <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return phaseRank[t.latest.Migration.Phase] >= phaseRank[cluster.PhaseSwitch], t.changed
}

// awaitSwitch waits for the switch, or for earlier.
func (t *Target) awaitSwitch(ctx context.Context, earlier <-chan struct{}) error {
	for {
		switching, changed := t.switching()
		if switching {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-earlier:
			return nil
		case <-changed:
		}
	}
}

// hold restores what has come and holds it before its first instruction; then it votes.
func (t *Target) hold(ctx context.Context, _ Assignment) error {
	var tree rootcopy.Trees
	var memory *pagestore.Store
	if t.has(stepStaged) {
		var err error
		if memory, err = t.verifyAgain(); err != nil {
			return err
		}
	} else {
		st, err := t.arrival(ctx)
		if err != nil {
			return err
		}
		t.vote = voteRecord{Digest: DigestOf(st.body), Manifest: st.body}
		tree, memory = st.tree, st.memory
		defer t.endTree() // nothing more is written into it
	}
	if err := t.restore(ctx, tree, memory); err != nil {
		return err
	}
	t.held, t.voted = true, t.watch.begin(StageCommit)
	t.set(func(s *Status) { s.Step, s.Digest = string(cluster.TargetHeld), t.vote.Digest })
	t.reply(&vzpb.TransferReply{Part: &vzpb.TransferReply_Held{Held: &vzpb.TransferHeld{Digest: t.vote.Digest}}})
	return nil
}

// arrival waits until everything is here. A source that has voted has given all to its connection and looks after it no more: what was on the way
// when that broke will never come.
func (t *Target) arrival(ctx context.Context) (*staging, error) {
	for {
		t.mu.Lock()
		shipped, changed := t.latest.Migration.From.Step == cluster.SourceShipped, t.changed
		t.mu.Unlock()
		var ended chan struct{}
		if shipped {
			t.serve.mu.Lock()
			ended = t.serve.done
			t.serve.mu.Unlock()
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case st := <-t.staged:
			return st, nil
		case <-changed:
		case <-ended:
			select {
			case st := <-t.staged:
				return st, nil
			default:
			}
			if err := t.failed(); err != nil { // it was ended here, for a reason
				return nil, err
			}
			return nil, errors.New("the connection to the source was lost before everything had arrived")
		}
	}
}

// restore restores, and beside that makes durable what a vote promises: the files, and the journal's word that they are complete. That is soon done, and so
// begins when the restore has begun: until then it would only be in its way.
func (t *Target) restore(ctx context.Context, tree rootcopy.Trees, memory *pagestore.Store) error {
	if err := t.beginFetch(); err != nil {
		return err
	}
	g, gctx := errgroup.WithContext(ctx)
	started := make(chan struct{})
	begun := closer(started)
	if t.live() {
		g.Go(func() error {
			defer begun()
			defer t.watch.begin(StageRestore)()
			if err := t.restoreOrUpdate(gctx, memory, begun); err != nil {
				return fmt.Errorf("restore: %w", markAudit(gctx, err))
			}
			return nil
		})
	} else {
		begun()
	}
	if tree != nil {
		g.Go(func() error {
			<-started
			defer t.watch.begin(StageSync)()
			if err := failpoint.Do(gctx, failpoint.TargetSync, func() error { return t.taker.Commit(gctx) }); err != nil {
				return err
			}
			return t.journalVote(gctx)
		})
	}
	g.Go(func() error {
		<-started
		return t.checkNetworks()
	})
	g.Go(func() error {
		<-started
		file := filepath.Join(t.consoleDir(), consoleLog)
		if _, err := os.Stat(file); err != nil {
			return nil // it had none, or it was taken over already
		}
		return t.cfg.Engine.ImportConsoleLog(gctx, t.attempt, file)
	})
	return g.Wait()
}

// verifyAgain compares the images that a former life of this agent received with the manifest that it journalled, and returns the memory that
// came beside them, if it did.
func (t *Target) verifyAgain() (*pagestore.Store, error) {
	defer t.watch.begin(StageVerify)()
	m, err := t.votedManifest()
	if err != nil {
		return nil, err
	}
	files, err := readFiles(t.images(), m.Files)
	sleepers, failed := readSleepers(t.sleepersDir())
	if err = errors.Join(err, failed); err != nil {
		return nil, fmt.Errorf("the images are gone: %w", err)
	}
	files = append(files, sleepers...)
	for _, f := range m.Files {
		if f.Set == SetConsole {
			files = append(files, f)
		}
	}
	if err := m.verify(t.attempt, t.cfg.Node, m.Rootfs, files); err != nil || !m.Memory {
		return nil, err
	}
	store, err := t.memory.reopen(t.memoryFile())
	if free, unknown := meminfo.Free(); err == nil && unknown == nil && free < store.Bytes()+roomSlack {
		store.SetLowMemory()
	}
	return store, err
}

// closeTree ends the stream and lets go of the trees.
func (t *Target) closeTree() {
	if t.taker == nil {
		return
	}
	t.stopServing()
	t.endTree()
}

func (t *Target) endTree() {
	if err := t.taker.Close(); err != nil {
		t.log.Warn("the end of the transfer", "err", err)
	}
}

func (t *Target) imageLimit() uint64 {
	spec := t.attempt.Container.Spec
	if spec.Limits().MemoryBytes == 0 {
		return math.MaxInt64
	}
	return spec.Resources.MemoryBytes + spec.SwapBytes + imageSlack
}

const (
	imageSlack = 256 << 20 // bytes of CRIU's own records, and of console output
)
