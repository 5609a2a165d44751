package rootcopy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/vzcluster/vzcluster/pkg/migrate/basis"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Taker is the target's side of a tree: it keeps what came when the streams are cut, so that the same sender can go on.
type Taker struct {
	// Memory takes what comes of the container's memory beside the tree, from all lanes; nil: none may come. Set it before the first stream.
	Memory func(*vzpb.MemoryBatch) error
	// Volumes are the trees that must come beside the root, and Attachments is what the sender must say in its Open. Set them before the first stream.
	Volumes     []Place
	Attachments bool
	// Keeper, if not nil, has the trees updated in place. Set it before the first stream.
	Keeper Keeper

	root   string
	limits rootsync.Limits
	find   func(context.Context) *basis.Library

	mu       sync.Mutex
	session  []byte
	trees    Trees
	answered time.Time       // see Answering
	ctx      context.Context // of the lanes beside the first stream
	cancel   context.CancelFunc
	lanes    sync.WaitGroup
}

const sessionSize = 16

// findTime bounds how long the sender waits for the offer of what is here already.
const findTime = 20 * time.Second

// NewTaker takes a tree into the directory root, within the limits. What is in it is removed when a sender comes. find, which may be nil,
// tells what content is here already; when its context ends it answers with what it has. The Taker closes that library.
func NewTaker(root string, limits rootsync.Limits, find func(context.Context) *basis.Library) *Taker {
	return &Taker{root: root, limits: limits, find: find}
}

// Open begins with the sender's first stream, of which there is one at a time, or goes on after a cut. The replies are to be sent first; they
// say what is here already.
func (t *Taker) Open(ctx context.Context, open *vzpb.TransferOpen) (tree *rootsync.Receiver, replies []*vzpb.TransferReply, err error) {
	return t.OpenListing(ctx, open, nil)
}

// OpenListing is Open for a Taker that may have a Keeper. send takes the replies that come before those returned.
func (t *Taker) OpenListing(ctx context.Context, open *vzpb.TransferOpen, send func(*vzpb.TransferReply) error) (tree *rootsync.Receiver, replies []*vzpb.TransferReply, err error) {
	if len(open.Session) != sessionSize {
		return nil, nil, fmt.Errorf("session of %d bytes", len(open.Session))
	}
	if open.Attachments != t.Attachments || !slices.EqualFunc(open.Volumes, t.Volumes, func(name string, p Place) bool { return name == p.Name }) {
		return nil, nil, errors.New("the source does not send the volumes that the container has: upgrade its agent")
	}
	t.endLanes()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.trees == nil || !bytes.Equal(t.session, open.Session) || t.unheard() {
		t.closeTrees()
		if places := append([]Place{{Dir: t.root, Limits: t.limits}}, t.Volumes...); t.Keeper != nil {
			err = t.openKept(ctx, places, open.Seeds, send)
		} else {
			t.trees, err = openTrees(places)
		}
		if err != nil {
			return nil, nil, err
		}
		t.session = open.Session
		if t.find != nil {
			ctx, cancel := context.WithTimeout(ctx, findTime)
			t.trees[0].Offer(t.find(ctx))
			cancel()
		}
	}
	applied := make([]uint64, len(t.trees))
	for i, tree := range t.trees {
		if applied[i], err = tree.Resume(); err != nil {
			return nil, nil, err
		}
	}
	opened := &vzpb.TransferOpened{Version: vzpb.TransferVersion_TRANSFER_VERSION_2, Applied: applied[0], Volumes: applied[1:], Attachments: t.Attachments}
	t.answered = time.Now()
	t.ctx, t.cancel = context.WithCancel(context.Background())
	replies = append(offers(t.trees[0].Offered()), &vzpb.TransferReply{Part: &vzpb.TransferReply_Opened{Opened: opened}})
	return t.trees[0].Receiver, replies, nil
}

// Trees returns the root that Open has returned, and the volumes.
func (t *Taker) Trees() Trees {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.trees
}

// endLanes ends the streams beside the first one, and waits for them.
func (t *Taker) endLanes() {
	t.mu.Lock()
	if t.cancel != nil {
		t.cancel()
	}
	t.mu.Unlock()
	t.lanes.Wait()
}

// Lane takes a further stream of the same sender, until it ends.
func (t *Taker) Lane(stream grpc.BidiStreamingServer[vzpb.TransferFrame, vzpb.TransferReply], open *vzpb.TransferOpen) error {
	t.mu.Lock()
	if t.trees == nil || t.ctx.Err() != nil || !bytes.Equal(t.session, open.Session) {
		t.mu.Unlock()
		return status.Error(codes.FailedPrecondition, "the first stream of this session is not open")
	}
	tree, all := t.trees, t.ctx
	t.lanes.Add(1)
	t.mu.Unlock()
	defer t.lanes.Done()
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	defer context.AfterFunc(all, cancel)()
	err := stream.Send(&vzpb.TransferReply{Part: &vzpb.TransferReply_Opened{Opened: &vzpb.TransferOpened{Version: vzpb.TransferVersion_TRANSFER_VERSION_2}}})
	if err != nil {
		return err
	}
	in := frames(ctx, stream)
	for {
		select {
		case <-ctx.Done():
			if err := tree[0].Err(); err != nil { // the sender may hear this stream first
				return status.Error(Verdict(err), err.Error())
			}
			return status.Error(codes.Canceled, "the session's first stream ended")
		case f := <-in:
			if f == nil {
				return nil
			}
			if err := t.apply(ctx, tree, f); err != nil {
				// The first stream says why: EndRound knows it, too.
				return status.Error(Verdict(err), err.Error())
			}
		}
	}
}

// apply takes a batch of either kind.
func (t *Taker) apply(ctx context.Context, tree Trees, f *vzpb.TransferFrame) error {
	if b := f.GetBatch(); b != nil {
		return tree.Apply(ctx, b)
	}
	if m := f.GetMemory(); m != nil && t.Memory != nil {
		return t.Memory(m)
	}
	return fmt.Errorf("unexpected frame %T beside the first stream", f.Part)
}

// Verdict is how the stream ends when the tree can't be taken: Aborted is final, and after Unavailable the sender goes on with a new one.
func Verdict(err error) codes.Code {
	if errors.Is(err, basis.ErrChanged) || errors.Is(err, syscall.ETXTBSY) { // it is not offered again; the twin that ran the file is discarded
		return codes.Unavailable
	}
	return codes.Aborted
}

// Close releases the tree. The streams must be over, but for those of Lane.
func (t *Taker) Close() error {
	t.endLanes()
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.closeTrees()
}

func (t *Taker) closeTrees() error {
	trees := t.trees
	t.trees = nil
	return trees.close()
}
