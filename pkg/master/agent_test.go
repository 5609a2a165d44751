package master

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	mathrand "math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/zeebo/blake3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/member"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// agent is a node in memory: it holds copies and carries out directives at once, as a real agent would after some time.
type agent struct {
	vzpb.UnimplementedNodeServer
	name string
	boot string
	dial Dialer
	who  *identity.Identity

	mu         sync.Mutex
	starts     uint64
	info       cluster.NodeInfo
	copies     []*vzpb.CopyReport
	migrations map[string]*vzpb.MigrationReport
	tasks      []*vzpb.TaskReport
	prunes     []*vzpb.PruneReport
	stored     []cluster.StoredBackup
	surveyed   []cluster.StorageDirectory
	replicas   []byte // cluster.ReplicaReports
	inventory  []byte // cluster.Inventory
	templates  []string
	wanted     *vzpb.Directive   // the last complete one
	failed     map[string]string // containers that it can't create, and why: reported for as long as they are wanted
	discarded  []string          // "ctid@epoch"
	leases     int               // directives received
	until      time.Time         // when its lease ends
	refused    error             // how the last session ended
	parked     bool              // as the leader wants it
	slow       bool              // orders to start are not carried out yet
	keeps      bool              // nor are orders to discard
	remains    bool              // it lists what it has begun to delete, as agents after 8d99bff0 do
	begun      int               // sessions
	news       chan struct{}     // has one element when something is to be reported
	// stuck holds back the step of a role in a phase: "source/switch".
	stuck map[string]bool
	// usage of a container that runs, nil: none is reported.
	usage func(ctid string) *vzpb.Usage
	// host is what the whole host uses; nil: not measured.
	host func() *vzpb.HostUsage
	// period between two reports, 0: a second.
	period time.Duration
	// gossip is this agent's part in it; nil: none.
	gossip *member.List
	looks  int // how often it was asked to report because somebody suspects it
	// answer of PutTemplate, if not the honest one.
	putTemplate func(size uint64, digest string) (*vzpb.PutTemplateResponse, error)
}

func newAgent(name string) *agent {
	return &agent{name: name, who: identitytest.Node(name), boot: "boot-" + name, starts: 1, migrations: map[string]*vzpb.MigrationReport{}, news: make(chan struct{}, 1), stuck: map[string]bool{},
		info: cluster.NodeInfo{Address: name + ":7710", Capacity: cluster.Resources{CPUMilli: 4000, MemoryBytes: 4 << 30, DiskBytes: 100 << 30},
			Features: cluster.Features{Format: cluster.Format4, Kernel: "6.12.1", CRIU: "4.2.1", CRIUVersion: 40201, Cgroup: "v2", Arch: "amd64", CPUFlags: []string{"sse", "avx"}, Transfer: []int32{1}}}}
}

// do changes the agent from outside and has it report.
func (a *agent) do(f func()) {
	a.mu.Lock()
	f()
	a.mu.Unlock()
	select {
	case a.news <- struct{}{}:
	default:
	}
}

// ended is how its last session ended.
func (a *agent) ended() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.refused
}

// sessions is how many it has begun.
func (a *agent) sessions() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.begun
}

// run keeps a session with whoever leads until ctx ends.
func (a *agent) run(ctx context.Context, masters []string) {
	next := masters[0]
	for i := 1; ctx.Err() == nil; i++ {
		a.mu.Lock()
		a.begun++
		a.mu.Unlock()
		err := a.session(ctx, next)
		a.mu.Lock()
		a.refused = err
		a.mu.Unlock()
		next = masters[i%len(masters)]
		if st := status.Convert(err); st.Code() == codes.FailedPrecondition {
			if addr, ok := strings.CutPrefix(st.Message(), "leader: "); ok && addr != "" {
				next = addr
			}
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
		}
	}
}

func (a *agent) session(ctx context.Context, addr string) error {
	conn, err := a.dial(addr, a.who.Client(identity.AnyMaster))
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := vzpb.NewSessionClient(conn).Session(ctx)
	if err != nil {
		return err
	}
	ended := make(chan error, 1)
	var sent sync.Map // by Seq: when
	go func() {
		for {
			d, err := stream.Recv()
			if err != nil {
				ended <- err
				return
			}
			if at, ok := sent.Load(d.Ack); ok {
				a.mu.Lock()
				a.until = at.(time.Time).Add(time.Duration(d.LeaseNs))
				a.mu.Unlock()
			}
			if a.handle(d) {
				a.do(func() {})
			}
		}
	}()
	for seq := uint64(1); ; seq++ {
		sent.Store(seq, time.Now())
		if err := stream.Send(a.report(seq)); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		select {
		case <-a.news:
		case <-time.After(max(a.period, time.Second)):
		case err := <-ended:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (a *agent) report(seq uint64) *vzpb.Report {
	a.mu.Lock()
	defer a.mu.Unlock()
	info, _ := json.Marshal(a.info)
	r := &vzpb.Report{Seq: seq, Node: a.name, BootId: a.boot, AgentStarts: a.starts, InfoJson: info, Templates: slices.Clone(a.templates),
		ListsRemains: a.remains, ReplicasJson: a.replicas, InventoryJson: a.inventory, Parked: a.parked, Released: a.parked, Tasks: slices.Clone(a.tasks), Prunes: slices.Clone(a.prunes)}
	if a.host != nil {
		r.Host = a.host()
	}
	if a.gossip != nil {
		r.HostJson, _ = json.Marshal(cluster.HostNow{Keyring: a.gossip.Generation()})
	}
	for _, c := range a.copies {
		r.Copies = append(r.Copies, &vzpb.CopyReport{Ctid: c.Ctid, Epoch: c.Epoch, Usage: &vzpb.Usage{Pids: 2}, State: c.State, RunGen: c.RunGen, SpecGen: c.SpecGen, Error: c.Error, ErrorGen: c.ErrorGen,
			Guarded: c.Guarded, Fenced: c.Fenced, Torn: c.Torn, ErrorCode: c.ErrorCode, Warning: c.Warning, WarningCode: c.WarningCode, WarningGen: c.WarningGen})
		if a.usage != nil && c.State == string(cluster.CopyRunning) {
			r.Copies[len(r.Copies)-1].Usage = a.usage(c.Ctid)
		}
	}
	for _, as := range a.wanted.GetContainers() {
		if why := a.failed[as.Ctid]; why != "" {
			r.Copies = append(r.Copies, &vzpb.CopyReport{Ctid: as.Ctid, Epoch: as.Epoch, State: string(cluster.CopyFailed), Error: why, ErrorGen: 1})
		}
	}
	for _, m := range a.migrations {
		r.Migrations = append(r.Migrations, &vzpb.MigrationReport{Id: m.Id, Role: m.Role, Step: m.Step, Digest: m.Digest, Error: m.Error, ErrorCode: m.ErrorCode, Stages: m.Stages, Progress: m.Progress})
	}
	// The order means nothing: it must not count as news.
	mathrand.Shuffle(len(r.Copies), func(i, j int) { r.Copies[i], r.Copies[j] = r.Copies[j], r.Copies[i] })
	return r
}

// handle carries out a directive and tells whether anything has changed.
func (a *agent) handle(d *vzpb.Directive) (changed bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.leases++
	if d.Look {
		a.looks++
		changed = true
	}
	if d.Complete {
		a.wanted = d
		a.hear()
	}
	if d = a.wanted; d == nil {
		return changed
	}
	before := a.fingerprint()
	a.parked = d.Disarmed
	for _, t := range d.Templates {
		if !slices.Contains(a.templates, t.Digest) && len(t.Peers) > 0 {
			a.templates = append(a.templates, t.Digest)
		}
	}
	for _, as := range d.Containers {
		a.assign(as)
	}
	for _, m := range d.Migrations {
		a.migrate(m)
	}
	for _, dis := range d.Discards {
		if a.keeps {
			break
		}
		a.remove(dis.Ctid, dis.Epoch, dis.Epoch)
		a.discarded = append(a.discarded, copyName(dis.Ctid, dis.Epoch))
	}
	return changed || before != a.fingerprint()
}

// hear hands the keys of the last directive to the gossip.
func (a *agent) hear() {
	if a.gossip == nil || len(a.wanted.GetGossipJson()) == 0 {
		return
	}
	var s cluster.GossipSetup
	if err := json.Unmarshal(a.wanted.GossipJson, &s); err != nil {
		panic(err)
	}
	if err := a.gossip.Use(s); err != nil {
		panic(err)
	}
}

// again carries out what was left undone.
func (a *agent) again() {
	for _, as := range a.wanted.GetContainers() {
		a.assign(as)
	}
}

func copyName(ctid string, epoch uint64) string {
	return ctid + "@" + string(rune('0'+epoch))
}

func (a *agent) fingerprint() string {
	s := ""
	for _, c := range a.copies {
		s += c.String()
	}
	for _, m := range a.migrations {
		s += m.String()
	}
	return s + strings.Join(a.templates, ",") + strconv.FormatBool(a.parked)
}

func (a *agent) copy(ctid string, states ...cluster.CopyState) *vzpb.CopyReport {
	for _, c := range a.copies {
		if c.Ctid == ctid && slices.Contains(states, cluster.CopyState(c.State)) {
			return c
		}
	}
	return nil
}

func (a *agent) remove(ctid string, from, to uint64) {
	a.copies = slices.DeleteFunc(a.copies, func(c *vzpb.CopyReport) bool { return c.Ctid == ctid && c.Epoch >= from && c.Epoch <= to })
}

func (a *agent) assign(as *vzpb.Assignment) {
	var c cluster.Container
	if json.Unmarshal(as.Json, &c) != nil {
		return
	}
	if as.Destroy {
		a.remove(as.Ctid, 0, as.Epoch)
		return
	}
	if a.stuck["stop"] && c.Want == cluster.WantStopped {
		return
	}
	cp := a.copy(as.Ctid, cluster.CopyRunning, cluster.CopyStopped)
	if cp == nil {
		if attach := c.Spec.Storage != "" && c.State == cluster.ContainerStopped && !a.stuck["attach"]; attach && a.copy(as.Ctid, cluster.CopyStaged) == nil {
			a.copies = append(a.copies, &vzpb.CopyReport{Ctid: as.Ctid, Epoch: as.Epoch, State: string(cluster.CopyStopped), SpecGen: c.SpecGen})
		}
		if c.State == cluster.ContainerCreating && a.copy(as.Ctid, cluster.CopyFailed) == nil && !a.stuck["create"] {
			a.copies = append(a.copies, &vzpb.CopyReport{Ctid: as.Ctid, Epoch: as.Epoch, State: string(cluster.CopyStopped), SpecGen: c.SpecGen})
		}
		return
	}
	if a.stuck["apply"] && c.AttachmentsBefore != nil {
		cp.Error, cp.ErrorGen = "apply: no such directory", c.SpecGen
		return
	}
	if a.stuck["shrink"] && cp.SpecGen < c.SpecGen {
		cp.Error, cp.ErrorGen = "apply: its memory cannot be reclaimed", c.SpecGen
		return
	}
	cp.Epoch, cp.SpecGen = as.Epoch, c.SpecGen
	if c.RunGen > cp.RunGen && !a.slow {
		cp.RunGen, cp.State, cp.Fenced, cp.Torn = c.RunGen, string(c.Want), false, false
		cp.Warning, cp.WarningCode = "", ""
		if a.stuck["start"] && c.Want == cluster.WantRunning {
			cp.State, cp.Error, cp.ErrorGen = string(cluster.CopyStopped), "no such init", c.RunGen
		}
	}
}

func (a *agent) migrate(as *vzpb.MigrationAssignment) {
	var m cluster.Migration
	var c cluster.Container
	if json.Unmarshal(as.Json, &m) != nil || json.Unmarshal(as.ContainerJson, &c) != nil {
		return
	}
	if m.Closed {
		a.verdict(as.Role, m, c)
		delete(a.migrations, m.ID)
		return
	}
	if a.stuck[as.Role+"/"+string(m.Phase)] {
		return
	}
	r := a.migrations[m.ID]
	if r == nil {
		r = &vzpb.MigrationReport{Id: m.ID, Role: as.Role}
		a.migrations[m.ID] = r
	}
	source := as.Role == session.RoleSource
	switch {
	case m.Phase == cluster.PhasePrepare:
		r.Step = "prepared"
		if !source && a.copy(m.CTID, cluster.CopyStaged) == nil {
			a.copies = append(a.copies, &vzpb.CopyReport{Ctid: m.CTID, Epoch: uint64(m.Epoch), State: string(cluster.CopyStaged)})
		}
	case m.Phase == cluster.PhaseCopy && source:
		r.Step = "copied"
	case m.Phase == cluster.PhaseSwitch && source:
		if cp := a.copy(m.CTID, cluster.CopyRunning); cp != nil {
			cp.State = string(cluster.CopyFrozen)
		}
		r.Step, r.Digest = "shipped", "digest-"+m.ID
	case m.Phase == cluster.PhaseSwitch:
		r.Step, r.Digest = "held", "digest-"+m.ID
	case m.Phase.Decided():
		if step := a.verdict(as.Role, m, c); step != "" {
			r.Step = step
		}
	}
}

// verdict does what follows for one side from a decided migration, and returns its step.
func (a *agent) verdict(role string, m cluster.Migration, c cluster.Container) (step string) {
	switch {
	case m.Phase == cluster.PhaseDone && role == session.RoleSource:
		a.remove(m.CTID, 0, uint64(m.Epoch))
		return "destroyed"
	case (m.Phase == cluster.PhaseCommitted || m.Phase == cluster.PhaseDone) && role == session.RoleTarget && c.Node != a.name:
		if cp := a.copy(m.CTID, cluster.CopyStaged); cp != nil {
			a.remove(m.CTID, cp.Epoch, cp.Epoch)
		}
		return "discarded"
	case (m.Phase == cluster.PhaseCommitted || m.Phase == cluster.PhaseDone) && role == session.RoleTarget:
		if cp := a.copy(m.CTID, cluster.CopyStaged); cp != nil {
			cp.State, cp.Epoch, cp.RunGen, cp.SpecGen = string(cluster.CopyRunning), uint64(m.Epoch)+1, c.RunGen, c.SpecGen
		}
		return "running"
	case (m.Phase == cluster.PhaseAborting || m.Phase == cluster.PhaseFailed) && role == session.RoleSource:
		if cp := a.copy(m.CTID, cluster.CopyFrozen); cp != nil {
			cp.State, cp.Epoch = string(cluster.CopyRunning), uint64(c.Epoch)
		}
		return "thawed"
	case m.Phase == cluster.PhaseAborting || m.Phase == cluster.PhaseFailed:
		if cp := a.copy(m.CTID, cluster.CopyStaged); cp != nil {
			a.remove(m.CTID, cp.Epoch, cp.Epoch)
		}
		return "discarded"
	}
	return ""
}

// reboot loses what is in memory and comes back as a new boot.
func (a *agent) reboot() {
	a.do(func() {
		a.boot, a.starts = a.boot+"'", a.starts+1
		for _, c := range a.copies {
			c.State = string(cluster.CopyStopped)
		}
	})
}

// states lists the copies as "ctid@epoch state".
func (a *agent) states() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	var out []string
	for _, c := range a.copies {
		out = append(out, copyName(c.Ctid, c.Epoch)+" "+c.State)
	}
	slices.Sort(out)
	return out
}

// PutTemplate implements the Node service.
func (a *agent) PutTemplate(stream grpc.ClientStreamingServer[vzpb.ImportTemplateRequest, vzpb.PutTemplateResponse]) error {
	sum, size := blake3.New(), uint64(0)
	for {
		p, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		_, _ = sum.Write(p.GetData())
		size += uint64(len(p.GetData()))
	}
	digest := hex.EncodeToString(sum.Sum(nil))
	if a.putTemplate != nil {
		out, err := a.putTemplate(size, digest)
		if err != nil {
			return err
		}
		return stream.SendAndClose(out)
	}
	a.do(func() { a.templates = append(a.templates, digest) })
	return stream.SendAndClose(&vzpb.PutTemplateResponse{Digest: digest, Size: size})
}

// Exec implements the Node service: a program that copies its input and exits with 7.
func (a *agent) Exec(stream grpc.BidiStreamingServer[vzpb.ExecRequest, vzpb.ExecResponse]) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	send := func(out string) error {
		return stream.Send(&vzpb.ExecResponse{Part: &vzpb.ExecResponse_Stdout{Stdout: []byte(out)}})
	}
	if err := send(a.name + " " + first.GetStart().Name + ":"); err != nil {
		return err
	}
	for {
		p, err := stream.Recv()
		if errors.Is(err, io.EOF) || p.GetStdinEof() {
			return stream.Send(&vzpb.ExecResponse{Part: &vzpb.ExecResponse_ExitCode{ExitCode: 7}})
		}
		if err != nil {
			return err
		}
		if err := send(string(p.GetStdin())); err != nil {
			return err
		}
	}
}

// ConsoleLog implements the Node service.
func (a *agent) ConsoleLog(_ context.Context, r *vzpb.ConsoleLogRequest) (*vzpb.ConsoleLogResponse, error) {
	return &vzpb.ConsoleLogResponse{Data: []byte(a.name + " " + r.Name)}, nil
}
