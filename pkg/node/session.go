package node

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/internal/pieces"
	"github.com/vzcluster/vzcluster/pkg/rpc"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = 2 * time.Second
	// silence: no directive for this many periods and a little, and another master is tried.
	silentPeriods = 3
	silentGrace   = 2 * time.Second
)

// session keeps a session to the leader, whoever that is, until ctx ends. Losing it stops nothing here.
func (a *Agent) session(ctx context.Context) error {
	next := int(a.cfg.Jitter(time.Duration(len(a.cfg.Masters)))) // not all agents at the same master first
	hint, silent := "", ""
	backoff := minBackoff
	for {
		addr := hint
		if addr == "" {
			known := a.masters()
			if known[next%len(known)] == silent { // it would cost as long once more
				next++
			}
			addr = known[next%len(known)]
			next++
		}
		silent = ""
		served, err := a.sessionTo(ctx, addr)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if errors.As(err, new(*fatalError)) {
			return err
		}
		if errors.Is(err, errSilent) {
			silent = addr
		}
		from := hint
		hint = leaderHint(err)
		if served {
			backoff = minBackoff
		}
		// A hint is followed at once, but not from hint to hint for ever.
		if hint != "" && hint != addr && from == "" {
			continue
		}
		if d := diag.Of(err); d == cluster.Diagnose(cluster.CodeRevoked, cluster.Ref{Kind: string(identity.Node), Name: a.cfg.Name}) {
			err = fmt.Errorf("%w; unless another host has taken the name, join again: give this host the token of 'vzctl-cluster node token --name %s'", err, a.cfg.Name)
		}
		a.log.Warn("no session", "master", addr, "err", err)
		a.guide.Follow(ctx, addr, err, a.cfg.Identity.Authorities())
		if err := a.sleepJitter(ctx, backoff); err != nil {
			return err
		}
		backoff = min(2*backoff, maxBackoff)
	}
}

// errSilent ends a session to a master that hangs: it may hold its connections and answer nothing.
var errSilent = errors.New("the master has stopped responding")

// fatalError ends the agent: its own disk failed it.
type fatalError struct{ err error }

func (e *fatalError) Error() string { return e.err.Error() }
func (e *fatalError) Unwrap() error { return e.err }

// leaderHint returns the leader's address from another master's refusal, or "".
func leaderHint(err error) string {
	d := diag.Of(err)
	if d.Code != cluster.CodeNotLeader || !strings.Contains(d.Value, ":") || strings.HasSuffix(d.Value, ":") {
		return ""
	}
	return d.Value
}

func (a *Agent) sleepJitter(ctx context.Context, d time.Duration) error {
	return wait.Sleep(ctx, d/2+a.cfg.Jitter(d))
}

// link is one session's stream.
type link struct {
	a    *Agent
	addr string // of the master

	mu     sync.Mutex
	sent   map[uint64]time.Duration // when each report that is not yet acknowledged was sent
	period time.Duration
	// asking is the first of the reports that ask, all of them since, to be parked; 0: the last one did not.
	asking uint64
	until  time.Duration // the end of the last lease

	directives uint64 // the number of the last one
	out        pieces.Sender
	reconciled bool // a complete directive was taken in
	heard      chan struct{}
}

// sessionTo holds one session. served: the master led.
func (a *Agent) sessionTo(ctx context.Context, addr string) (served bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, err := a.cfg.Dial(addr, a.cfg.Identity.Client(identity.AnyMaster))
	if err != nil {
		return false, err
	}
	defer conn.Close()
	stream, err := vzpb.NewSessionClient(conn).Session(ctx)
	if err != nil {
		return false, err
	}
	l := &link{a: a, addr: addr, sent: map[uint64]time.Duration{}, period: DefaultPeriod, heard: make(chan struct{}, 1)}
	ended := make(chan error, 1)
	go func() { ended <- l.receive(stream.Recv) }()
	defer func() {
		cancel()
		if ended != nil {
			<-ended
		}
		served = l.reconciled
	}()

	report := time.NewTimer(0)
	defer report.Stop()
	silence := time.NewTimer(silentPeriods*DefaultPeriod + silentGrace)
	defer silence.Stop()
	for seq := uint64(1); ; {
		select {
		case <-report.C:
		case <-a.news:
		case <-l.heard:
			silence.Reset(silentPeriods*l.every() + silentGrace)
			continue
		case <-silence.C:
			return false, errSilent
		case err := <-ended:
			ended = nil
			return false, err
		}
		r, err := a.report(seq)
		if err != nil {
			return false, &fatalError{err}
		}
		l.sending(r)
		if err := l.send(stream.Send, r); err != nil {
			if errors.Is(err, io.EOF) { // the reason comes from Recv
				err = <-ended
				ended = nil
			}
			return false, err
		}
		seq++
		report.Reset(l.every())
	}
}

func (l *link) every() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.period
}

func (l *link) sending(r *vzpb.Report) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent[r.Seq] = l.a.cfg.Clock()
	switch {
	case !r.Parked:
		l.asking = 0
	case l.asking == 0:
		l.asking = r.Seq
	}
}

// send sends a report whole if it can, since older masters take no pieces.
func (l *link) send(send func(*vzpb.Report) error, r *vzpb.Report) error {
	if r.TakesPieces = true; proto.Size(r) <= rpc.MaxReceive {
		return send(r)
	}
	whole, err := proto.Marshal(r)
	for _, part := range l.out.Split(whole) {
		if err == nil {
			err = send(&vzpb.Report{Node: r.Node, Pieces: part})
		}
	}
	return err
}

func (l *link) receive(recv func() (*vzpb.Directive, error)) error {
	in := pieces.Receiver{Max: pieces.MaxDirective}
	for {
		d, err := recv()
		whole := err == nil
		if whole && d.Pieces != nil {
			whole, err = in.Add(d.Pieces, d)
		}
		if whole {
			err = l.directive(d)
		}
		if err != nil {
			return err
		}
		wait.TrySend(l.heard, struct{}{})
	}
}

// directive takes in what the leader wants, and only then lets the lease count (R14).
func (l *link) directive(d *vzpb.Directive) error {
	if d.Seq != 0 {
		if d.Seq <= l.directives {
			return nil // it came before, and may be of the past
		}
		l.directives = d.Seq
	}
	ok, err := l.a.state.admit(l.a.ctx, d.Term)
	if err != nil {
		return &fatalError{fmt.Errorf("remember the leader's term: %w", err)}
	}
	if !ok {
		return fmt.Errorf("STALE_EPOCH: a leader of term %d, after one of term %d was accepted", d.Term, l.a.state.maxTerm())
	}
	if d.Complete {
		l.a.learn(d.Identities)
		if err := l.a.take(d); err != nil {
			return fmt.Errorf("directive: %w", err)
		}
		l.reconciled = true
		l.a.guide.Found(l.addr)
		l.a.hear(d)
	}
	if d.Look {
		l.a.wake()
	}
	l.mu.Lock()
	if d.PeriodNs > 0 {
		l.period = min(max(time.Duration(d.PeriodNs), 10*time.Millisecond), time.Minute)
	}
	sent, known := l.sent[d.Ack]
	granted := d.Parked && l.asking != 0 && d.Ack >= l.asking
	maps.DeleteFunc(l.sent, func(seq uint64, _ time.Duration) bool { return seq <= d.Ack })
	l.mu.Unlock()
	if known {
		l.a.measure(d, l.a.cfg.Clock()-sent)
	}
	if known && l.reconciled && d.LeaseNs > 0 {
		l.until = sent + time.Duration(d.LeaseNs)
	}
	if l.until > 0 { // what the directive says of parking counts without a new lease too
		l.a.renewFence(d, l.until, granted)
		l.a.gateways.renew(l.until)
		l.a.lease.renew(l.until) // after the guard's: what is begun under it must not be stopped at once
	}
	return nil
}

// take takes a complete directive in.
func (a *Agent) take(d *vzpb.Directive) error {
	if a.rt.follower != nil {
		a.rt.follower.SetAgentsFormat(int(d.AgentsFormat))
	}
	a.watchPaths(d.HostPaths)
	if err := cmp.Or(a.reserve(d.ReservedJson), a.defineNetworks(d.NetworksJson), a.defineGroups(d.FirewallJson)); err != nil {
		return err
	}
	a.mu.Lock()
	before := a.wanted // it is replaced, never changed
	a.mu.Unlock()
	want := make(map[string]wanted, len(d.Containers))
	for _, as := range d.Containers {
		var c cluster.Container
		if w, ok := before[as.Ctid]; ok && bytes.Equal(w.json, as.Json) {
			c = w.c
		} else if err := json.Unmarshal(as.Json, &c); err != nil {
			return fmt.Errorf("container %q: %w", as.Ctid, err)
		}
		if err := cluster.ValidateCTID(as.Ctid); err != nil || c.CTID != as.Ctid || uint64(c.Epoch) != as.Epoch || c.Node != a.cfg.Name {
			return fmt.Errorf("container %q: the record is of another", as.Ctid)
		}
		want[c.CTID] = wanted{c, as.Destroy, as.Json}
	}
	moves := make(map[string]desiredMigration, len(d.Migrations))
	for _, m := range d.Migrations {
		dm, err := decodeMigration(m)
		if err != nil {
			return fmt.Errorf("migration %q: %w", m.Id, err)
		}
		moves[m.Id] = dm
	}
	replicas, err := decodeReplicaOrders(d.ReplicasJson)
	if err != nil {
		return err
	}
	a.mu.Lock()
	for ctid := range a.failures {
		if w, ok := want[ctid]; !ok || !w.c.Created.Equal(a.wanted[ctid].c.Created) { // a new container may have the CTID
			delete(a.failures, ctid)
		}
	}
	a.wanted, a.discards, a.desired, a.replicaOrders = want, d.Discards, moves, replicas
	a.directed, a.placement.RAMGuarantee = true, int(min(max(d.RamGuarantee, 0), 100))
	for m := range a.workers.migrations {
		if dm, ok := moves[m.begin.Attempt.ID]; ok {
			m.assign(dm)
			a.checkAfter(m)
		}
	}
	a.pruneTemplates(d)
	a.wantTemplates(d.Templates)
	a.mu.Unlock()
	a.forgetClosed()
	a.reconcile()
	return a.takePrunes(d.PrunesJson)
}
