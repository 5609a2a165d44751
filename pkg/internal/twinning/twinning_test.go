package twinning

import (
	"errors"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestWanted(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		change func(*Move)
		pays   bool
	}{
		"nothing sleeps":              {func(*Move) {}, true},
		"an obstacle":                 {func(m *Move) { m.Obstacle = errors.New("a device") }, false},
		"misfits":                     {func(m *Move) { m.Misfits = true }, false},
		"no census":                   {func(m *Move) { m.Work = cluster.FreezeWork{} }, false},
		"mostly transfer":             {func(m *Move) { m.Work.Transfer = 200 * ms }, false},
		"mostly memory":               {func(m *Move) { m.Work.Memory = 200 * ms }, false},
		"the same, but with sleepers": {func(m *Move) { m.Work.Memory, m.Work.Twinned = 200*ms, 20*ms }, true},
		"a source with 9 % free":      {func(m *Move) { m.Memory, m.Free = 100<<30, 9<<30 }, false},
		"a source with 11 % free":     {func(m *Move) { m.Memory, m.Free = 100<<30, 11<<30 }, true},
		"too slow to make":            {func(m *Move) { m.Work.State, m.Factor = 8*time.Second, 7 }, false},
	} {
		for policy, want := range map[cluster.TwinsPolicy]bool{"": false, cluster.TwinsNever: false, cluster.TwinsAuto: c.pays, cluster.TwinsAlways: true} {
			m := Move{Policy: policy, Work: cluster.FreezeWork{State: 100 * ms, Twinned: 75 * ms}, Factor: 1}
			c.change(&m)
			if got, unpaid := m.Wanted(); got != want || (unpaid != nil) != (policy == cluster.TwinsAuto && !want) {
				t.Errorf("%s, policy %q: %t, %v", name, policy, got, unpaid)
			}
			for _, order := range []bool{false, true} {
				m.Order = &order
				if got, _ := m.Wanted(); got != order {
					t.Errorf("%s, policy %q: the order %t is not obeyed", name, policy, order)
				}
			}
		}
	}
}
