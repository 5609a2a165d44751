package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/internal/hidden"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// runner is a side of a migration: migrate.Source or migrate.Target.
type runner interface {
	Run(ctx context.Context) error
	Assign(migrate.Assignment)
	Status() migrate.Status
	Phase() cluster.Phase
	Closed() bool
	Forget() error
}

// desiredMigration is the leader's word on one attempt.
type desiredMigration struct {
	role string
	migrate.Assignment
}

// migration is one attempt that this node takes part in. Guarded by the agent's mu.
type migration struct {
	begin  migrate.Begin
	runner runner          // nil until its journal is open
	source *migrate.Source // the runner, if it is one
	target *migrate.Target // likewise
	latest *desiredMigration
	failed string // it can't even begin

	health   *cluster.MoveHealth // what this side's check has found
	endCheck context.CancelFunc  // of the target's; nil: it has not begun

	settled  bool // the side's last action is done: the container is again what it looks like
	over     bool // Run has returned
	leaving  bool // its journal is being removed
	starting bool // the target may be starting the container from its disk
	quiesced bool // nobody may enter any more
}

func (m *migration) ctid() string { return m.begin.Attempt.Container.CTID }

// active tells whether the migration has the container in its hands.
func (m *migration) active() bool { return !m.settled && !m.over }

// closedDoor tells whether exec is refused.
func (m *migration) closedDoor() bool {
	if !m.active() {
		return false
	}
	if m.quiesced || m.begin.Role == migrate.RoleTarget || m.runner == nil {
		return true
	}
	switch m.runner.Phase() {
	case "", cluster.PhaseSwitch, cluster.PhaseCommitted, cluster.PhaseDone, cluster.PhaseAborting, cluster.PhaseFailed:
		return true
	}
	return false
}

func (m *migration) assign(d desiredMigration) {
	m.latest = &d
	if m.runner != nil && d.role == m.begin.Role {
		m.runner.Assign(d.Assignment)
	}
}

func (m *migration) report() (*vzpb.MigrationReport, error) {
	out := &vzpb.MigrationReport{Id: m.begin.Attempt.ID, Role: m.begin.Role, Error: m.failed, Ctid: m.ctid(), Epoch: uint64(m.begin.Attempt.Epoch)}
	if m.health != nil {
		out.HealthJson, _ = json.Marshal(m.health) // it has only strings and flags
	}
	if m.runner == nil || m.failed != "" {
		return out, nil
	}
	s := m.runner.Status()
	out.Step, out.Digest, out.Error, out.Progress, out.Advancing = s.Step, s.Digest, s.Error, s.Progress, s.Advancing
	phase := m.runner.Phase()
	out.Uncarried, out.ErrorCode = s.Uncarried, hidden.CodeOf(s)
	out.Committed = (m.target == nil || s.Digest != "") && (phase == cluster.PhaseCommitted || phase == cluster.PhaseDone) // R18
	for _, st := range s.Stages {
		out.Stages = append(out.Stages, &vzpb.StageTime{Stage: st.Stage, StartUnixNs: st.Start.UnixNano(), DurationNs: int64(st.Duration)})
	}
	if s.Stats != nil {
		var err error
		if out.StatsJson, err = json.Marshal(s.Stats); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func decodeMigration(p *vzpb.MigrationAssignment) (d desiredMigration, err error) {
	d.role, d.Peer = p.Role, p.PeerAddr
	if d.role != migrate.RoleSource && d.role != migrate.RoleTarget {
		return d, fmt.Errorf("role %q", d.role)
	}
	if err := json.Unmarshal(p.Json, &d.Migration); err != nil {
		return d, err
	}
	if len(p.ContainerJson) > 0 {
		if err := json.Unmarshal(p.ContainerJson, &d.Container); err != nil {
			return d, err
		}
	}
	if d.Migration.ID != p.Id {
		return d, errors.New("the record is of another")
	}
	return d, nil
}

// startMigrations begins every open attempt that this node has a part in and does not know yet. An attempt that is decided already has
// nothing to begin. Called with mu held.
func (a *Agent) startMigrations() {
	for id, d := range a.desired {
		m, c := d.Migration, d.Container
		if m.Closed || m.Phase.Decided() || a.workers.of(m.CTID).inHands() || a.workers.migration(id) != nil {
			continue
		}
		if c.CTID != m.CTID || c.Epoch != m.Epoch || c.Node != m.Source {
			continue // not what was planned: the leader sorts it out (R5)
		}
		node := m.Source
		if d.role == migrate.RoleTarget {
			node = m.Target
		}
		if node != a.cfg.Name {
			continue
		}
		if w, ok := a.wanted[m.CTID]; ok && d.role == migrate.RoleSource && a.specPending(m.CTID, w.c.SpecGen) {
			continue // the target restores with those parameters, so they have to be in force here
		}
		begin := migrate.Begin{Role: d.role, Attempt: migrate.Attempt{ID: id, Epoch: m.Epoch, Container: c, Storage: m.Storage, Audit: m.Audit, Standby: m.Standby}}
		mg := &migration{begin: begin, latest: &d}
		a.workers.add(mg)
		a.tasks.Go(func() error {
			a.pauseSender(m.CTID)
			var check sync.WaitGroup
			if m.Health.State == cluster.HealthRequested && d.role == migrate.RoleSource {
				check.Go(func() { a.checkBefore(mg) })
			}
			if m.CloseSessions && d.role == migrate.RoleSource {
				a.closeSessions(mg)
			}
			check.Wait()
			if err := a.open(mg); err != nil {
				a.log.Error("migration can't begin", "migration", id, "err", err)
				a.mu.Lock()
				mg.failed, mg.over = err.Error(), true
				a.mu.Unlock()
				a.wake()
				return nil
			}
			return a.drive(mg)
		})
	}
}

// resume goes on with an attempt that has a journal.
func (a *Agent) resume(b migrate.Begin) error {
	m := &migration{begin: b}
	if err := a.open(m); err != nil {
		return err
	}
	a.mu.Lock()
	a.workers.add(m)
	a.mu.Unlock()
	a.tasks.Go(func() error { return a.drive(m) })
	return nil
}

// open makes the runner, with its journal.
func (a *Agent) open(m *migration) error {
	ctx := failpoint.About(a.ctx, m.ctid())
	return failpoint.Do(ctx, failpoint.Journal(m.begin.Role, "begin"), func() error { return a.makeRunner(m) })
}

func (a *Agent) makeRunner(m *migration) error {
	settled := func(ctx context.Context) {
		a.mu.Lock()
		m.settled = true
		a.mu.Unlock()
		a.refresh(ctx)
	}
	dial := func(addr, node string, opts ...grpc.DialOption) (*grpc.ClientConn, error) {
		return a.cfg.Dial(addr, a.cfg.Identity.Client(identity.ServerName(identity.Node, node)), opts...)
	}
	var r runner
	var source *migrate.Source
	var target *migrate.Target
	var err error
	if m.begin.Role == migrate.RoleSource {
		source, err = migrate.NewSource(migrate.SourceConfig{
			Engine: a.cfg.Runtime, JournalDir: a.journalDir(), ImagesDir: a.imagesDir(), Notify: a.wake, Settled: settled,
			Dial: dial, Quiesce: func() error {
				defer a.recount(m.ctid())
				return a.quiesce(m.ctid(), &m.quiesced, ", or use --close-sessions")
			},
			WaitLease: a.lease.wait, Streams: a.cfg.Streams, SendSnapshots: a.sendSnapshots, Log: a.log,
		}, m.begin.Attempt)
		r = source
	} else {
		target, err = migrate.NewTarget(migrate.TargetConfig{
			Engine: a.cfg.Runtime, Dial: dial, Node: a.cfg.Name, JournalDir: a.journalDir(), ImagesDir: a.imagesDir(), Notify: a.wake, Settled: settled,
			WaitLease: a.lease.wait, ColdStart: a.coldStart, AddTemplate: a.addTemplate, Log: a.log,
		}, m.begin.Attempt)
		r = target
	}
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	m.runner, m.source, m.target = r, source, target
	if m.latest != nil {
		r.Assign(m.latest.Assignment)
	}
	return nil
}

// drive runs a side until it is over.
func (a *Agent) drive(m *migration) error {
	err := m.runner.Run(failpoint.About(a.ctx, m.ctid()))
	if a.ctx.Err() != nil {
		return nil // what is left to do is in the journal
	}
	if err != nil {
		// Its journal can't be written. Going on without would be guessing after the next crash.
		return &fatalError{fmt.Errorf("migration %s: %w", m.begin.Attempt.ID, err)}
	}
	a.mu.Lock()
	m.over = true
	a.mu.Unlock()
	a.refresh(a.ctx)
	a.wake()
	a.forgetClosed()
	a.reconcile()
	return nil
}

// forgetClosed drops attempts that are over here and closed at the masters. Removing a journal may take as long as the disk likes: nobody waits for
// that.
func (a *Agent) forgetClosed() {
	closed := map[string]*migration{}
	a.mu.Lock()
	for m := range a.workers.migrations {
		if m.over && !m.leaving && m.latest != nil && m.latest.Migration.Closed {
			closed[m.begin.Attempt.ID], m.leaving = m, true
		}
	}
	a.mu.Unlock()
	for id, m := range closed {
		var err error
		if m.runner != nil {
			err = failpoint.Do(failpoint.About(a.ctx, m.ctid()), failpoint.AgentForget, m.runner.Forget)
		}
		a.mu.Lock()
		if err == nil {
			w := a.workers.edit(m.ctid())
			w.moves = without(w.moves, m)
		}
		m.leaving = false
		a.mu.Unlock()
		if err != nil {
			a.log.Error("journal was not removed", "migration", id, "err", err)
		}
	}
}

// coldStart starts a container from its disk whose tasks were lost after the commit.
func (a *Agent) coldStart(ctx context.Context, at migrate.Attempt, epoch cluster.Epoch) error {
	c := at.Arrived()
	a.mu.Lock()
	if m := a.workers.migration(at.ID); m != nil && m.latest != nil && m.latest.Container.CTID == c.CTID {
		c = m.latest.Container // as of the commit, or later
		if m.starting = !c.Missing && c.Node == a.cfg.Name; !m.starting {
			c.Want = cluster.WantStopped // the masters may be giving it to another node
		}
	}
	a.mu.Unlock()
	c.Node, c.Epoch = a.cfg.Name, epoch
	if c.Want != cluster.WantRunning {
		return nil
	}
	return a.cfg.Runtime.Start(ctx, c)
}
