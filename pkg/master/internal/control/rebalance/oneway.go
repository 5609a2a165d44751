package rebalance

import (
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// markOneWay marks the steps that have no live way back, and warns of them.
func markOneWay(st *store.State, p *cluster.Plan) {
	var oneWay record.OneWayMoves
	for i := range p.Steps {
		s := &p.Steps[i]
		s.OneWay = oneWay.Mark(st, s.CTID, cluster.ModeAuto, s.From, s.To)
	}
	p.Warn(cluster.CodeOneWay, cluster.Ref{}, oneWay.Warnings()...)
}
