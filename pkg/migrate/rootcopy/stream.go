package rootcopy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vzcluster/vzcluster/pkg/migrate/basis"
	"github.com/vzcluster/vzcluster/pkg/migrate/wire"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// ErrBroken: the connection to the other agent is lost. That decides nothing; it can be made anew.
var ErrBroken = errors.New("connection to the target lost")

// RefusedError is the target's word that it can't take the tree.
type RefusedError struct{ Reason string }

func (e *RefusedError) Error() string { return "target: " + e.Reason }

const (
	window      = 16 << 20
	buffer      = 512 << 10
	openTimeout = time.Minute // the target may have to clear away what an earlier attempt left
)

// dialOptions are for the connections of a transfer: windows that let one stream fill a fast link, large buffers, and payloads that are not
// copied.
func dialOptions() []grpc.DialOption {
	return append(wire.DialOptions(),
		grpc.WithInitialWindowSize(window), grpc.WithInitialConnWindowSize(2*window),
		grpc.WithWriteBufferSize(buffer), grpc.WithReadBufferSize(buffer))
}

// ServerOptions are the like for the server that takes the streams.
func ServerOptions() []grpc.ServerOption {
	return append(wire.ServerOptions(),
		grpc.InitialWindowSize(window), grpc.InitialConnWindowSize(2*window),
		grpc.WriteBufferSize(buffer), grpc.ReadBufferSize(buffer))
}

// stream is the source's end of one stream, with a connection of its own: encryption is then not the work of one core.
type stream struct {
	ctx     context.Context
	cancel  context.CancelFunc
	conn    *grpc.ClientConn
	stream  grpc.BidiStreamingClient[vzpb.TransferFrame, vzpb.TransferReply]
	limit   *Limiter
	reply   func(*vzpb.TransferReply)
	first   chan *vzpb.TransferOpened
	known   []basis.Piece       // what the target offered; complete when first has its answer
	listing []*vzpb.TreeListing // likewise
	silence *time.Timer         // until then
	ended   chan struct{}
	err     error          // why; read after ended
	wire    atomic.Uint64  // bytes of the tree's batches, after compression
	memory  atomic.Uint64  // and of those of memory
	moved   *atomic.Uint64 // counts all payloads, for the client

	mu      sync.Mutex // of sending
	squeeze *squeezer
}

// Dial makes a connection to the target with the options that a transfer wants.
type Dial func(...grpc.DialOption) (*grpc.ClientConn, error)

// openStream connects, opens a stream and waits for the target's answer. reply gets every later one, in order; the stream lives until Close
// or until ctx ends.
func openStream(ctx context.Context, dial Dial, open *vzpb.TransferOpen, limit *Limiter, moved *atomic.Uint64, reply func(*vzpb.TransferReply)) (*stream, *vzpb.TransferOpened, error) {
	squeeze := newSqueezer(limit.perByte())
	conn, err := dial(append(dialOptions(), grpc.WithContextDialer(squeeze.link.dial))...)
	if err != nil {
		return nil, nil, err
	}
	s := &stream{conn: conn, limit: limit, moved: moved, reply: reply, squeeze: squeeze, first: make(chan *vzpb.TransferOpened, 1), ended: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancel(ctx)
	s.stream, err = vzpb.NewNodeClient(conn).Transfer(s.ctx)
	if err != nil {
		s.cancel()
		conn.Close()
		return nil, nil, fmt.Errorf("%w: %w", ErrBroken, err)
	}
	s.silence = time.NewTimer(openTimeout)
	defer s.silence.Stop()
	go s.read()
	if err = s.frame(&vzpb.TransferFrame{Part: &vzpb.TransferFrame_Open{Open: open}}); err == nil {
		select {
		case o := <-s.first:
			return s, o, nil
		case <-s.ended:
			err = s.err
		case <-s.silence.C:
			err = fmt.Errorf("%w: no answer from %s", ErrBroken, conn.Target())
		}
	}
	s.close()
	return nil, nil, err
}

// close ends the stream and its connection.
func (s *stream) close() {
	s.cancel()
	<-s.ended
	s.conn.Close()
}

// frame sends one frame and takes its payload over: see package wire.
func (s *stream) frame(f *vzpb.TransferFrame) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d, ok := f.Part.(*vzpb.TransferFrame_Data); ok {
		if err := s.limit.Take(s.ctx, len(d.Data.Data)); err != nil {
			return err
		}
		s.moved.Add(uint64(len(d.Data.Data)))
	}
	return s.send(f)
}

func (s *stream) send(f *vzpb.TransferFrame) error {
	err := s.stream.Send(f)
	if errors.Is(err, io.EOF) { // the other end has closed it: the reader knows why
		<-s.ended
		return s.err
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrBroken, err)
	}
	return nil
}

// Send implements [rootsync.Lane].
func (s *stream) Send(_ context.Context, b *vzpb.TreeBatch) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	b.Payload, b.Compression = s.squeeze.pack(b.Payload)
	size := len(b.Payload)
	s.wire.Add(uint64(size))
	return s.batch(size, &vzpb.TransferFrame{Part: &vzpb.TransferFrame_Batch{Batch: b}})
}

// SendMemory implements [memory.Lane].
func (s *stream) SendMemory(_ context.Context, b *vzpb.MemoryBatch) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	b.Payload, b.Compression = s.squeeze.pack(b.Payload)
	size := len(b.Payload)
	s.memory.Add(uint64(size))
	return s.batch(size, &vzpb.TransferFrame{Part: &vzpb.TransferFrame_Memory{Memory: b}})
}

// batch sends a frame with so much payload, within the rate's limit.
func (s *stream) batch(size int, f *vzpb.TransferFrame) error {
	start := time.Now()
	if err := s.limit.Take(s.ctx, size); err != nil {
		return err
	}
	s.squeeze.limited(size, time.Since(start))
	s.moved.Add(uint64(size))
	return s.send(f)
}

func (s *stream) read() {
	defer close(s.ended)
	opened := false
	for {
		r, err := s.stream.Recv()
		if err != nil {
			s.err = fmt.Errorf("%w: %w", ErrBroken, err)
			if st := status.Convert(err); st.Code() == codes.Aborted { // its own word, on a stream where nothing else comes back
				s.err = &RefusedError{st.Message()}
			}
			return
		}
		switch p := r.Part.(type) {
		case *vzpb.TransferReply_Opened:
			if opened || p.Opened.Version != vzpb.TransferVersion_TRANSFER_VERSION_2 {
				s.err = &RefusedError{"it chose a version of the transfer protocol that was not offered"}
				return
			}
			opened = true
			s.first <- p.Opened
		case *vzpb.TransferReply_Known:
			pieces, err := offered(p.Known)
			if opened || err != nil || len(s.known)+len(pieces) > basis.MaxPieces {
				s.err = &RefusedError{fmt.Sprintf("its offer of known files is malformed: %v", err)}
				return
			}
			s.known = append(s.known, pieces...)
		case *vzpb.TransferReply_Listing:
			if opened || s.reply == nil {
				s.err = &RefusedError{"its list of files is out of place"}
				return
			}
			if s.silence.Reset(openTimeout); p.Listing.Seed != 0 {
				s.listing = append(s.listing, p.Listing)
			}
			s.reply(r)
		case *vzpb.TransferReply_Failed:
			s.err = &RefusedError{p.Failed.Reason}
			if p.Failed.Retryable {
				s.err = fmt.Errorf("%w: %s", ErrBroken, p.Failed.Reason)
			}
			return
		default:
			if s.reply != nil {
				s.reply(r)
			}
		}
	}
}
