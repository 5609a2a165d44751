package migration

import (
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/migrate"
)

// maxRemembered bounds the reason in a container's record, in bytes. The migration's record has all of it.
const maxRemembered = 300

// remember updates [cluster.Container.Uncarried] for a step that m has just taken.
func remember(c *cluster.Container, m cluster.Migration, ch migrate.Change, seen session.Snapshot) {
	switch {
	case ch.To == cluster.PhaseCommitted, ch.WouldCommit && (m.Audit || !c.Uncarried.Audit):
		c.Uncarried = cluster.Uncarried{}
	case ch.To == cluster.PhaseAborting:
		why := uncarried(m, seen)
		if why == "" {
			return
		}
		if len(why) > maxRemembered {
			why = strings.ToValidUTF8(why[:maxRemembered], "") + "..."
		}
		c.Uncarried = cluster.Uncarried{Migration: m.ID, Reason: why, Audit: m.Audit, RunGen: c.RunGen}
		for _, cp := range seen.Nodes[m.Source].CopiesOf(m.CTID) {
			if cp.State == cluster.CopyRunning || cp.State == cluster.CopyFrozen {
				c.Uncarried.Pid = cp.Pid
			}
		}
	}
}

// uncarried returns the error of a side that blames the container's state, or "".
func uncarried(m cluster.Migration, seen session.Snapshot) string {
	source, _ := session.SideOf(seen.Nodes[m.Source], m.ID, session.RoleSource)
	target, _ := session.SideOf(seen.Nodes[m.Target], m.ID, session.RoleTarget)
	for _, side := range []session.SideReport{source, target} {
		if side.Uncarried {
			return strings.TrimPrefix(side.Error, string(cluster.PhaseSwitch)+": ")
		}
	}
	return ""
}
