package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/internal/memfit"
	"github.com/vzcluster/vzcluster/pkg/migrate/internal/haste"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// serving is the one stream that an attempt has at a time. A new one takes the place of the old one, which the source has given up.
type serving struct {
	mu      sync.Mutex
	cancel  context.CancelFunc
	done    chan struct{}
	closed  bool // no more: everything is here, or the attempt is over
	replies chan *vzpb.TransferReply
}

func (t *Target) reply(r *vzpb.TransferReply) {
	select {
	case t.serve.replies <- r:
	default: // nobody serves any more; replies decide nothing
	}
}

// stopServing ends the stream and takes no other.
func (t *Target) stopServing() {
	t.serve.mu.Lock()
	cancel, done := t.serve.cancel, t.serve.done
	t.serve.closed = true
	t.serve.mu.Unlock()
	if cancel != nil {
		cancel()
		<-done
	}
}

// Serve takes the source's stream, whose first frame was open. It returns when the stream ends or the attempt is over here.
func (t *Target) Serve(stream grpc.BidiStreamingServer[vzpb.TransferFrame, vzpb.TransferReply], open *vzpb.TransferOpen) error {
	if err := t.admit(stream.Context(), open); err != nil {
		return err
	}
	if open.Lane > 0 { // the first stream stands, so there is something to take its batches
		if !isClosed(t.ready) {
			return status.Error(codes.FailedPrecondition, "the first stream is not open")
		}
		return t.taker.Lane(stream, open)
	}
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	done := make(chan struct{})
	defer close(done)
	t.serve.mu.Lock()
	for t.serve.cancel != nil && !t.serve.closed {
		old := t.serve.done
		t.serve.cancel()
		t.serve.mu.Unlock()
		<-old
		t.serve.mu.Lock()
		if t.serve.done == old {
			t.serve.cancel = nil
		}
	}
	if t.serve.closed {
		t.serve.mu.Unlock()
		return status.Error(codes.FailedPrecondition, "the transfer of this attempt is complete or over")
	}
	t.serve.cancel, t.serve.done = cancel, done
	t.serve.mu.Unlock()
	select {
	case <-t.ready:
	case <-ctx.Done():
		return ctx.Err()
	case <-t.over:
		return status.Error(codes.FailedPrecondition, "the attempt is over")
	}
	r := &receiving{t: t, ctx: ctx, stream: stream}
	err := r.run(open)
	if err == nil {
		return r.answer()
	}
	if ctx.Err() != nil || errors.Is(err, errStream) {
		return status.Error(codes.Canceled, "the stream ended")
	}
	if rootcopy.Verdict(err) == codes.Aborted && (!t.twins.stand.Load() || !rootsync.NoRoom(err)) { // twins keep deleted files; the source gives them up
		t.fail(err)
	}
	return rootcopy.Refuse(stream, err)
}

// admit checks that the stream is the one that the record names: attempt, epoch and both nodes (R4, R5).
func (t *Target) admit(ctx context.Context, o *vzpb.TransferOpen) error {
	a := t.attempt
	// By the certificate, not by what the frame says.
	if p, ok := identity.FromContext(ctx); !ok || p.Kind != identity.Node || p.Name != a.Container.Node {
		return status.Errorf(codes.PermissionDenied, "migration %s does not come from %s", a.ID, p)
	}
	if o.Migration != a.ID || o.Ctid != a.Container.CTID || cluster.Epoch(o.Epoch) != a.Epoch {
		return status.Errorf(codes.FailedPrecondition, "STALE_EPOCH: this node expects migration %s of container %s at epoch %d", a.ID, a.Container.CTID, a.Epoch)
	}
	if o.Source != a.Container.Node || o.Target != t.cfg.Node {
		return status.Errorf(codes.PermissionDenied, "migration %s is not from %q to %q", a.ID, o.Source, o.Target)
	}
	if !slices.Contains(o.Versions, vzpb.TransferVersion_TRANSFER_VERSION_2) {
		return status.Error(codes.Unimplemented, "no common version of the transfer protocol")
	}
	if t.Phase().Decided() {
		return status.Error(codes.FailedPrecondition, "the attempt has been decided")
	}
	return nil
}

// errStream: the source is not heard any more. That decides nothing.
var errStream = errors.New("the stream ended")

// receiving is one stream.
type receiving struct {
	t        *Target
	ctx      context.Context
	stream   grpc.BidiStreamingServer[vzpb.TransferFrame, vzpb.TransferReply]
	tree     rootcopy.Trees
	files    *fileReceiver
	sleepers sleepersReceiver
	round    *vzpb.TransferRound
	final    *vzpb.TransferRoundEnd // of the last round under a freeze
	complete bool

	sending sync.Mutex
	memory  errgroup.Group // of those who wait for the end of a round of memory
	waiting context.Context
}

func (r *receiving) send(reply *vzpb.TransferReply) error {
	r.sending.Lock()
	defer r.sending.Unlock()
	if err := r.stream.Send(reply); err != nil {
		return fmt.Errorf("%w: %w", errStream, err)
	}
	return nil
}

func (r *receiving) run(open *vzpb.TransferOpen) error {
	t := r.t
	var cancel context.CancelFunc
	r.waiting, cancel = context.WithCancel(r.ctx)
	defer func() {
		cancel()
		_ = r.memory.Wait()
	}()
	_, replies, err := t.taker.OpenListing(r.ctx, open, r.send)
	if err != nil {
		return err
	}
	r.tree = t.taker.Trees()
	if err := r.expectImages(); err != nil {
		return err
	}
	defer func() {
		if r.files.close(); !r.complete {
			r.dropImages()
		}
	}()
	if r.sleepers, err = t.expectSleepers(); err != nil {
		return err
	}
	defer r.sleepers.close()
	if err := t.discardTwins(r.ctx); err != nil { // the source has given them up with the former stream
		return err
	}
	kept, err := t.memory.open(t.memoryFile(), t.imageLimit(), open.Session)
	if err != nil {
		return err
	}
	if t.live() {
		const most = 1 << 60 // so that sums fit
		all := min(open.Memory, most)
		if err := memfit.Check(t.attempt.Container.Spec, all); err != nil {
			return err
		}
		t.coming.Store(all)
		t.preview.Store(&open.Preview)
		store := t.memory.coming()
		if err := t.checkRoom(all, all-min(all, store.Bytes()), store.SharedBytes()); err != nil {
			return err
		}
	}
	for _, reply := range replies {
		if o := reply.GetOpened(); o != nil {
			o.Memory, o.MemoryRound, o.Arms, o.Files, o.Duplicates = true, kept, true, true, true
			o.Carries = t.carries()
		}
		if err := r.send(reply); err != nil {
			return err
		}
	}
	frames, ended := make(chan *vzpb.TransferFrame), make(chan error, 1)
	go func() { ended <- r.read(frames) }()
	armed := t.armed
	for !r.complete {
		select {
		case <-armed:
			armed = nil
			if err := r.send(&vzpb.TransferReply{Part: &vzpb.TransferReply_Armed{Armed: &vzpb.TransferArmed{}}}); err != nil {
				return err
			}
		case f := <-frames:
			if err := r.frame(f); err != nil {
				return err
			}
		case err := <-ended:
			return fmt.Errorf("%w: %w", errStream, err)
		case <-r.ctx.Done():
			return fmt.Errorf("%w: %w", errStream, r.ctx.Err())
		}
	}
	return nil
}

// expectImages makes room for those of a dump.
func (r *receiving) expectImages() error {
	t := r.t
	if _, err := makeImagesDir(t.cfg.ImagesDir, t.attempt.ID); err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(t.consoleDir()), os.Mkdir(t.consoleDir(), 0o700)); err != nil {
		return err
	}
	files, err := newFileReceiver(t.images(), t.consoleDir(), t.imageLimit()+t.unlinkedLimit())
	if err != nil {
		return err
	}
	if r.files != nil {
		r.files.close()
	}
	r.files = files
	return nil
}

// read passes frames on until the stream ends, at the latest with the call. Beside run, since both sides may wait for each other's word when the
// attempt ends here.
func (r *receiving) read(frames chan<- *vzpb.TransferFrame) error {
	for {
		f, err := r.stream.Recv()
		if err != nil {
			return err
		}
		select {
		case frames <- f:
		case <-r.waiting.Done():
			return r.waiting.Err()
		}
	}
}

func (r *receiving) frame(f *vzpb.TransferFrame) error {
	switch p := f.Part.(type) {
	case *vzpb.TransferFrame_Round:
		if r.round != nil {
			return errors.New("a round within a round")
		}
		r.round = p.Round
		return nil
	case *vzpb.TransferFrame_Batch:
		if r.round == nil {
			return errors.New("a batch outside of a round")
		}
		return r.tree.Apply(r.ctx, p.Batch)
	case *vzpb.TransferFrame_Memory:
		return r.t.memory.take(p.Memory)
	case *vzpb.TransferFrame_MemoryEnd:
		r.memoryEnd(p.MemoryEnd)
		return nil
	case *vzpb.TransferFrame_File:
		return r.receiverOf(p.File.GetSet()).open(p.File)
	case *vzpb.TransferFrame_Data:
		if r.sleepers.amidFile() {
			return r.sleepers.data(p.Data)
		}
		if r.files.f == nil {
			return errors.New("data without a file")
		}
		return r.files.data(p.Data)
	case *vzpb.TransferFrame_Files:
		if len(p.Files.Files) == 0 {
			return nil
		}
		return r.receiverOf(p.Files.Files[0].GetFile().GetSet()).whole(p.Files.Files)
	case *vzpb.TransferFrame_RoundEnd:
		return r.roundEnd(p.RoundEnd)
	case *vzpb.TransferFrame_Manifest:
		return r.manifest(p.Manifest)
	}
	return fmt.Errorf("unexpected frame %T", f.Part)
}

// roundEnd makes a running round durable now, while the container runs; the last one is made durable beside the restore.
func (r *receiving) roundEnd(end *vzpb.TransferRoundEnd) error {
	round := r.round
	if round == nil {
		return errors.New("the end of no round")
	}
	r.round = nil
	ctx := r.ctx
	if !round.Final {
		ctx = haste.With(ctx)
	}
	if err := r.tree.EndRound(ctx, end); err != nil {
		return err
	}
	if round.Final && r.tree.Pinned() { // the restore must not see the pins
		return r.t.taker.Commit(r.ctx)
	}
	if round.Final {
		if r.final = end; r.t.twins.stand.Load() { // they may be what keeps a number in use
			return nil
		}
		return r.tree.CheckInodes()
	}
	r.sleepers.line()
	if err := r.tree.Sync(r.ctx); err != nil {
		return err
	}
	select {
	case r.t.round <- struct{}{}:
	default:
	}
	r.t.taker.Answering()
	done := &vzpb.TransferRoundDone{Number: round.Number, Durable: true}
	return r.send(&vzpb.TransferReply{Part: &vzpb.TransferReply_RoundDone{RoundDone: done}})
}

// memoryEnd answers when the whole round is here. What is missing may be on another stream behind files that wait for some on this one, so
// nobody waits for it here.
func (r *receiving) memoryEnd(e *vzpb.MemoryRoundEnd) {
	running := len(r.files.files) == 0 // a dump's images come before the end of its round
	r.memory.Go(func() error {
		if err := r.t.memory.end(r.waiting, e); err != nil {
			if r.waiting.Err() == nil {
				r.t.fail(err)
			}
			return err
		}
		if running {
			r.t.followMemory()
		}
		return r.send(&vzpb.TransferReply{Part: &vzpb.TransferReply_MemoryDone{MemoryDone: &vzpb.TransferMemoryDone{Round: e.Round}}})
	})
}

// manifest verifies everything and hands it over. CRIU restores damaged images without a word: this is the only check there is.
func (r *receiving) manifest(frame *vzpb.TransferManifest) error {
	t, body, arrived := r.t, frame.Body, time.Now()
	end := t.watch.begin(StageVerify)
	if r.round != nil || r.files.f != nil || r.sleepers.amidFile() {
		return errors.New("the manifest came before the end of what it names")
	}
	m, err := DecodeManifest(body)
	if err != nil {
		return err
	}
	if err := m.verify(t.attempt, t.cfg.Node, r.tree.Sum(), slices.Concat(r.files.files, r.sleepers.line())); err != nil {
		return err
	}
	if m.Still == t.live() {
		return fmt.Errorf("the manifest is of another kind of migration than %s", t.mode())
	}
	if err := m.verifyVolumes(r.tree.VolumeSums()); err != nil {
		return err
	}
	st := &staging{body: body, tree: r.tree}
	if err := r.memory.Wait(); err != nil {
		return err
	}
	if final, err := r.forTwins(frame, m, arrived); err != nil || !final {
		return err
	}
	if m.Memory {
		st.memory = t.memory.coming()
	}
	end()
	t.serve.mu.Lock()
	t.serve.closed = true
	t.serve.mu.Unlock()
	r.complete = true
	t.staged <- st
	return nil
}

// answer sends what becomes of the attempt, as long as the source listens.
func (r *receiving) answer() error {
	t := r.t
	for {
		select {
		case reply := <-t.serve.replies:
			if err := r.send(reply); err != nil {
				return nil // it learns it from the masters
			}
		case <-r.ctx.Done():
			return nil
		case <-t.over:
			select {
			case reply := <-t.serve.replies:
				_ = r.send(reply)
				continue
			default:
				return nil
			}
		}
	}
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
