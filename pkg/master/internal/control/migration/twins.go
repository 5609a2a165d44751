package migration

import (
	"cmp"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/balance"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/census"
	"github.com/vzcluster/vzcluster/pkg/internal/twinning"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// A container is taken for one whose twins do not fit after so many moves in a row, of which none is older than misfitsLast.
const (
	misfitMoves = 2
	misfitsLast = 7 * 24 * time.Hour
)

// twinsHistory is what past stand-by restores say about the next ones.
type twinsHistory struct {
	balance.History                // of the moves that had twins, as if there were no others
	misfits         map[string]int // by CTID
}

func rememberTwins(all []cluster.Migration, now time.Time) twinsHistory {
	tried := slices.DeleteFunc(slices.Clone(all), func(m cluster.Migration) bool { return m.Stats.EarlyPause == 0 })
	slices.SortFunc(tried, func(a, b cluster.Migration) int { return a.Created.Compare(b.Created) })
	var used []cluster.Migration
	misfits := map[string]int{}
	for _, m := range tried {
		switch s := &m.Stats; {
		case s.Twins > 0 && s.Work.Twinned > 0:
			m.Predicted.Factor = cmp.Or(m.Predicted.Twins.Factor, m.Predicted.Factor)
			s.Work.State, s.Frozen, s.Twins, s.EarlyPause = s.Work.Twinned, max(s.Frozen, s.EarlyPause), 0, 0
			used, misfits[m.CTID] = append(used, m), 0
		case s.NoTwins != "" && now.Sub(m.Created) < misfitsLast:
			misfits[m.CTID]++
		}
	}
	return twinsHistory{balance.Remember(used, cluster.DefaultRebalance, now), misfits}
}

// predict is for a pre-copy between nodes that can make twins. If they are likely, it changes h, whose costs of c then count with them.
func (t twinsHistory) predict(h balance.History, c cluster.Container, order *bool, policy cluster.TwinsPolicy) cluster.TwinsPrediction {
	p := cluster.TwinsPrediction{Misfits: t.misfits[c.CTID] >= misfitMoves}
	if margin, guess := t.Margin(c.CTID); !guess {
		p.Factor, p.Margin = t.Factor(c.CTID), margin
	}
	w, counted := h.Work[c.CTID]
	w.State = cmp.Or(w.State, scheduler.DefaultCost.Fixed)
	w.Twinned = cmp.Or(w.Twinned, time.Duration(census.Updating*float64(w.State)))
	move := twinning.Move{Order: order, Policy: policy, Obstacle: twinning.Obstacle(c), Work: w, Factor: h.Factor(c.CTID), Misfits: p.Misfits}
	wanted, _ := move.Wanted()
	if p.Likely = wanted && move.Obstacle == nil && !p.Misfits; !p.Likely {
		return p
	}
	if h.Factors[c.CTID] = cmp.Or(p.Factor, move.Factor); counted {
		w.State = w.Twinned
		h.Work[c.CTID] = w
	} else {
		h.Factors[c.CTID] *= census.Updating
	}
	return p
}

// History is [balance.Remember] for moves that nobody orders. Its costs count with twins where a source would make them, if the target can.
func History(st *store.State, set cluster.Rebalance, now time.Time) balance.History {
	all := slices.Collect(st.Migrations().Values())
	h, policies := balance.Remember(all, set, now), map[string]cluster.TwinsPolicy{}
	for n := range st.Nodes().Where(func(n *cluster.Node) bool { return twinning.Considered(nil, n.Info.Twins) }) {
		policies[n.Name] = n.Info.Twins
	}
	if len(policies) == 0 {
		return h
	}
	twins := rememberTwins(all, now)
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return policies[c.Node] != "" }) {
		twins.predict(h, c, nil, policies[c.Node])
	}
	return h
}
