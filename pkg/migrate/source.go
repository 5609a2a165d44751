package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/internal/hidden"
	"github.com/vzcluster/vzcluster/pkg/migrate/journal"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// SourceConfig is what a source's side needs of its agent.
type SourceConfig struct {
	Engine     SourceEngine
	Dial       func(addr, node string, opts ...grpc.DialOption) (*grpc.ClientConn, error) // to the agent of that very node
	JournalDir string                                                                     // durable
	ImagesDir  string                                                                     // on a tmpfs, since memory images hold secrets
	// Notify is called when Status has something new that should be reported at once. It must not block.
	Notify func()
	// Settled is called after the side's last action, before its last step is shown in Status: the agent looks at the container first, so
	// that one report never tells of the step and of the state before it. May be nil.
	Settled func(ctx context.Context)
	// Quiesce is called before the freeze: nobody may enter the container from then on. An error is a wish to abort. May be nil.
	Quiesce func() error
	// SendSnapshots copies the container's snapshots to the target. It is repeated after [rootcopy.ErrBroken]. May be nil.
	SendSnapshots func(ctx context.Context, c cluster.Container, a Assignment, sent func(bytes int)) error
	// WaitLease waits until this agent's lease is valid: without one nothing is frozen.
	WaitLease func(ctx context.Context) error
	Streams   int // of the transfer; see rootcopy.Config
	Log       *slog.Logger
}

// Source is one attempt's part at the host that the container leaves.
type Source struct {
	runner
	cfg SourceConfig
	j   *journal.Journal
	had map[string]journal.Record // what an earlier life of the agent did
	log *slog.Logger

	out *rootcopy.Client // nil: not yet. Set with mu held, since Status looks at it
	// Closed by the target's word. nil: nobody listens.
	armed     chan struct{} // it is ready to restore
	announced chan struct{} // the container's address has been announced there
	released  chan struct{} // the container runs there
	rounds    []Round
	final     func() (rootcopy.Sent, error) // waits for the last round of files; nil: it has not begun
	mem       precopy
	post      bool                           // what changes in memory is left here, and goes when the container runs there
	copying   atomic.Pointer[memoryProgress] // nil: no round of memory is under way
	twins     sourceTwins
	sleepers  []File // the sum of their images, if this connection has sent any
	early     []File // images that were sent during the dump
	frozen    time.Time
	hasty     atomic.Bool    // it stands still, and nobody has asked for a long freeze: the masters' deadline counts
	way       headway        // with mu held
	snapshots *vzpb.Progress // with mu held; nil: none are sent
	listed    atomic.Uint64  // pieces of the target's listing
	ladder    *ladder        // nil: no round was made yet
	census    Census         // zero: the engine takes none
	resumed   bool           // an earlier life of the agent began the attempt
	unlinked  uint64         // bytes: see Carrier
	stats     cluster.MigrationStats
	withdraw  func() // see VolumeSource.Offer
}

// NewSource begins the attempt, durably, or resumes it from its journal.
func NewSource(cfg SourceConfig, a Attempt) (*Source, error) {
	s := &Source{cfg: cfg}
	if failpoint.Enabled {
		s.cfg.Engine = sourceSteps{cfg.Engine}
	}
	s.init(a, cfg.Notify)
	if s.cfg.Settled == nil {
		s.cfg.Settled = func(context.Context) {}
	}
	if s.cfg.Quiesce == nil {
		s.cfg.Quiesce = func() error { return nil }
	}
	if s.cfg.Log == nil {
		s.cfg.Log = slog.Default()
	}
	s.log = s.cfg.Log.With("migration", a.ID, "role", RoleSource, "ctid", a.Container.CTID)
	var err error
	s.j, s.had, err = openJournal(JournalPath(cfg.JournalDir, a.ID, RoleSource), Begin{RoleSource, a})
	if err != nil {
		return nil, err
	}
	if s.resumed = len(s.had) > 0; !s.resumed {
		s.logStep(s.log, stepBegin)
	}
	if r, ok := s.had[stepShipped]; ok {
		var v voteRecord
		if err := unmarshal(r.Data, &v); err != nil {
			return nil, &journal.CorruptError{Path: JournalPath(cfg.JournalDir, a.ID, RoleSource), Why: err.Error()}
		}
		s.status.Step, s.status.Digest, s.status.Stats = string(cluster.SourceShipped), v.Digest, v.Stats
	}
	for step, end := range map[string]cluster.SourceStep{stepThawed: cluster.SourceThawed, stepDestroyed: cluster.SourceDestroyed} {
		if _, ok := s.had[step]; ok {
			s.status.Step = string(end)
		}
	}
	return s, nil
}

func unmarshal(raw []byte, v any) error {
	if len(raw) == 0 {
		return errors.New("record without data")
	}
	return json.Unmarshal(raw, v)
}

// Forget removes the journal: the masters have closed the record and nobody will ask again.
func (s *Source) Forget() error { return s.j.Remove() }

// Status is what is to be reported now, the progress of the copy included.
func (s *Source) Status() Status {
	st := s.runner.Status()
	if st.Step == string(cluster.SourcePrepared) || st.Step == string(cluster.SourceCopied) {
		st.Progress, st.Advancing = s.progress()
	}
	return st
}

// Run does the source's part until it is over (nil) or ctx ends. It is called once.
func (s *Source) Run(ctx context.Context) error {
	if s.over() {
		return nil
	}
	defer s.closeMemory() // at the very end: it holds the processes up for a moment
	defer s.endOffer(ctx)
	defer s.disconnect()
	var err error
	switch {
	case s.has(stepShipped):
		// R3: voted, so only the verdict counts.
		_, err = s.until(ctx, func(m cluster.Migration) bool { return m.Phase.Decided() })
	case s.has(stepFreezing):
		// Nobody knows how far the dump came and whether the tasks are frozen: the masters abort, and then it thaws (R3).
		s.fail(errors.New("the agent was restarted while the container was being frozen"))
		fallthrough
	default:
		err = s.runPhases(ctx, []phase{
			{cluster.PhasePrepare, s.prepare},
			{cluster.PhaseCopy, s.copy},
			{cluster.PhaseSwitch, s.switchOver},
		})
	}
	if err != nil {
		return err
	}
	return s.settle(ctx)
}

func (s *Source) has(step string) bool { _, ok := s.had[step]; return ok }

func (s *Source) over() bool { return s.has(stepThawed) || s.has(stepDestroyed) }

func (s *Source) append(ctx context.Context, step string, data any) error {
	if err := failpoint.Do(ctx, failpoint.Journal(RoleSource, step), func() error { return s.j.Append(step, data) }); err != nil {
		return err
	}
	s.had[step] = journal.Record{Step: step}
	s.logStep(s.log, step)
	return nil
}

func (s *Source) prepare(ctx context.Context, _ Assignment) error {
	end := s.watch.begin(StagePrepare)
	defer end()
	if err := s.offer(ctx); err != nil {
		return err
	}
	if s.live() {
		if err := s.cfg.Engine.Preflight(ctx, s.attempt); err != nil {
			return err
		}
		if err := s.checkRoom(s.mode() != cluster.ModeStopCopy); err != nil {
			return err
		}
	}
	end()
	s.set(func(st *Status) { st.Step = string(cluster.SourcePrepared) })
	return nil
}

// settle carries out the verdict.
func (s *Source) settle(ctx context.Context) error {
	switch s.Phase() {
	case cluster.PhaseAborting, cluster.PhaseFailed:
		return s.abort(ctx)
	}
	// Committed: this copy is dead. It stays frozen, and its network cut, until the target runs (R10).
	if s.live() {
		if err := s.untilDone(ctx, s.announced); err != nil {
			return err
		}
		if err := s.insist(ctx, "forward held frames", func(ctx context.Context) error { return s.cfg.Engine.Forward(ctx, s.attempt) }); err != nil {
			return err
		}
	}
	if err := s.untilDone(ctx, s.released); err != nil {
		return err
	}
	if !s.frozen.IsZero() { // else it was frozen in a former life of the agent
		s.stats.Frozen = time.Since(s.frozen)
		stats := s.watch.withRounds(s.stats)
		s.set(func(st *Status) { st.Stats = &stats })
	}
	if _, err := s.until(ctx, func(m cluster.Migration) bool { return m.Phase == cluster.PhaseDone }); err != nil {
		return err
	}
	end := s.watch.begin(StageDestroy)
	if err := s.insist(ctx, "destroy", s.retire); err != nil {
		return err
	}
	end()
	return s.finish(ctx, stepDestroyed, cluster.SourceDestroyed)
}

// abort thaws: on the verdict about this very attempt, and on nothing else (R3).
func (s *Source) abort(ctx context.Context) error {
	end := s.watch.begin(StageThaw)
	if s.live() { // else the masters have ordered its start anew: see [Apply]
		if err := s.insist(ctx, "thaw", func(ctx context.Context) error { return s.cfg.Engine.Thaw(ctx, s.attempt) }); err != nil {
			return err
		}
	}
	end()
	s.disconnect()
	return s.finish(ctx, stepThawed, cluster.SourceThawed)
}

// untilDone waits for a word of the target's on the stream, or for the masters' that the container runs there.
func (s *Source) untilDone(ctx context.Context, word <-chan struct{}) error {
	for {
		s.mu.Lock()
		done, changed := s.latest.Migration.Phase == cluster.PhaseDone, s.changed
		s.mu.Unlock()
		select {
		case <-word:
			done = true
		default:
		}
		if done {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-word:
		}
	}
}

func (s *Source) finish(ctx context.Context, step string, end cluster.SourceStep) error {
	if err := os.RemoveAll(filepath.Join(s.cfg.ImagesDir, s.attempt.ID)); err != nil {
		s.log.Warn("checkpoint images were not removed", "err", err)
	}
	s.endOffer(ctx)
	if err := s.append(ctx, step, nil); err != nil {
		return err
	}
	s.cfg.Settled(ctx)
	stats := s.watch.withRounds(s.stats)
	s.set(func(st *Status) {
		st.Step, st.Error, st.errorCode = string(end), "", hidden.Hide("")
		if stats.Rounds > 0 || stats.Expected > 0 {
			st.Stats = &stats
		}
	})
	return nil
}
