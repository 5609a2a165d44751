package migration

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func everyNode(string) bool { return true }

func TestAdmit(t *testing.T) {
	for _, tc := range []struct{ name, queue, want string }{
		{"two out", "a>b:pending a>c:pending a>d:pending", "0 1"},
		{"two in", "b>a:copy c>a:pending d>a:pending", "1"},
		{"directions are separate", "a>b:copy a>b:copy b>a:pending", "2"},
		{"evacuation before manual", "a>b:copy a>b:rebalance a>b:pending a>b:evacuate", "3"},
		{"manual before rebalancing", "a>b:copy a>b:rebalance a>b:pending", "2"},
		{"one switchover in either role", "a>b:switch b>c:copied d>a:copied e>f:copied e>g:copied", "3"},
		{"the switchover lasts until the release", "a>b:committed a>c:copied", ""},
		{"a stuck commit blocks nothing", "a>b:stuck a>b:stuck a>c:copied a>c:pending", "2 3"},
		{"a long queue holds one slot elsewhere", "a>b:copy a>b:copy a>c:pending a>c:pending d>c:pending e>c:pending", "4"},
	} {
		var open []*cluster.Migration
		for i, word := range strings.Fields(tc.queue) {
			m := &cluster.Migration{ID: strconv.Itoa(i), Source: word[:1], Target: word[2:3], Phase: cluster.Phase(word[4:])}
			switch m.Phase {
			case "rebalance":
				m.Phase, m.Plan = cluster.PhasePending, "1"
			case "evacuate":
				m.Phase, m.Priority = cluster.PhasePending, cluster.PriorityEvacuation
			case "copied":
				m.Phase, m.From.Step = cluster.PhaseCopy, cluster.SourceCopied
			case "stuck":
				m.Phase, m.Reason = cluster.PhaseCommitted, "the target has not reported"
			}
			open = append(open, m)
		}
		slices.SortFunc(open, queueOrder)
		admitted := admit(open, cluster.DefaultMigrationLimits, everyNode)
		maps.DeleteFunc(admitted, func(_ string, yes bool) bool { return !yes })
		if got := strings.Join(slices.Sorted(maps.Keys(admitted)), " "); got != tc.want {
			t.Errorf("%s: admitted %q, want %q", tc.name, got, tc.want)
		}
	}
}

// The source and the target of a migration become free in turns, and each time a newer one wants the slot.
func TestNoStarvation(t *testing.T) {
	open := []*cluster.Migration{
		{ID: "1", Source: "a", Target: "x", Phase: cluster.PhaseCopy},
		{ID: "2", Source: "y", Target: "b", Phase: cluster.PhaseCopy},
		{ID: "3", Source: "a", Target: "b", Phase: cluster.PhasePending},
	}
	for id := 4; id < 20; id++ {
		i := slices.IndexFunc(open, func(m *cluster.Migration) bool { return m.Phase == cluster.PhaseCopy })
		next := &cluster.Migration{ID: strconv.Itoa(id), Source: open[i].Source, Target: open[i].Target, Phase: cluster.PhasePending}
		open = append(slices.Delete(open, i, i+1), next)
		admitted := admit(open, cluster.MigrationLimits{Inbound: 1, Outbound: 1}, everyNode)
		if admitted["3"] {
			return
		}
		if admitted[next.ID] {
			next.Phase = cluster.PhaseCopy
		}
	}
	t.Error("migration 3 never started")
}
