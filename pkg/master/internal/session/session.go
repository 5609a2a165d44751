package session

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// agentStream is one agent's stream in this term.
type agentStream struct {
	node   string
	boot   string
	starts uint64
	since  time.Time
	cancel context.CancelCauseFunc
	news   chan struct{} // has one element when something of this node may have changed
	look   chan struct{} // has one element when gossip suspects the node

	reported bool // with the registry's mu held
}

// poke makes the session look whether the node is to be told something.
func (s *agentStream) poke() {
	wait.TrySend(s.news, struct{}{})
}

var errReplaced = errors.New("a newer session of the same agent took over")

// Serve serves one agent until the stream, the agent's place, or this leadership ends.
func (h *Hub) Serve(raw grpc.BidiStreamingServer[vzpb.Report, vzpb.Directive]) error {
	stream := newWire(raw)
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	if err := cluster.ValidateNodeName(first.Node); err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	if p, ok := identity.FromContext(stream.Context()); !ok || p.Kind != identity.Node || p.Name != first.Node {
		return status.Errorf(codes.PermissionDenied, "%s may not report for node %s", p, first.Node)
	}
	r, err := decode(first, time.Now())
	if err != nil {
		return status.Errorf(codes.InvalidArgument, "report of node %s: %v", first.Node, err)
	}
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	me := &agentStream{node: first.Node, boot: r.BootID, starts: r.Starts, since: time.Now(), cancel: cancel, news: make(chan struct{}, 1), look: make(chan struct{}, 1)}
	if err := h.Registry.join(me, r.At, h.cfg.Leases.Silent()); err != nil {
		slog.Warn("session refused", "node", me.node, "boot", me.boot, "err", err)
		return err
	}
	defer h.Registry.leave(me)
	slog.Info("session", "node", me.node, "boot", me.boot, "agent_starts", me.starts, "version", r.Info.Version)
	stop := context.AfterFunc(h.ctx, func() { cancel(h.cfg.NotLeading()) })
	defer stop()

	err = h.serve(ctx, stream, me, r)
	if cause := context.Cause(ctx); stream.Context().Err() == nil && cause != nil {
		if errors.Is(cause, errReplaced) {
			cause = status.Error(codes.Aborted, cause.Error())
		}
		err = cause
	}
	slog.Info("session ended", "node", me.node, "err", err)
	return err
}

// serve answers reports, and pushes directives when something for this node has changed. What depends on other nodes' reports (a copy that
// is proven dead, who has a template) is seen at the node's next report.
//
// Nothing is said before the first report is proven to have come to the leader, and a lease is renewed by proven ones alone. A directive that is
// pushed needs no proof: it may be late wherever it was proven, and so an agent starts and releases nothing without a lease.
func (h *Hub) serve(ctx context.Context, stream *wire, me *agentStream, first *Report) error {
	reports := make(chan *Report)
	failed := make(chan error, 1)
	go func() { failed <- receive(ctx, stream, me.node, reports) }()

	var newest, asked, ack uint64 // reports: the last one, the one that proven is about, the last one that is proven
	var proven <-chan struct{}    // nil: every report is
	take := func(r *Report) error {
		if r.Seq != 0 && r.Seq <= newest {
			return nil // it came before, and may be of the past
		}
		if !h.Registry.put(me, r) {
			return errReplaced
		}
		h.Meter.Report(me.node, r.At, r.Used, r.samples())
		newest = r.Seq
		if proven == nil {
			asked, proven = newest, h.check.ask()
		}
		return nil
	}
	if err := take(first); err != nil {
		return err
	}
	seq, encoded := uint64(0), encodings{}
	for sent, begun, look := "", false, false; ; {
		renew := false
		select {
		case r := <-reports:
			if err := take(r); err != nil {
				return err
			}
			continue
		case <-proven:
			ack, begun, renew, proven = asked, true, true, nil
			if newest != asked {
				asked, proven = newest, h.check.ask()
			}
		case <-me.news:
		case <-me.look:
			look = true
		case err := <-failed:
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if !begun {
			continue
		}
		d, print, err := h.directive(ctx, me.node, encoded)
		if err != nil {
			return err
		}
		news := print != sent
		if !news && !renew && !look {
			continue
		}
		if !news {
			d = &vzpb.Directive{Parked: d.Parked, Disarmed: d.Disarmed}
		}
		seq++
		d.Seq, d.Ack, d.Term, d.Look, d.ClockUnixNs = seq, ack, h.cfg.Term, look, time.Now().UnixNano()
		d.LeaseNs, d.PeriodNs = int64(h.cfg.Leases.Lease), int64(h.cfg.Leases.Period)
		d.GraceNs = int64(h.cfg.Leases.Grace)
		tooLarge := stream.check(d)
		if h.Registry.setUnsent(me.node, tooLarge); tooLarge != nil {
			return status.Errorf(codes.ResourceExhausted, "no directive for %s: %v", me.node, tooLarge)
		}
		if err := stream.Send(d); err != nil {
			return err
		}
		sent, look = print, false
	}
}

// directive works out what a node is to be told, once that is certain, with its fingerprint.
func (h *Hub) directive(ctx context.Context, node string, encoded encodings) (d *vzpb.Directive, print string, err error) {
	if err := h.Registry.answerable(ctx, node); err != nil {
		return nil, "", err
	}
	st := h.store.View()
	if d, err = directive(st, node, h.Registry.near(st, node), encoded); err == nil {
		d.GossipJson, err = h.cfg.GossipSetup()
	}
	if err == nil {
		d.HostPaths = h.paths.of(st)
		d.ReservedJson, err = h.reserved.of(st)
	}
	if err == nil {
		var policy nodePolicy
		policy, err = h.policies.of(st, node)
		d.FirewallJson = policy.raw
	}
	if err == nil {
		d.ReplicasJson, err = encodeOrders(replicaOrders(gates{st, node, h.Registry.Report, time.Now()}))
	}
	if err == nil {
		print, err = fingerprint(d)
	}
	if err != nil {
		return nil, "", status.Errorf(codes.Internal, "directive for %s: %v", node, err)
	}
	return d, print, nil
}

// receive decodes reports until the stream ends. It ends by itself at the latest when the handler returns.
func receive(ctx context.Context, stream *wire, node string, out chan<- *Report) error {
	for {
		p, err := stream.Recv()
		if err != nil {
			return err
		}
		if p.Node != node {
			return status.Errorf(codes.InvalidArgument, "a report of node %.64q in the session of %s", p.Node, node)
		}
		r, err := decode(p, time.Now())
		if err != nil {
			return status.Errorf(codes.InvalidArgument, "report of node %s: %v", node, err)
		}
		select {
		case out <- r:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
