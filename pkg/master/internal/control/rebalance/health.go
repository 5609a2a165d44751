package rebalance

import (
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// awaitsHealth reports whether a guest that the plan has moved is being checked. No move begins meanwhile.
func awaitsHealth(st *store.State, p cluster.Plan) bool {
	return slices.ContainsFunc(p.Steps, func(s cluster.PlanStep) bool {
		m, _ := st.Migrations().Get(s.Migration)
		return s.State == cluster.StepMoving && m.Checking()
	})
}

// stopForHealth stops a plan of which a step has, since it was so, left its guest unhealthy. The mode auto becomes advise: the next plan
// would go on where this one has stopped.
func stopForHealth(tx *store.Tx, was cluster.Plan, p *cluster.Plan, now time.Time) {
	for i, s := range p.Steps {
		if s.Diagnostic.Code != cluster.CodeUnhealthyAfterMove || was.Steps[i].State == s.State {
			continue
		}
		why := fmt.Sprintf("container %s: %s", s.CTID, s.Error)
		advice := "; 'rebalance' plans the remaining moves again"
		if set, _ := tx.Settings().Get(cluster.SettingRebalance); set.Rebalance.Mode == cluster.RebalanceAuto {
			advice = "; automatic rebalancing is paused until 'rebalance set mode=auto'"
			set.Rebalance.Mode, set.Paused, set.Changed = cluster.RebalanceAdvise, why+advice, now
			tx.Settings().Put(set)
		}
		if p.State == cluster.PlanRunning {
			Finish(p, cluster.PlanStopped, diag.Message{Text: why + advice, Diagnostic: s.Diagnostic}, now)
		}
	}
}
