package migrate

import (
	"context"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"google.golang.org/grpc"
)

// TransferServerOptions are for the server that takes the streams.
func TransferServerOptions() []grpc.ServerOption { return rootcopy.ServerOptions() }

// connect opens the transfer, or opens it anew after a cut: the target then has what had arrived.
func (s *Source) connect(ctx context.Context, a Assignment) error {
	if s.out != nil {
		if s.out.Broken() == nil {
			return nil
		}
		s.twins.lose()
		s.sleepers = nil
		return s.out.Connect(ctx)
	}
	s.sleepers = nil
	memory := uint64(0)
	if s.live() {
		var err error
		if memory, err = s.cfg.Engine.MemoryUsed(s.attempt); err != nil {
			return err
		}
	}
	m := a.Migration
	announced, released, armed := make(chan struct{}), make(chan struct{}), make(chan struct{})
	announce, release, arm := closer(announced), closer(released), closer(armed)
	answers := s.twins.listen()
	reply := func(r *vzpb.TransferReply) {
		switch p := r.Part.(type) {
		case *vzpb.TransferReply_Twins, *vzpb.TransferReply_Fit:
			answers(r)
		case *vzpb.TransferReply_Opened:
			if !p.Opened.Arms {
				arm() // it would never say so
			}
		case *vzpb.TransferReply_Listing:
			s.listed.Add(1)
		case *vzpb.TransferReply_Armed:
			arm()
		case *vzpb.TransferReply_Announced:
			announce()
		case *vzpb.TransferReply_Released: // the vote that counts goes to the masters
			announce()
			release()
		}
	}
	cfg, err := s.trees(ctx)
	if err != nil {
		return err
	}
	cfg.Streams, cfg.BWLimit, cfg.Reply = s.cfg.Streams, m.BWLimit, reply
	cfg.Dial = func(opts ...grpc.DialOption) (*grpc.ClientConn, error) { return s.cfg.Dial(a.Peer, m.Target, opts...) }
	cfg.Open = &vzpb.TransferOpen{
		Migration: m.ID, Ctid: m.CTID, Epoch: uint64(m.Epoch), Source: m.Source, Target: m.Target,
		Versions: []vzpb.TransferVersion{vzpb.TransferVersion_TRANSFER_VERSION_2}, Memory: memory, Attachments: s.attempt.hasAttachments(),
		Preview: s.preview(ctx),
	}
	out, err := rootcopy.Open(ctx, cfg)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.out, s.announced, s.released, s.armed = out, announced, released, armed
	s.mu.Unlock()
	return nil
}

func closer(c chan struct{}) func() { return sync.OnceFunc(func() { close(c) }) }

func (s *Source) disconnect() {
	if s.final != nil {
		_, _ = s.final() // an abort has not waited for it
	}
	s.mu.Lock()
	out := s.out
	s.out = nil
	s.mu.Unlock()
	if out == nil {
		return
	}
	if err := out.Close(); err != nil {
		s.log.Warn("the end of the transfer", "err", err)
	}
}

// progress is how far the copy is: of the files, and then of the memory, which goes beside and after them. nil when nothing is copied.
// advancing tells whether it gets on, and may go on for as long as it does.
func (s *Source) progress() (p *vzpb.Progress, advancing bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := s.listed.Load(); s.out == nil && n > 0 && s.status.Step == string(cluster.SourcePrepared) {
		return &vzpb.Progress{What: "comparing with the replica"}, s.way.made([3]uint64{n}, time.Now())
	}
	if s.out == nil {
		return s.snapshotProgress()
	}
	files := s.out.Progress()
	advancing = s.way.made([3]uint64{s.out.Moved() + s.listed.Load(), files.Files, files.Bytes}, time.Now()) && !s.hasty.Load()
	if m := s.copying.Load(); m != nil && files.Files >= files.TotalFiles {
		return m.progress(), advancing
	}
	return progressOf(files), advancing
}

// headway notices when a copy does not get on any more.
type headway struct {
	counts [3]uint64
	at     time.Time // when they changed
}

// stallLimit is for how long nothing may move in a copy that gets on: the target has to write it all to its disk, too.
const stallLimit = 30 * time.Second

func (h *headway) made(counts [3]uint64, now time.Time) bool {
	if counts != h.counts || h.at.IsZero() {
		h.counts, h.at = counts, now
	}
	return now.Sub(h.at) < stallLimit
}

func progressOf(p rootsync.Progress) *vzpb.Progress {
	if p.TotalFiles == 0 {
		return nil
	}
	return &vzpb.Progress{
		What: "copying files", DoneBytes: p.Bytes, TotalBytes: p.TotalBytes, DoneFiles: p.Files, TotalFiles: p.TotalFiles, RateBps: p.Rate,
	}
}

// reportEvery is how often the masters, and so whoever watches, hear of the progress of a round.
const reportEvery = time.Second
