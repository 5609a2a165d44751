package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// precopy is the copying of the container's memory while it runs.
type precopy struct {
	source memory.Source // nil: all memory comes with the dump
	rounds []Round
	last   uint32      // the last round that the target has confirmed
	sent   memory.Sent // in the last round
}

// memoryProgress is a round of memory that is under way.
type memoryProgress struct {
	round    *memory.Round
	number   int
	began    time.Time
	expected time.Duration // of the freeze, after the round before; 0: not known
}

// expected is how long the container would stand still if it were frozen now; 0: nothing is known yet.
func (s *Source) expected() time.Duration {
	if len(s.mem.rounds) == 0 {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return forecast(s.base(s.latest.Migration), s.mem.rounds)
}

func (p *memoryProgress) progress() *vzpb.Progress {
	bytes := p.round.Done.Load() * memory.PageSize
	out := &vzpb.Progress{
		What: fmt.Sprintf("copying memory, round %d", p.number), DoneBytes: bytes, TotalBytes: p.round.Total.Load() * memory.PageSize,
		RateBps: uint64(float64(bytes) / max(time.Since(p.began).Seconds(), .001)),
	}
	if p.expected > 0 {
		out.What += fmt.Sprintf("; estimated downtime %v", p.expected.Round(time.Millisecond))
	}
	return out
}

// startMemory begins with the memory if both sides can; if not, it notes why.
func (s *Source) startMemory(ctx context.Context, mode string) {
	if s.mem.source != nil || s.stats.Way != "" {
		return
	}
	if !cluster.Live(mode) {
		s.stats.Way = mode
		return
	}
	err := errors.New("as requested")
	if mode != cluster.ModeStopCopy {
		if err = errors.New("the target does not support pre-copy"); s.out.TakesMemory() {
			s.introduceTarget()
			s.mem.source, err = s.cfg.Engine.CopyMemory(ctx, s.attempt)
		}
	}
	s.stats.Way, s.post = cluster.ModePreCopy, mode == cluster.ModePostCopy && s.mem.source != nil
	if s.post {
		s.stats.Way = cluster.ModePostCopy
	}
	if s.mem.source == nil {
		s.stopAndCopy(err)
	}
}

// stopAndCopy leaves all memory to the dump.
func (s *Source) stopAndCopy(why error) {
	s.log.Info("memory is copied under the freeze", "why", why)
	s.closeMemory()
	s.stats.Way, s.stats.Why = cluster.ModeStopCopy, why.Error()
}

func (s *Source) closeMemory() {
	if s.mem.source != nil {
		s.mem.source.Close()
		s.mem.source = nil
	}
}

// resumeMemory looks at what the target still has after a new connection.
func (s *Source) resumeMemory() {
	if s.mem.source != nil && s.out.KeptMemory() < s.mem.last {
		s.mem.source.Forget()
		s.mem.rounds, s.mem.last = nil, 0
	}
}

// memoryRounds sends the container's memory until little changes from one round to the next.
func (s *Source) memoryRounds(ctx context.Context) error {
	for s.mem.source != nil && !s.post && !EnoughMemory(s.mem.rounds) {
		if err := s.memoryRound(ctx); err != nil {
			return err
		}
	}
	return nil
}

// memoryRound sends what has changed and waits until the target has it. When it can't be read, the dump will have to.
func (s *Source) memoryRound(ctx context.Context) error {
	if s.mem.source == nil {
		return nil
	}
	defer s.out.Guard(ctx)()
	start, wire := time.Now(), s.out.MemoryWire()
	r := s.out.BeginMemory()
	if len(s.mem.rounds) == 0 && s.out.TakesDuplicates() { // later rounds have what was written to, which is each process's own
		var err error
		if r.Originals, err = memory.NewOriginals(); err != nil {
			s.log.Warn("equal pages are sent each time", "err", err)
		}
	}
	s.copying.Store(&memoryProgress{r, len(s.mem.rounds) + 1, start, s.expected()})
	defer s.copying.Store(nil)
	sent, err := s.mem.source.Copy(ctx, r)
	if err == nil {
		err = s.out.EndMemory(ctx, r, true)
	}
	var refused *rootcopy.RefusedError
	switch {
	case err == nil:
	case ctx.Err() != nil || errors.Is(err, rootcopy.ErrBroken) || errors.As(err, &refused):
		return err
	default:
		s.stopAndCopy(err)
		return nil
	}
	s.mem.source.Confirm()
	s.mem.last, s.mem.sent = r.Number, sent
	took := time.Since(start)
	s.mem.rounds = append(s.mem.rounds, Round{Bytes: sent.Bytes, Elided: sent.Elided, Wire: s.out.MemoryWire() - wire, Took: took})
	s.countMemory(sent, s.out.MemoryWire()-wire)
	s.watch.round("memory", sent.Bytes, took)
	s.log.Info("round of memory", "number", len(s.mem.rounds), "bytes", sent.Bytes, "elided", sent.Elided, "took", took)
	return nil
}

func (s *Source) countMemory(sent memory.Sent, wire uint64) {
	s.stats.MemoryRounds++
	s.stats.MemoryBytes += wire
	s.stats.MemoryFinal = sent.Bytes
}

// dumpMemory dumps. What is in memory and not at the target yet goes there beside the images.
func (s *Source) dumpMemory(ctx context.Context, dir string) error {
	const taskImages = 24 // of four processes with one thread each; they share a frame
	out := s.files()
	ready := func(image string) error { // goes over while CRIU is busy with the next task
		f, err := out.file(ctx, image, SetImages, filepath.Base(image), 0)
		if s.early = append(s.early, f); err != nil || len(s.early)%taskImages != 0 {
			return err
		}
		return out.flush()
	}
	if s.mem.source == nil {
		if _, err := s.cfg.Engine.Dump(ctx, s.attempt, dir, nil, ready); err != nil {
			return fmt.Errorf("dump: %w", err)
		}
		if err := out.flush(); err != nil {
			return fmt.Errorf("transfer: %w", err)
		}
		return nil
	}
	wire, r := s.out.MemoryWire(), s.out.BeginMemory()
	if s.post {
		r.Left = &memory.Left{}
	}
	sent, err := s.cfg.Engine.Dump(ctx, s.attempt, dir, r, ready)
	if err != nil && !errors.Is(err, rootcopy.ErrBroken) {
		return fmt.Errorf("dump: %w", err)
	}
	if err == nil {
		err = out.flush()
	}
	if err == nil {
		err = s.out.EndMemory(ctx, r, false)
	}
	if err != nil {
		return fmt.Errorf("transfer: %w", err)
	}
	s.countMemory(sent, s.out.MemoryWire()-wire)
	if s.post {
		s.stats.MemoryLate = r.Left.Len() * memory.PageSize
		return os.WriteFile(filepath.Join(dir, LeftFile), r.Left.Encode(), 0o600)
	}
	return nil
}
