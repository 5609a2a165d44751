package migrate_test

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/nodetest"
	"github.com/vzcluster/vzcluster/pkg/rpc"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
)

const ctid = "101"

// stage is two hosts, with what becomes of the agents on them, and a coordinator that is a few lines.
type stage struct {
	t        *testing.T
	src, dst *nodetest.Runtime
	from     migrate.SourceEngine // src, or what wraps it
	to       migrate.TargetEngine
	lis      *bufconn.Listener
	attempt  migrate.Attempt
	damage   atomic.Bool                 // changes one byte of the next image
	lease    func(context.Context) error // of the target; nil: it always has one

	mu     sync.Mutex
	rec    cluster.Migration
	now    *cluster.Container // the container's record, if it is not as the migration left it
	source *side[*migrate.Source]
	target *side[*migrate.Target]
	wake   chan struct{}
}

// side is one life of an agent, as far as the attempt goes.
type side[R interface {
	Run(context.Context) error
	Assign(migrate.Assignment)
	Status() migrate.Status
}] struct {
	r    R
	kill context.CancelFunc
	done chan error
}

// newStage starts both sides, after the changes.
func newStage(t *testing.T, changes ...func(*stage)) *stage {
	t.Helper()
	base := t.TempDir()
	s := &stage{t: t, wake: make(chan struct{}, 1), lis: bufconn.Listen(1 << 20)}
	s.src = nodetest.New("n1", filepath.Join(base, "n1"))
	s.dst = nodetest.New("n2", filepath.Join(base, "n2"))
	c := cluster.Container{CTID: ctid, Node: "n1", Epoch: 4, Want: cluster.WantRunning, RunGen: 3, State: cluster.ContainerRunning}
	s.attempt = migrate.Attempt{ID: "7", Epoch: 4, Container: c}
	s.src.Put(node.Copy{CTID: ctid, Epoch: 4, RunGen: 3, State: cluster.CopyRunning, Pid: 1}, "counter=42")
	s.rec = cluster.Migration{ID: "7", CTID: ctid, Source: "n1", Target: "n2", Epoch: 4, Phase: cluster.PhasePending}
	s.from, s.to = s.src, s.dst
	for _, change := range changes {
		change(s)
	}
	srv := rpc.NewServer(identitytest.Node("n2").Server(identity.Node))
	vzpb.RegisterNodeServer(srv, &nodeServer{s: s})
	go func() { _ = srv.Serve(s.lis) }()
	t.Cleanup(srv.Stop)
	s.startSource()
	s.startTarget()
	t.Cleanup(func() {
		s.killSource()
		s.killTarget()
	})
	return s
}

type nodeServer struct {
	vzpb.UnimplementedNodeServer
	s *stage
}

func (n *nodeServer) Transfer(stream grpc.BidiStreamingServer[vzpb.TransferFrame, vzpb.TransferReply]) error {
	f, err := stream.Recv()
	if err != nil {
		return err
	}
	n.s.mu.Lock()
	t := n.s.target
	n.s.mu.Unlock()
	if t == nil {
		return status.Error(codes.NotFound, "no such attempt")
	}
	return t.r.Serve(stream, f.GetOpen())
}

func (s *stage) dial(_, node string, opts ...grpc.DialOption) (*grpc.ClientConn, error) {
	return s.dialAs("n1", node, opts...)
}

func (s *stage) dialAs(from, node string, opts ...grpc.DialOption) (*grpc.ClientConn, error) {
	return rpc.Dial("n2:7710", identitytest.Node(from).Client(identity.ServerName(identity.Node, node)), append(opts, grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		return s.lis.DialContext(ctx)
	}))...)
}

func (s *stage) news() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func lease(context.Context) error { return nil }

// waitLease is the target's wait for its lease.
func (s *stage) waitLease(ctx context.Context) error {
	if s.lease != nil {
		return s.lease(ctx)
	}
	return lease(ctx)
}

func (s *stage) startSource() {
	s.t.Helper()
	dir := s.src.Dir
	r, err := migrate.NewSource(migrate.SourceConfig{
		Engine: s.from, Dial: s.dial, JournalDir: filepath.Join(dir, "lib"), ImagesDir: filepath.Join(dir, "run"), Notify: s.news, WaitLease: lease,
	}, s.attempt)
	if err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(failpoint.With(context.Background(), func(_ context.Context, p failpoint.Point) error {
		if p == failpoint.SourceBlock.Before() && s.damage.CompareAndSwap(true, false) {
			return errInjected
		}
		return nil
	}))
	one := &side[*migrate.Source]{r, cancel, make(chan error, 1)}
	go func() { one.done <- r.Run(ctx); s.news() }()
	s.mu.Lock()
	s.source = one
	s.mu.Unlock()
}

func (s *stage) startTarget() {
	s.t.Helper()
	dir := s.dst.Dir
	r, err := migrate.NewTarget(migrate.TargetConfig{
		Engine: s.to, Node: "n2", JournalDir: filepath.Join(dir, "lib"), ImagesDir: filepath.Join(dir, "run"), Notify: s.news, WaitLease: s.waitLease,
		ColdStart: func(ctx context.Context, a migrate.Attempt, _ cluster.Epoch) error {
			return s.dst.Start(ctx, a.Container)
		},
	}, s.attempt)
	if err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	one := &side[*migrate.Target]{r, cancel, make(chan error, 1)}
	go func() { one.done <- r.Run(ctx); s.news() }()
	s.mu.Lock()
	s.target = one
	s.mu.Unlock()
}

// damageImage changes one byte of the next image that is sent.
func (s *stage) damageImage() {
	if !failpoint.Enabled {
		s.t.Skip("this needs the build tag failpoints")
	}
	s.damage.Store(true)
}

// killSource ends the source's agent; nothing of it gets to do anything more.
func (s *stage) killSource() {
	s.mu.Lock()
	one := s.source
	s.source = nil
	s.mu.Unlock()
	if one != nil {
		one.kill()
		<-one.done
	}
}

func (s *stage) killTarget() {
	s.mu.Lock()
	one := s.target
	s.target = nil
	s.mu.Unlock()
	if one != nil {
		one.kill()
		<-one.done
	}
	s.dst.AgentDied()
}

// step is the coordinator: it takes reports in, moves the record, and hands it out. It checks the promise each time.
func (s *stage) step() cluster.Migration {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checkOne()
	m := &s.rec
	var live struct{ src, dst migrate.Status }
	if s.source != nil {
		live.src = s.source.r.Status()
		m.ForwardSource(cluster.SourceStep(live.src.Step))
		if live.src.Digest != "" {
			m.From.Digest = live.src.Digest
		}
	}
	if s.target != nil {
		live.dst = s.target.r.Status()
		m.ForwardTarget(cluster.TargetStep(live.dst.Step))
		if live.dst.Digest != "" {
			m.To.Digest = live.dst.Digest
		}
	}
	failed := live.src.Error
	if failed == "" {
		failed = live.dst.Error
	}
	move := func(p cluster.Phase, why string) {
		if err := m.Move(p, why); err != nil {
			s.t.Error(err)
		}
	}
	switch {
	case m.Phase == cluster.PhasePending:
		move(cluster.PhasePrepare, "")
	case !m.Phase.Decided() && failed != "":
		move(cluster.PhaseAborting, failed)
	case m.Phase == cluster.PhasePrepare && m.From.Step == cluster.SourcePrepared && m.To.Step == cluster.TargetPrepared:
		move(cluster.PhaseCopy, "")
	case m.Phase == cluster.PhaseCopy && m.From.Step == cluster.SourceCopied:
		move(cluster.PhaseSwitch, "")
	case m.Phase == cluster.PhaseSwitch && m.From.Step == cluster.SourceShipped && live.dst.Step == string(cluster.TargetHeld):
		if m.From.Digest == "" || m.From.Digest != m.To.Digest {
			s.t.Errorf("votes about %q and %q", m.From.Digest, m.To.Digest)
		}
		move(cluster.PhaseCommitted, "")
	case m.Phase == cluster.PhaseCommitted && m.To.Step == cluster.TargetRunning:
		move(cluster.PhaseDone, "")
	case m.Phase == cluster.PhaseAborting && m.From.Step == cluster.SourceThawed && m.To.Step == cluster.TargetDiscarded:
		move(cluster.PhaseFailed, "")
	}
	as := migrate.Assignment{Migration: *m, Container: s.attempt.Container, Peer: "n2:7710"}
	if m.Phase == cluster.PhaseCommitted || m.Phase == cluster.PhaseDone {
		as.Container = s.attempt.Arrived()
		as.Container.Node, as.Container.Epoch = "n2", 5
	}
	if s.now != nil {
		as.Container = *s.now
	}
	if s.source != nil {
		s.source.r.Assign(as)
	}
	if s.target != nil {
		s.target.r.Assign(as)
	}
	return *m
}

// checkOne: at every instant at most one copy runs (G1).
func (s *stage) checkOne() {
	a, _ := s.src.Live(ctid)
	b, _ := s.dst.Live(ctid)
	if a.State == cluster.CopyRunning && b.State == cluster.CopyRunning {
		s.t.Fatal("two copies run")
	}
}

// until drives the coordinator until ok.
func (s *stage) until(what string, ok func(m cluster.Migration) bool) cluster.Migration {
	s.t.Helper()
	deadline := time.After(20 * time.Second)
	for {
		if m := s.step(); ok(m) {
			return m
		}
		select {
		case <-s.wake:
		case <-time.After(10 * time.Millisecond): // the coordinator looks again by itself, as the real one does
		case <-deadline:
			s.t.Fatalf("waiting for %s: record %+v", what, s.rec)
		}
	}
}

func over(m cluster.Migration) bool {
	return m.Phase == cluster.PhaseDone && m.From.Step == cluster.SourceDestroyed || m.Phase == cluster.PhaseFailed
}

// expect checks where the one copy runs, and that it remembers.
func (s *stage) expect(at *nodetest.Runtime, epoch cluster.Epoch) {
	s.t.Helper()
	other := s.src
	if at == s.src {
		other = s.dst
	}
	if c, ok := other.Live(ctid); ok {
		s.t.Errorf("%s still has a copy: %+v", other.Name, c)
	}
	c, ok := at.Live(ctid)
	if !ok || c.State != cluster.CopyRunning || c.Epoch != epoch {
		s.t.Errorf("%s has %+v, want it running at epoch %d", at.Name, c, epoch)
	}
	if got := at.Memory[ctid]; got != "counter=42" {
		s.t.Errorf("it remembers %q", got)
	}
	for _, r := range []*nodetest.Runtime{s.src, s.dst} {
		for _, dir := range []string{"run", "staging"} {
			if left, _ := os.ReadDir(filepath.Join(r.Dir, dir)); len(left) > 0 {
				s.t.Errorf("left behind on %s: %v", r.Name, left)
			}
		}
	}
}

func (s *stage) fillRoot(files int) {
	s.t.Helper()
	root := s.src.Root(s.attempt)
	for i := range files {
		dir := filepath.Join(root, fmt.Sprint("d", i%10))
		must(s.t, os.MkdirAll(dir, 0o755))
		must(s.t, os.WriteFile(filepath.Join(dir, fmt.Sprint("f", i)), []byte(strings.Repeat(fmt.Sprint(i), i%5000)), 0o640))
	}
	must(s.t, os.Link(filepath.Join(root, "d1/f1"), filepath.Join(root, "link")))
	must(s.t, os.WriteFile(s.src.ConsoleLog(s.attempt), []byte("booted\n"), 0o600))
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func listing(t testing.TB, root string) []string {
	var out []string
	must(t, filepath.WalkDir(root, func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		rel, _ := filepath.Rel(root, p)
		line := fmt.Sprintf("%s %v %v", rel, info.Mode(), info.ModTime().UnixNano())
		if info.Mode().IsRegular() {
			raw, err := os.ReadFile(p)
			if err != nil {
				return err
			}
			line += " " + string(raw)
		}
		out = append(out, line)
		return nil
	}))
	return out
}

// vote has both sides vote, and no verdict follows.
func (s *stage) vote() {
	s.t.Helper()
	s.switching(func() bool {
		return s.source.r.Status().Step == string(cluster.SourceShipped) && s.target.r.Status().Step == string(cluster.TargetHeld)
	})
}

// switching brings the attempt into the switch and waits, with silent masters, until the sides are where they are to be.
func (s *stage) switching(there func() bool) {
	s.t.Helper()
	for s.rec.Phase != cluster.PhaseSwitch || !there() {
		if s.rec.Phase != cluster.PhaseSwitch {
			s.step()
		}
		if s.rec.Phase.Decided() {
			s.t.Fatalf("decided: %s", s.rec.Reason)
		}
		time.Sleep(time.Millisecond) // polling, not synchronisation: the loop ends by what it sees
	}
}
