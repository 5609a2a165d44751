package ganeti

import (
	"math"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

const twoGroups = `east|u1|preferred||
west|u2|preferred||

e1|4096|0|1024|9000|9000|4|N|u1|1
e2|4096|0|4096|9000|9000|4|N|u1|1
e3|?|?|?|?|?|?|Y|u1|1
w1|4096|0|4096|9000|9000|4|N|u2|1

shared1|1024|0|1|running|Y|e1||rbd||1
shared2|1024|0|1|running|Y|e1||rbd||1
mirror|1024|0|1|running|Y|e1|e2|drbd||1
stranded|1024|0|1|ERROR_nodeoffline|Y|e3||rbd||1
down|1024|0|1|ADMIN_down|Y|e1||plain||1
planned|1024|0|1|running|Y|e1||plain||1|-|Y


|std|minmax|rbd|4.0|32.0
west|std|minmax|rbd|2.0|32.0
`

func TestGroupsOfflineNodesAndDRBD(t *testing.T) {
	for name, want := range map[string]struct {
		nodes, warnings int
		ratio           float64
	}{"": {4, 2, 2}, "east": {3, 1, 4}, "u2": {1, 0, 2}} {
		s, warnings, err := ReadGroup(strings.NewReader("\ufeff"+strings.ReplaceAll(twoGroups, "\n", "\r\n")), nil, name)
		if err != nil || len(s.Nodes) != want.nodes || len(warnings) != want.warnings || s.CPUOvercommit != want.ratio {
			t.Fatalf("group %q: %d nodes, ratio %v, %q, %v", name, len(s.Nodes), s.CPUOvercommit, warnings, err)
		}
		for _, c := range s.Containers {
			if counted := c.Need.MemoryBytes > 0; counted == (c.ID == "down" || c.ID == "planned") {
				t.Errorf("%s needs %+v", c.ID, c.Need)
			}
		}
		plan := scheduler.Balance(scheduler.NewModelFor(s, scheduler.HbalProfile), scheduler.Options{})
		rescued := len(s.Containers) == 0
		for _, m := range plan.Moves {
			if m.Container == "mirror" || m.To == "w1" || m.To == "e3" {
				t.Errorf("group %q: %s moves to %s", name, m.Container, m.To)
			}
			rescued = rescued || m.Container == "stranded"
		}
		if score := plan.After.Score(); !rescued || math.IsNaN(score) || math.IsInf(score, 0) {
			t.Errorf("group %q: score %v, moves %+v", name, score, plan.Moves)
		}
	}
	if _, _, err := ReadGroup(strings.NewReader(twoGroups), nil, "north"); err == nil || !strings.Contains(err.Error(), "east, west") {
		t.Errorf("an unknown group: %v", err)
	}
}
