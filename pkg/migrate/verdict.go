package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/hidden"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// What a target does when the masters have decided.

// errOvertaken: this host was taken for dead after the commit, and the container was started elsewhere from its disk.
var errOvertaken = errors.New("the container was given to another node after the commit")

var errNoVote = errors.New("the masters report a commit, but this target has not received everything; what it had is discarded")

// Overtaken tells whether the masters have given the container away, or to this host anew, since the commit. What is held here is of the past then.
func (t *Target) Overtaken() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.overtaken()
}

func (t *Target) overtaken() bool {
	if t.latest == nil || (t.latest.Migration.Phase != cluster.PhaseCommitted && t.latest.Migration.Phase != cluster.PhaseDone) {
		return false
	}
	c := t.latest.Container
	if c.CTID == "" { // destroyed
		return t.latest.Migration.Closed
	}
	// If any files were copied, a later epoch is only a cold start, and what is staged here is all that there is.
	return c.Node != t.cfg.Node || c.Spec.AllShared() && t.attempt.Storage == nil && c.Epoch > t.attempt.Epoch+1
}

// settle carries out the verdict.
func (t *Target) settle(ctx context.Context) error {
	switch t.Phase() {
	case cluster.PhaseAborting, cluster.PhaseFailed:
		return t.discard(ctx)
	}
	if !t.has(stepStaged) { // R18: no commit precedes the vote, so restored masters have made this one up
		t.log.Error("the verdict is taken as an abort", "phase", t.Phase(), "err", errNoVote)
		err := t.discard(ctx)
		if err == nil {
			t.set(func(s *Status) { s.Error, s.errorCode = errNoVote.Error(), hidden.Hide(cluster.CodeFailed) })
		}
		return err
	}
	committed, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	t.mu.Lock()
	t.stop = cancel
	if t.overtaken() {
		cancel(errOvertaken)
	}
	t.mu.Unlock()
	err := t.runCommitted(committed)
	if ctx.Err() == nil && errors.Is(context.Cause(committed), errOvertaken) && !t.has(stepRunning) {
		t.log.Warn("what was committed is discarded", "err", errOvertaken)
		return t.discard(ctx)
	}
	return err
}

// runCommitted lets the container run. The next lease counts only after the records were heard, so Assign has ended ctx by then if it is
// another's.
func (t *Target) runCommitted(ctx context.Context) error {
	// R2: nothing runs here without the commit, which is known now, and a valid lease.
	if err := t.cfg.WaitLease(ctx); err != nil {
		return err
	}
	if t.voted != nil {
		t.voted()
	}
	if !t.held && !t.has(stepReleasing) && t.live() {
		t.restoreCommitted(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return t.release(ctx)
}

// restoreCommitted restores again what was held when the commit came: nothing of it has run yet. If that can't be done, the files are
// what is left, and the release will find nothing to release (R11).
func (t *Target) restoreCommitted(ctx context.Context) {
	memory, err := t.verifyAgain()
	if err == nil {
		err = t.cfg.Engine.Prepare(ctx, t.attempt, memory)
	}
	if err == nil {
		err = t.restore(ctx, nil, memory)
	}
	if err != nil && ctx.Err() == nil {
		t.log.Error("committed, and can't be restored again; the container will be restarted", "err", err)
	}
}

// release lets the container run. From the journal's word on, the images are dead (R9).
func (t *Target) release(ctx context.Context) error {
	end := t.watch.begin(StageRelease)
	defer end()
	if !t.has(stepReleasing) {
		if err := t.append(ctx, stepReleasing, nil); err != nil {
			return err
		}
	}
	anew := t.has(stepLost)
	announced := func() {
		t.reply(&vzpb.TransferReply{Part: &vzpb.TransferReply_Announced{Announced: &vzpb.TransferAnnounced{}}})
	}
	err := t.insist(ctx, "release", func(ctx context.Context) error {
		// The journal's sync may have taken longer than the lease had left.
		if err := t.cfg.WaitLease(ctx); err != nil {
			return err
		}
		err := t.cfg.Engine.Release(ctx, t.attempt, t.newEpoch(), announced)
		if errors.Is(err, ErrLost) {
			if t.live() {
				t.log.Error("nothing is left to release", "err", err)
				t.lose(fmt.Sprintf("its processes were lost at %s after the commit", t.cfg.Node), 0)
			}
			anew = true
			return t.startAnew(ctx)
		}
		return err
	})
	if err != nil {
		return err
	}
	end()
	t.reply(&vzpb.TransferReply{Part: &vzpb.TransferReply_Released{Released: &vzpb.TransferReleased{}}})
	if !anew {
		if err := t.complete(ctx); err != nil {
			return err
		}
	}
	return t.finish(ctx, stepRunning, cluster.TargetRunning)
}

// newEpoch is the epoch under which the container runs here: that of the commit, or a later one if the masters have moved on since.
func (t *Target) newEpoch() cluster.Epoch {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c := t.latest.Container; c.CTID == t.attempt.Container.CTID && c.Node == t.cfg.Node && c.Epoch > t.attempt.Epoch {
		return c.Epoch
	}
	return t.attempt.Epoch + 1
}

func (t *Target) discard(ctx context.Context) error {
	t.endFetch()
	t.stopServing()
	t.closeTree()
	if err := t.insist(ctx, "discard", func(ctx context.Context) error { return t.cfg.Engine.Discard(ctx, t.discarded()) }); err != nil {
		return err
	}
	return t.finish(ctx, stepDiscarded, cluster.TargetDiscarded)
}

func (t *Target) finish(ctx context.Context, step string, end cluster.TargetStep) error {
	for _, dir := range []string{t.images(), t.consoleDir(), t.sleepersDir()} {
		if err := os.RemoveAll(dir); err != nil {
			t.log.Warn("checkpoint images were not removed", "err", err)
		}
	}
	if err := t.memory.remove(t.memoryFile()); err != nil {
		t.log.Warn("copied memory was not freed", "err", err)
	}
	var data any
	if s := t.Status().Stats; s != nil && s.NotStarted {
		data = s
	}
	if err := t.append(ctx, step, data); err != nil {
		return err
	}
	t.cfg.Settled(ctx)
	t.set(func(s *Status) { s.Step, s.Error, s.errorCode = string(end), "", hidden.Hide("") })
	return nil
}
