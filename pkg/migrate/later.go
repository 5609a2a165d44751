package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/migrate/journal"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// After a post-copy the container runs at the target, and waits there for pages that are still in its frozen copy at the source. The target fetches them from
// the restore on, which needs some itself: first those that are waited for, then the others. Only when the container has them all it reports it running, and the masters let the source go. If the
// source can't be asked any more the memory is lost, and the container starts anew from its disk: the report says so.

const (
	fetchPages = 64 // at a time: what is waited for comes behind no more than fetchAhead of these
	fetchAhead = 4
	// fetchSilence is how long the source may say nothing before it is asked anew, and fetchLimit before it is given up: longer than it takes to start an
	// agent anew.
	fetchSilence = 5 * time.Second
	fetchLimit   = 30 * time.Second
)

// fetching is the work that brings late pages, which goes on when the restore is over.
type fetching struct {
	cancel context.CancelFunc
	done   chan struct{}
	err    error // when done is closed
}

// beginFetch begins to bring what the images say that was left behind, if there is something.
func (t *Target) beginFetch() error {
	b, err := os.ReadFile(filepath.Join(t.images(), LeftFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	pages, err := memory.DecodeLeft(b, t.imageLimit()/memory.PageSize)
	if err != nil {
		return err
	}
	t.endFetch()
	if err := pagestore.CreateLate(pagestore.LatePath(t.memoryFile()), pages); err != nil {
		return err
	}
	t.startFetch()
	return nil
}

func (t *Target) startFetch() {
	ctx, cancel := context.WithCancel(t.life)
	f := &fetching{cancel: cancel, done: make(chan struct{})}
	t.late = f
	go func() {
		defer close(f.done)
		f.err = t.fetch(ctx)
	}()
}

// endFetch ends it, whether everything is here or not.
func (t *Target) endFetch() {
	if t.late != nil {
		t.late.cancel()
		<-t.late.done
		t.late = nil
	}
}

// complete waits after a post-copy until the container has all of its memory, or is dead since it can't have it. After a restart of the agent it goes on where the
// former one was.
func (t *Target) complete(ctx context.Context) error {
	if t.late == nil {
		if _, err := os.Stat(pagestore.LatePath(t.memoryFile())); err != nil {
			return nil // everything has come before
		}
		t.startFetch()
	}
	select {
	case <-t.late.done:
		if t.late.err != nil {
			return t.late.err
		}
	case <-ctx.Done():
		return ctx.Err()
	}
	var complete bool
	err := t.insist(ctx, "complete its memory", func(ctx context.Context) (err error) {
		complete, err = t.cfg.Engine.Complete(ctx, t.attempt)
		return err
	})
	if err != nil || complete {
		return err
	}
	why, missing := fmt.Sprintf("its memory could not be completed at %s", t.cfg.Node), t.lateMissing.Load()*memory.PageSize
	if missing > 0 {
		why = fmt.Sprintf("part of its memory, %d KiB, was lost with node %s", missing>>10, t.source())
	}
	t.lose(why, missing)
	return nil
}

func (t *Target) source() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.latest.Migration.Source
}

// lose notes why the container can't go on as it was. That is durable before anything starts it anew: afterwards nothing else would tell.
func (t *Target) lose(why string, bytes uint64) {
	if t.has(stepLost) {
		return
	}
	s := cluster.MigrationStats{Lost: why + "; the container could only be restarted from its disk", MemoryLost: bytes}
	t.log.Error(s.Lost)
	if err := t.j.Append(stepLost, s); err != nil { // no reason to keep the container down
		t.log.Error("the loss is forgotten if this agent ends now", "err", err)
	}
	t.had[stepLost] = journal.Record{Step: stepLost}
	t.set(func(st *Status) { st.Stats = &s })
}

// fetch brings what is missing in the container's memory, or gives it up.
func (t *Target) fetch(ctx context.Context) error {
	late, err := pagestore.OpenLate(pagestore.LatePath(t.memoryFile()))
	if err != nil {
		return err
	}
	defer late.Close()
	defer t.watch.begin(StageFetch)()
	t.lateMissing.Store(late.Missing())
	t.lateTotal.Store(late.Missing())
	for heard := time.Now(); late.Missing() > 0; {
		before := late.Missing()
		err := t.fetchFrom(ctx, late)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if late.Missing() < before {
			heard = time.Now()
		}
		if late.Missing() > 0 && (status.Code(err) == codes.FailedPrecondition || time.Since(heard) > fetchLimit) {
			t.log.Error("the rest of the container's memory is lost", "pages", late.Missing(), "err", err)
			late.GiveUp()
			return nil
		}
		if err != nil {
			pause := 200 * time.Millisecond
			if status.Code(err) == codes.Aborted { // it is about to vote, and the restore waits
				pause = 2 * time.Millisecond
			} else {
				t.log.Warn("the source is asked for memory again", "pages", late.Missing(), "err", err)
			}
			if err := sleep(ctx, pause); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *Target) fetchFrom(ctx context.Context, late *pagestore.Late) error {
	t.mu.Lock()
	as := *t.latest
	t.mu.Unlock()
	conn, err := t.cfg.Dial(as.Peer, as.Migration.Source)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(fetchSilence, cancel)
	defer silence.Stop()
	stream, err := vzpb.NewNodeClient(conn).FetchMemory(ctx)
	if err == nil {
		err = stream.Send(&vzpb.MemoryRequest{Open: &vzpb.MemoryOpen{Migration: t.attempt.ID, Target: t.cfg.Node}})
	}
	if err != nil {
		return err
	}
	in, err := memory.NewReceiver(late)
	if err != nil {
		return err
	}
	defer in.Close()
	for ask, open := late.Ask(), 0; ; open-- {
		for ; open < fetchAhead; open++ {
			r := &vzpb.MemoryRequest{}
			for _, run := range ask.Next(fetchPages) {
				r.Ranges = append(r.Ranges, &vzpb.MemoryRange{Id: run.Space.ID, First: run.First, Pages: uint32(run.Pages)})
			}
			if len(r.Ranges) == 0 {
				break
			}
			if err := stream.Send(r); err != nil && !errors.Is(err, io.EOF) { // the reason comes with Recv
				return err
			}
		}
		if open == 0 {
			return nil
		}
		b, err := stream.Recv()
		if err != nil {
			return err
		}
		silence.Reset(fetchSilence)
		if err := in.Apply(b); err != nil {
			return err
		}
		t.lateMissing.Store(late.Missing())
	}
}

// Status is what is to be reported now, the progress of a post-copy included.
func (t *Target) Status() Status {
	st := t.runner.Status()
	if total := t.lateTotal.Load(); total > 0 && st.Step == string(cluster.TargetHeld) {
		left := t.lateMissing.Load()
		st.Progress = &vzpb.Progress{What: "bringing the rest of its memory", DoneBytes: (total - min(left, total)) * memory.PageSize, TotalBytes: total * memory.PageSize}
	}
	return st
}

// ServeMemory gives the target what was left in the frozen container.
func (s *Source) ServeMemory(stream grpc.BidiStreamingServer[vzpb.MemoryRequest, vzpb.MemoryBatch]) error {
	s.mu.Lock()
	latest := s.latest
	s.mu.Unlock()
	if latest == nil {
		return status.Error(codes.Unavailable, "this node has not heard from the masters yet")
	}
	if p, ok := identity.FromContext(stream.Context()); !ok || p.Kind != identity.Node || p.Name != latest.Migration.Target {
		return status.Errorf(codes.PermissionDenied, "migration %s is not to %s", s.attempt.ID, p)
	}
	// From its vote on it stands still, until the verdict is to thaw it or the target has everything.
	switch phase := latest.Migration.Phase; {
	case phase != cluster.PhaseSwitch && phase != cluster.PhaseCommitted:
		return status.Errorf(codes.FailedPrecondition, "the migration is %s: nothing is left here", phase)
	case s.runner.Status().Step != string(cluster.SourceShipped):
		return status.Error(codes.Aborted, "it has not voted yet")
	}
	read, err := s.cfg.Engine.ReadMemory(s.attempt)
	if err != nil {
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	return serveMemory(stream, read, rootcopy.NewLimiter(latest.Migration.BWLimit))
}

func serveMemory(stream grpc.BidiStreamingServer[vzpb.MemoryRequest, vzpb.MemoryBatch], read func(id, first uint64, buf []byte) error, limit *rootcopy.Limiter) error {
	for {
		r, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		b, err := answer(r, read)
		if err != nil {
			return status.Error(codes.FailedPrecondition, err.Error())
		}
		if err := limit.Take(stream.Context(), len(b.Payload)); err != nil {
			return err
		}
		if err := stream.Send(b); err != nil {
			return err
		}
	}
}

// answer reads the pages of a request.
func answer(r *vzpb.MemoryRequest, read func(id, first uint64, buf []byte) error) (*vzpb.MemoryBatch, error) {
	var b memory.Builder
	left := uint32(memory.BatchPages)
	for _, g := range r.Ranges {
		if g.Pages == 0 || g.Pages > left {
			return nil, fmt.Errorf("a request for more than %d pages, or for none", memory.BatchPages)
		}
		left -= g.Pages
		buf := make([]byte, g.Pages*memory.PageSize)
		if err := read(g.Id, g.First, buf); err != nil {
			return nil, err
		}
		for i := range uint64(g.Pages) {
			b.Add(memory.Space{ID: g.Id}, g.First+i, buf[i*memory.PageSize:(i+1)*memory.PageSize])
		}
	}
	return b.Take(1), nil
}
