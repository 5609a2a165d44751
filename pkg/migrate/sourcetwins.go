package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/internal/census"
	"github.com/vzcluster/vzcluster/pkg/internal/twinning"
	"github.com/vzcluster/vzcluster/pkg/meminfo"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// The source's side of a stand-by restore. It votes only for a dump that the target has not turned down, so it may thaw after any other (R3).
//
//	early dump, thaw -> the target makes twins -> rounds -> dump -> they fit: vote
//	                              ^------------------------------- they do not: thaw; in the end a dump without twins

// Steps for tests of faults.
const (
	stepResume failpoint.Step = "host.twins-resume"
	stepFit    failpoint.Step = "host.twins-fit"
)

// resumer is an optional interface of a [memory.Source], whose engine can dump the container more than once.
type resumer interface {
	// Twins returns the agent's policy, and why it or the target's can make none.
	Twins() (_ cluster.TwinsPolicy, obstacle error)
	// WantTwins has the sleepers dumped ahead, even if it finds an obstacle in the container.
	WantTwins() (obstacle error)
	// Awake counts the processes that a freeze would dump. Before WantTwins those are all that do not rest just now.
	Awake(ctx context.Context) (census.Counts, error)
	// Resume thaws it after EndDump. Arm follows.
	Resume(ctx context.Context) error
}

type sourceTwins struct {
	answers chan *vzpb.TransferReply
	planned bool
	early   bool // the next dump is an early one
	stand   int  // how many
	why     string
	unpaid  string         // why none are wanted, if that was weighed
	awake   *census.Counts // nil: none are considered
}

// errResumed ends a freeze after which the container runs here again.
var errResumed = errors.New("resumed")

// listen returns a function that takes the target's answers.
func (t *sourceTwins) listen() func(*vzpb.TransferReply) {
	answers := make(chan *vzpb.TransferReply, 2)
	t.answers = answers
	return func(r *vzpb.TransferReply) {
		select {
		case answers <- r:
		default: // nobody asked for so many
		}
	}
}

// lose is for a broken connection: with the next one the target discards its twins.
func (t *sourceTwins) lose() {
	if t.stand > 0 {
		t.stand, t.why = 0, "the connection to the target was lost"
	}
}

// planTwins comes before the sleepers are dumped ahead.
func (s *Source) planTwins(ctx context.Context, m cluster.Migration) {
	r, ok := s.mem.source.(resumer)
	if !ok || s.post || s.twins.planned {
		return
	}
	s.twins.planned = true
	policy, obstacle := r.Twins()
	if !twinning.Considered(m.Twins, policy) {
		return
	}
	if obstacle = cmp.Or(obstacle, twinning.Obstacle(s.attempt.Container)); obstacle == nil {
		s.countAwake(ctx)
	}
	transfer := forecast(s.filesLeft(), s.mem.rounds)
	if l := s.ladder; l.throttle && l.limit > 0 {
		transfer = min(transfer, l.limit)
	}
	move := twinning.Move{Order: m.Twins, Policy: policy, Obstacle: obstacle, Work: s.work(m, transfer), Factor: cmp.Or(m.Predicted.Factor, 1), Misfits: m.Predicted.Twins.Misfits}
	if free, err := meminfo.Free(); err == nil { // else checkRoom refuses
		move.Free = free
		move.Memory, _, _ = meminfo.Read()
	}
	wanted, unpaid := move.Wanted()
	if unpaid != nil {
		s.twins.unpaid = unpaid.Error()
		s.log.Info("twins would not pay", "why", unpaid)
	}
	if !wanted {
		return
	}
	if obstacle = cmp.Or(obstacle, r.WantTwins()); obstacle != nil {
		s.twins.why = obstacle.Error()
	}
	s.twins.early = obstacle == nil
}

// twinned tells whether the coming freeze is one of a stand-by restore.
func (s *Source) twinned() bool {
	return (s.twins.early || s.twins.stand > 0) && s.mem.source != nil && !s.post
}

// countAwake takes all processes for awake if it fails.
func (s *Source) countAwake(ctx context.Context) {
	awake, err := s.mem.source.(resumer).Awake(ctx)
	if s.twins.awake = &awake; err != nil {
		s.log.Warn("sleeping processes cannot be counted", "err", err)
		s.twins.awake = s.census.all()
	}
}

// withinReachOfTwins refuses a container that would miss the goal even if all its processes slept.
func (s *Source) withinReachOfTwins(m cluster.Migration) error {
	s.twins.awake = new(census.Counts)
	best := s.baseOf(m, true)
	if s.twins.awake = nil; !s.ladder.strict || best <= s.ladder.limit {
		return nil
	}
	s.stats.Expected, s.stats.Work = best, s.work(m, 0)
	return missesGoal(best, s.ladder.limit, "that is with twins, if all its processes sleep")
}

// nameTwins adds why there are none to a refusal for too long a downtime.
func (s *Source) nameTwins(refusal error) error {
	why := cmp.Or(s.twins.why, s.twins.unpaid)
	if s.twinned() || why == "" {
		return refusal
	}
	s.stats.NoTwins = s.twins.why
	return fmt.Errorf("%w; it has no twins: %s", refusal, why)
}

// endsTransfer tells whether an error is the end of the connection, or the target's refusal.
func endsTransfer(err error) bool {
	return errors.Is(err, rootcopy.ErrBroken) || errors.As(err, new(*rootcopy.RefusedError))
}

// blameTwins adds the remedy to an error under the freeze that comes from a program that twins run, or from the room that they take.
func (s *Source) blameTwins(err error) error {
	says := func(cause syscall.Errno) bool { return strings.Contains(err.Error(), cause.Error()) } // only the target's text arrives
	if s.twins.stand == 0 || !endsTransfer(err) || !says(syscall.ETXTBSY) && !says(syscall.ENOSPC) {
		return err
	}
	s.stats.NoTwins = err.Error()
	return fmt.Errorf("%w; the twins were in a file's way: try again, or migrate with --standby=false", err)
}

// nextDump tells what the coming freeze is for.
func (s *Source) nextDump() vzpb.TransferDump {
	t := &s.twins
	early := t.early
	t.early = false
	switch {
	case !early && t.stand == 0:
	case s.mem.source == nil || s.post:
		t.stand, t.why = 0, "its memory does not go ahead"
	case early:
		return vzpb.TransferDump_TRANSFER_DUMP_EARLY
	default:
		return vzpb.TransferDump_TRANSFER_DUMP_UPDATE
	}
	if s.stats.NoTwins = t.why; t.why != "" {
		s.log.Info("no twins", "why", t.why)
	}
	return vzpb.TransferDump_TRANSFER_DUMP_FINAL
}

// shipEarly lets the container run before its images leave. inTime ends the watch on its downtime.
func (s *Source) shipEarly(ctx context.Context, dir string, inTime func() bool) error {
	if err := s.cfg.Engine.EndDump(ctx, s.attempt); err != nil {
		return markAudit(ctx, err)
	}
	if err := s.resume(ctx); !errors.Is(err, errResumed) {
		return err
	}
	inTime()
	if _, err := s.ship(ctx, dir, vzpb.TransferDump_TRANSFER_DUMP_EARLY); err != nil && s.out.Broken() == nil {
		return err
	}
	return errResumed
}

// awaitFit returns nil if the twins can take the dump.
func (s *Source) awaitFit(ctx context.Context) error {
	answer, err := failpoint.Get(ctx, stepFit, func() (*vzpb.TransferReply, error) { return s.answer(ctx) })
	if err != nil {
		return fmt.Errorf("transfer: %w", err)
	}
	fit := answer.GetFit()
	if fit == nil {
		return errors.New("the target has not said whether its twins fit")
	}
	if fit.Why == "" {
		return nil
	}
	s.log.Info("twins do not fit", "why", fit.Why)
	s.twins.why = fit.Why
	return s.resume(ctx)
}

func (s *Source) resume(ctx context.Context) error {
	if err := failpoint.Do(ctx, stepResume, func() error { return s.mem.source.(resumer).Resume(ctx) }); err != nil {
		s.stats.NoTwins = err.Error()
		return err
	}
	s.hasty.Store(false)
	s.watch.merge(stageEarly, s.frozen)
	paused := time.Since(s.frozen)
	s.stats.EarlyPause = max(s.stats.EarlyPause, paused)
	s.log.Info("the container runs again", "paused", paused)
	return errResumed
}

func (s *Source) answer(ctx context.Context) (*vzpb.TransferReply, error) {
	select {
	case r := <-s.twins.answers:
		return r, nil
	case <-s.out.Ended():
		return nil, s.out.Broken()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// awaitTwins waits until the target is ready for the next dump. The container runs.
func (s *Source) awaitTwins(ctx context.Context) error {
	if share := s.stats.Throttled; share > 0 { // the freeze has ended that
		s.throttle(ctx, share)
	}
	answer, err := s.answer(ctx)
	if s.twins.stand = int(answer.GetTwins().GetProcesses()); err != nil { // the next round connects anew
		s.twins.why = "the connection to the target was lost"
	} else if why := answer.GetTwins().GetWhy(); why != "" {
		s.twins.why = why
	}
	return ctx.Err()
}
