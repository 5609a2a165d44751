package rebalance

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/pkg/balance"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
)

const (
	screenRounds = 4
	screenTime   = 5 * time.Second // for all questions; a container that was not asked about is checked when its migration begins
	recheckAfter = 2 * time.Minute
)

// Screening is what the nodes have said about the containers that plans would move. The zero value knows nothing.
type Screening struct {
	mu      sync.Mutex
	answers map[string]answer // by CTID
}

type answer struct {
	blockers string // empty: none
	at       time.Time
}

// Warnings names the containers that were left out.
func (s *Screening) Warnings() (out []string) {
	const most = 20
	for _, ctid := range slices.Sorted(maps.Keys(s.answers)) {
		if why := s.answers[ctid].blockers; why != "" && len(out) < most {
			out = append(out, "container "+ctid+" cannot be moved live: "+why)
		}
	}
	return out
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
		s.answers[c.CTID] = answer{blockers: c.Remembered().Error()} // without a time: the record is read again next time
	}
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
		ctl.ask(ctx, st, s, p.Moves)
		blocked := slices.IndexFunc(p.Moves, func(m scheduler.Move) bool { return s.answers[m.Container].blockers != "" })
		if blocked < 0 {
			return p
		}
		if round == screenRounds {
			return balance.Cut(p, blocked)
		}
		end := time.Now().Add(planTime / 2)
		v.Stop = func() bool { return time.Now().After(end) }
	}
}

func (ctl *Controller) ask(ctx context.Context, st *store.State, s *Screening, moves []scheduler.Move) {
	var g errgroup.Group
	g.SetLimit(16)
	for _, m := range slices.DeleteFunc(slices.Clone(moves), func(m scheduler.Move) bool { return s.answers[m.Container] != answer{} }) {
		g.Go(func() error {
			n, _ := st.Nodes().Get(m.From)
			found, err := ctl.Blockers(ctx, n, m.Container)
			if err == nil {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.answers[m.Container] = answer{found.Error(), time.Now()}
			}
			return nil
		})
	}
	_ = g.Wait()
}
