package rebalance

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/balance"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
)

const (
	screenRounds = 4
	screenTime   = 12 * time.Second // for all questions; with planTime, less than a client waits for an answer
	checksAtOnce = 16
	recheckAfter = 2 * time.Minute
)

// Screening is what the nodes have said about the containers that plans would move. The zero value knows nothing.
type Screening struct {
	mu      sync.Mutex
	answers map[string]answer // by CTID
}

type answer struct {
	blockers string    // empty: none
	failure  string    // why they are not known
	warning  string    // see [cluster.CodeIdentityChanges]
	at       time.Time // zero: it holds for one plan only
}

// Warn names in out the containers that were left out of p, and those in it that could not be checked or have a warning.
func (s *Screening) Warn(out *cluster.Plan, p *scheduler.Plan) {
	var blocked, unchecked, warned []diag.Message
	for _, ctid := range slices.Sorted(maps.Keys(s.answers)) {
		a, c := s.answers[ctid], cluster.ContainerRef(ctid)
		moves := slices.ContainsFunc(p.Moves, func(m scheduler.Move) bool { return m.Container == ctid })
		if a.blockers != "" {
			blocked = append(blocked, diag.Say(cluster.CodeBlocked, "container %s cannot be moved live: %s", c, a.blockers))
		} else if a.failure != "" && moves {
			unchecked = append(unchecked, diag.Say(cluster.CodeUnchecked, "container %s was not checked for blockers (%s), so its migration may be refused", c, a.failure))
		} else if a.warning != "" && moves {
			warned = append(warned, diag.Say(cluster.CodeIdentityChanges, "container %s: %s", c, a.warning))
		}
	}
	for _, w := range slices.Concat(diag.Abridge(blocked, "cannot be moved live"), diag.Abridge(unchecked, "were not checked for blockers"),
		diag.Abridge(warned, "have files open for writing whose numbers change")) {
		out.Warn(w.Diagnostic.Code, w.Diagnostic.Object, w.Text)
	}
}

// Screened calls plan until it moves no container that has blockers. plan may return nil.
func (ctl *Controller) Screened(ctx context.Context, st *store.State, s *Screening, v balance.View, plan func(balance.View) *scheduler.Plan) *scheduler.Plan {
	ctx, cancel := context.WithTimeout(ctx, planTime+screenTime)
	defer cancel()
	if s.answers == nil {
		s.answers = map[string]answer{}
	}
	maps.DeleteFunc(s.answers, func(_ string, a answer) bool { return time.Since(a.at) > recheckAfter })
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return len(c.Remembered()) > 0 }) {
		s.answers[c.CTID] = answer{blockers: c.Remembered().Error()} // the record is read again next time
	}
	var troubled []string // nodes from which the last plan moved a container with blockers
	for round := 1; ; round++ {
		for i, c := range v.Snapshot.Containers {
			if c.Fixed == "" && s.answers[c.ID].blockers != "" {
				v.Snapshot.Containers[i].Fixed = "cannot be moved live"
			}
		}
		p := plan(v)
		if p == nil {
			return nil
		}
		ctl.ask(ctx, st, s, s.questions(p, v.Snapshot, troubled))
		isBlocked := func(m scheduler.Move) bool { return s.answers[m.Container].blockers != "" }
		first := slices.IndexFunc(p.Moves, isBlocked)
		if first < 0 {
			return p
		}
		if round == screenRounds {
			return balance.Cut(p, first)
		}
		troubled = nil
		for _, m := range p.Moves {
			if isBlocked(m) {
				troubled = append(troubled, m.From)
			}
		}
		end := time.Now().Add(planTime / 2)
		v.Stop = func() bool { return time.Now().After(end) }
	}
}

// question is a container to ask its node about.
type question struct{ ctid, node string }

// questions lists the unasked containers that p moves. A check that finds a blocker takes a second or more, so free places among the
// concurrent checks go to other containers of the troubled nodes: they are the next plan's choice.
func (s *Screening) questions(p *scheduler.Plan, snapshot scheduler.Snapshot, troubled []string) (out []question) {
	add := func(q question) {
		if _, asked := s.answers[q.ctid]; !asked && !slices.Contains(out, q) {
			out = append(out, q)
		}
	}
	for _, m := range p.Moves {
		add(question{m.Container, m.From})
	}
	for _, c := range snapshot.Containers {
		if len(out) > 0 && len(out) < checksAtOnce && c.Fixed == "" && slices.Contains(troubled, c.Node) {
			add(question{c.ID, c.Node})
		}
	}
	return out
}

func (ctl *Controller) ask(ctx context.Context, st *store.State, s *Screening, questions []question) {
	var g errgroup.Group
	g.SetLimit(checksAtOnce)
	for _, q := range questions {
		g.Go(func() error {
			n, _ := st.Nodes().Get(q.node)
			c, _ := st.Containers().Get(q.ctid)
			c.CTID = q.ctid // the plan may be older than st
			var a answer
			switch found, warning, err := ctl.Blockers(ctx, n, c); {
			case err == nil:
				a = answer{blockers: found.Error(), warning: warning, at: time.Now()}
			case ctx.Err() != nil:
				a.failure = "node " + q.node + " did not answer in time"
			case status.Code(err) == codes.Unimplemented:
				a.failure = "the agent of " + q.node + " is too old"
			default:
				a.failure = rpcerr.Message(err)
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			s.answers[q.ctid] = a
			return nil
		})
	}
	_ = g.Wait()
}
