package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/internal/caution"
	"github.com/vzcluster/vzcluster/pkg/internal/consolelog"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// copy sends rounds while the container runs. A broken connection is made anew, and then only what had not arrived is sent: the container
// has not noticed anything yet.
func (s *Source) copy(ctx context.Context, a Assignment) error {
	end := s.watch.begin(StageCopy)
	defer end()
	if err := s.copyRounds(ctx, a); err != nil {
		return err
	}
	end()
	s.set(func(st *Status) { st.Step = string(cluster.SourceCopied) })
	return nil
}

func (s *Source) copyRounds(ctx context.Context, a Assignment) error {
	if s.ladder == nil && s.live() {
		if err := s.beginLadder(ctx, a.Migration); err != nil {
			return err
		}
	}
	defer s.tellProgress()()
	for wait := 100 * time.Millisecond; ; wait = min(2*wait, 5*time.Second) {
		err := s.sendSnapshots(ctx, a)
		if err == nil {
			err = s.connect(ctx, a)
		}
		if err == nil {
			err = s.runningRounds(ctx, a.Migration)
		}
		if err == nil || ctx.Err() != nil || !errors.Is(err, rootcopy.ErrBroken) {
			return err
		}
		s.log.Warn("connection lost; the copy goes on with a new one", "err", err)
		if err := sleep(ctx, wait); err != nil {
			return err
		}
	}
}

// beginLadder comes before the first round of a live migration in this life of the agent.
func (s *Source) beginLadder(ctx context.Context, m cluster.Migration) error {
	s.ladder = new(ladderOf(m))
	if m.Throttle && s.resumed { // the former life may have slowed it down
		if err := s.cfg.Engine.Throttle(ctx, s.attempt, 1); err != nil {
			return err
		}
	}
	switch _ = s.countWork(ctx); { // nothing is copied in vain
	case !m.KeepGoal:
		return nil
	case m.Predicted.Twins.Likely:
		return s.withinReachOfTwins(m)
	}
	return s.withinReach(m)
}

// catchUp makes a round of memory, and beside it one of files if they change much.
func (s *Source) catchUp(ctx context.Context) error {
	g, gctx := errgroup.WithContext(ctx)
	if s.filesLeft() > 0 {
		g.Go(func() error { return s.round(gctx) })
	}
	g.Go(func() error { return s.memoryRound(gctx) })
	return g.Wait()
}

// runningRounds sends files, and beside them all memory once; then what changes in memory, which ages faster, until the container may be frozen.
func (s *Source) runningRounds(ctx context.Context, m cluster.Migration) error {
	s.startMemory(ctx, m.Mode)
	s.resumeMemory()
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		for !Enough(s.rounds) {
			if err := s.round(gctx); err != nil {
				return err
			}
		}
		return nil
	})
	if len(s.mem.rounds) == 0 {
		g.Go(func() error { return s.memoryRound(gctx) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	if err := s.memoryRounds(ctx); err != nil || !s.live() {
		return err
	}
	s.planTwins(ctx, m)
	if err := s.dumpAhead(ctx); err != nil {
		return err
	}
	if s.unlinked > 0 { // they may have been closed during the copy
		_ = s.countWork(ctx)
	}
	return s.inTime(ctx, m)
}

// tellProgress has the agent report every second until the returned function is called.
func (s *Source) tellProgress() (stop func()) {
	t := time.NewTicker(reportEvery)
	done := make(chan struct{})
	go func() {
		for {
			select {
			case <-t.C:
				s.notify()
			case <-done:
				return
			}
		}
	}()
	return func() {
		t.Stop()
		close(done)
	}
}

// round makes one running round and waits until it is on the target's disk.
func (s *Source) round(ctx context.Context) error {
	sent, err := failpoint.Get(ctx, failpoint.SourceRound, func() (rootcopy.Sent, error) { return s.out.Round(ctx, false) })
	if err != nil {
		return err
	}
	s.count(sent)
	s.rounds = append(s.rounds, Round{Files: sent.Files, Bytes: sent.Bytes, Wire: sent.Wire, Took: sent.Took})
	s.watch.round("files", sent.Bytes, sent.Took)
	s.log.Info("round", "number", s.stats.Rounds, "entries", sent.Files, "bytes", sent.Bytes, "reused", sent.Reused, "wire", sent.Wire, "took", sent.Took)
	return nil
}

func (s *Source) count(sent rootcopy.Sent) {
	s.stats.Rounds++
	s.stats.RootfsBytes += sent.Wire
	s.stats.RootfsFiles += sent.Files
}

// switchOver freezes, dumps, ships, and votes. Dumps for twins may come first.
func (s *Source) switchOver(ctx context.Context, a Assignment) error {
	for {
		err := s.arm(ctx, a)
		if endsTransfer(err) && s.twins.stand > 0 && ctx.Err() == nil { // they may have been in a file's way
			s.twins.stand, s.twins.why = 0, err.Error()
			s.out.Disconnect()
			continue
		}
		if err != nil {
			return err
		}
		if err := s.freezeAndVote(ctx, a); !errors.Is(err, errResumed) {
			return s.blameTwins(err)
		}
		if err := s.awaitTwins(ctx); err != nil {
			return err
		}
	}
}

// freezeAndVote returns errResumed if the dump was one for twins.
func (s *Source) freezeAndVote(ctx context.Context, a Assignment) error {
	dir, err := makeImagesDir(s.cfg.ImagesDir, s.attempt.ID)
	if err != nil {
		return err
	}
	// Nothing is frozen without a fresh answer of the masters: with no quorum the container would stay frozen.
	if err := s.cfg.WaitLease(ctx); err != nil {
		return err
	}
	if !s.has(stepFreezing) {
		if err := s.append(ctx, stepFreezing, nil); err != nil {
			return err
		}
	}
	purpose := s.nextDump()
	s.hasty.Store(!longOrdered(a.Migration))
	s.frozen, s.early = time.Now(), nil
	inTime := s.enforceDowntime(a.Migration.MaxDowntime)
	defer inTime()
	if err := s.standStill(ctx); err != nil {
		return err
	}
	if err := s.dump(ctx, dir); err != nil {
		return markAudit(ctx, err)
	}
	if purpose == vzpb.TransferDump_TRANSFER_DUMP_EARLY {
		return s.shipEarly(ctx, dir, inTime)
	}
	digest, err := failpoint.Get(ctx, failpoint.SourceShip, func() (string, error) { return s.ship(ctx, dir, purpose) })
	if err != nil {
		return err
	}
	if s.live() {
		if err := s.cfg.Engine.EndDump(ctx, s.attempt); err != nil {
			return markAudit(ctx, err)
		}
	}
	if purpose == vzpb.TransferDump_TRANSFER_DUMP_UPDATE {
		if err := s.awaitFit(ctx); err != nil {
			return err
		}
	}
	// The target is restoring by now; the journal is not in its way.
	stats := s.watch.withRounds(s.stats)
	if err := s.append(ctx, stepShipped, voteRecord{Digest: digest, Stats: &stats}); err != nil {
		return err
	}
	s.set(func(st *Status) { st.Step, st.Digest, st.Stats = string(cluster.SourceShipped), digest, &stats })
	return s.awaitVerdict(ctx)
}

// standStill has nothing of the container change any more.
func (s *Source) standStill(ctx context.Context) error {
	stage, what, do := StageFreeze, "freeze", s.cfg.Engine.Freeze
	if !s.live() {
		stage, what, do = StageHalt, "stop", s.cfg.Engine.Halt
	}
	defer s.watch.begin(stage)()
	if err := do(ctx, s.attempt); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// lostAfter is how long the target has to vote when its connection has ended: it may have everything.
const lostAfter = 5 * time.Second

// awaitVerdict waits for the verdict, which ends ctx. What the connection had still to deliver when it broke will never arrive, and nobody else
// may notice: that is a wish to abort. If the target votes all the same, it had everything, and its vote counts more.
func (s *Source) awaitVerdict(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-s.out.Ended():
	}
	if err := sleep(ctx, lostAfter); err != nil {
		return err
	}
	s.mu.Lock()
	held := s.latest.Migration.To.Step == cluster.TargetHeld
	s.mu.Unlock()
	if held {
		<-ctx.Done()
		return ctx.Err()
	}
	return errors.New("the connection to the target was lost before its vote")
}

// arm makes everything ready for the freeze, and the copy fresh if it is not.
func (s *Source) arm(ctx context.Context, a Assignment) error {
	defer s.watch.begin(StageArm)()
	// Still running: a broken connection costs only time.
	if s.out == nil || s.out.Broken() != nil {
		if err := s.copyRounds(ctx, a); err != nil {
			return err
		}
	}
	if !s.live() {
		// The target tries the start. Nothing is stopped before it has succeeded, however long that takes.
		if err := s.awaitArmed(ctx, nil); err != nil {
			return err
		}
		if err := s.round(ctx); err != nil {
			return err
		}
		return s.cfg.Quiesce()
	}
	s.introduceTarget()
	if err := s.countWork(ctx); err != nil {
		return err
	}
	g, gctx := errgroup.WithContext(ctx)
	arming, warning := caution.Listen(gctx)
	if share := s.stats.Throttled; share > 0 { // Arm waits for processes to read what is queued for them, and they need the time for that
		if err := errors.Join(s.cfg.Engine.Throttle(ctx, s.attempt, 1), s.cfg.Engine.Arm(arming, s.attempt)); err != nil {
			return err
		}
		s.throttle(ctx, share)
	} else {
		g.Go(func() error { return s.cfg.Engine.Arm(arming, s.attempt) })
	}
	// Whatever changed until now is not left for the freeze. With a change tracker that costs little.
	g.Go(func() error { return s.round(gctx) })
	g.Go(func() error { return s.memoryRound(gctx) })
	if err := g.Wait(); err != nil {
		return err
	}
	s.stats.IdentityWarning = warning()
	if err := s.awaitArmed(ctx, time.After(armedLimit)); err != nil {
		return err
	}
	// What was written meanwhile is little, and so is what will be written during this round. If not, another one would leave as much.
	if n := len(s.mem.rounds); n > 0 && s.mem.rounds[n-1].Took < time.Second {
		if err := s.catchUp(ctx); err != nil {
			return err
		}
	}
	if err := s.checkRoom(s.mem.source != nil); err != nil { // again: it may have turned out that memory can't be copied beforehand
		return err
	}
	if err := s.inTime(ctx, a.Migration); err != nil {
		return err
	}
	return s.cfg.Quiesce()
}

// armedLimit is how long a target may take to get ready while the container still runs. After it the freeze is longer, and that is all.
const armedLimit = 10 * time.Second

// awaitArmed waits until the target is ready to restore: what it has to start first takes time, and the processor that dump and restore need.
func (s *Source) awaitArmed(ctx context.Context, limit <-chan time.Time) error {
	select {
	case <-s.armed:
	case <-s.out.Ended(): // the next round tells why
	case <-limit:
		s.log.Warn("the target is not ready to restore yet")
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

// dump writes the images, and beside that sends what has changed in the files since the last round.
func (s *Source) dump(ctx context.Context, dir string) error {
	defer s.out.Guard(ctx)()
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		defer s.watch.begin(StageFinal)()
		out := s.out
		s.final = sync.OnceValues(func() (rootcopy.Sent, error) {
			return failpoint.Get(gctx, failpoint.SourceFinal, func() (rootcopy.Sent, error) { return out.Send(gctx, true) })
		})
		sent, err := wait.OrLeave(gctx, s.final)
		if err != nil {
			return fmt.Errorf("transfer: %w", err)
		}
		s.count(sent)
		s.stats.FinalBytes = sent.Wire
		return nil
	})
	if s.live() { // CRIU waits for this one, and Go's scheduler begins with what was made last
		g.Go(func() error {
			defer s.watch.begin(StageDump)()
			return s.dumpMemory(gctx, dir)
		})
	}
	return g.Wait()
}

func (s *Source) files() *fileSender {
	return &fileSender{send: s.out.Frame, together: s.out.TakesFiles()}
}

// ship sends the images, the console's log and the manifest.
func (s *Source) ship(ctx context.Context, dir string, purpose vzpb.TransferDump) (string, error) {
	defer s.out.Guard(ctx)()
	defer s.watch.begin(StageShip)()
	out := s.files()
	files, err := out.images(ctx, dir, s.early)
	if err != nil {
		return "", fmt.Errorf("transfer: %w", err)
	}
	files = append(files, s.sleepers...)
	for _, f := range files {
		s.stats.ImageBytes += f.Size
	}
	if log := s.cfg.Engine.ConsoleLog(s.attempt); log != "" {
		suffixes := []string{""}
		if slices.Contains(s.out.Carries(), consolelog.Word) {
			suffixes = []string{consolelog.Rotated, ""}
		}
		for _, suffix := range suffixes {
			f, err := out.file(ctx, filepath.Clean(log)+suffix, SetConsole, consoleLog+suffix, maxConsole)
			switch {
			case err == nil:
				files = append(files, f)
			case !errors.Is(err, os.ErrNotExist):
				return "", fmt.Errorf("transfer: %w", err)
			}
		}
	}
	if err := out.flush(); err != nil {
		return "", fmt.Errorf("transfer: %w", err)
	}
	m := Manifest{
		Version: manifestVersion, Migration: s.attempt.ID, CTID: s.attempt.Container.CTID, Epoch: s.attempt.Epoch,
		Source: s.attempt.Container.Node, Target: s.target(), Rootfs: s.out.Sum(), Volumes: s.out.VolumeSums(),
		Memory: s.mem.source != nil, Still: !s.live(), Files: files,
	}
	body, digest, err := m.Encode()
	if err != nil {
		return "", err
	}
	manifest := &vzpb.TransferManifest{Body: body, Dump: purpose, AgeNs: int64(time.Since(s.frozen))}
	if err := s.out.Frame(&vzpb.TransferFrame{Part: &vzpb.TransferFrame_Manifest{Manifest: manifest}}); err != nil {
		return "", fmt.Errorf("transfer: %w", err)
	}
	return digest, nil
}

func (s *Source) target() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.latest.Migration.Target
}
