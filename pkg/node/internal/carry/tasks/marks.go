package tasks

import (
	"strings"

	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// lostMarks are those that CRIU neither sees nor restores.
var lostMarks = []struct {
	kernel.Mark
	code, reason string
}{
	{kernel.LocalDescriptors, "process", "has made segments with modify_ldt"},
	{kernel.ReapedByKernel, "process", "was cloned with CLONE_AUTOREAP"},
	{kernel.ChoosesTimerIDs, "timer", "chooses the IDs of its timers (PR_TIMER_CREATE_RESTORE_IDS)"},
}

func checkMarks(g *carry.Guest, p *carry.Process) (found []cluster.Blocker) {
	for _, m := range lostMarks {
		if g.Tasks().Has(p.PID, m.Mark) {
			found = append(found, p.Blocker(m.code, m.reason, endIt))
		}
	}
	if g.Tasks().Has(p.PID, kernel.HoldsParent) { // the freeze would wait for that
		found = append(found, passing(p.Blocker("process", "keeps its parent waiting (CLONE_VFORK)", endIt)))
	}
	if strings.Trim(strings.TrimPrefix(proc.Field(p.Status, "untag_mask"), "0x"), "f") != "" {
		found = append(found, p.Blocker("process", "uses tagged addresses", endIt))
	}
	return found
}
