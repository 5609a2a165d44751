package migration

import (
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestHealthWithoutAResult(t *testing.T) {
	node := func(name string, format int) (n cluster.Node) {
		n.Name, n.State, n.Info.Features.Format = name, cluster.NodeOnline, format
		return n
	}
	for why, tc := range map[string]struct {
		state          cluster.HealthState
		source, target int
		waited         time.Duration
	}{
		"n1 is too old":       {cluster.HealthRequested, cluster.Format5, cluster.Format6, 0},
		"n1 has not reported": {cluster.HealthRequested, cluster.Format6, cluster.Format6, 0},
		"n2 is too old":       {cluster.HealthPending, cluster.Format6, cluster.Format5, 0},
		"n2 has not reported": {cluster.HealthPending, cluster.Format6, cluster.Format6, 2 * time.Minute},
	} {
		m := cluster.Migration{Source: "n1", Target: "n2", Phase: cluster.PhaseDone, Health: cluster.MoveHealth{State: tc.state}}
		p := healthPass{m: &m, c: &cluster.Container{Node: "n2"}, source: node("n1", tc.source), target: node("n2", tc.target), now: time.Now()}
		if ended, _ := p.merge(p.now.Add(-tc.waited)); !ended || m.Health.State != cluster.HealthUnknown || !strings.Contains(m.Health.Detail, why) {
			t.Errorf("%s: %v, %+v", why, ended, m.Health)
		}
	}
}
