package lifecycle

import (
	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
)

// observeMissing keeps [cluster.Container.Missing] true, and tells whether there is nothing else to observe.
func observeMissing(c *cluster.Container, r *session.Report) bool {
	if c.State != cluster.ContainerRunning && c.State != cluster.ContainerStopped {
		return false
	}
	lacks, runs := r.Lacks(*c)
	switch cp, there := r.Find(c.CTID); {
	case c.Missing && there && takeover.Whole(cp.CopyInfo) && !c.Keeps(c.Node, cp.Epoch):
		c.Missing, c.Untraced, c.Reason, c.Diagnostic, c.Failed = false, false, "", cluster.Diagnostic{}, 0
		c.RunGen = max(c.RunGen, cp.RunGen) + 1 // restored records may be behind the copy
		return true
	case !lacks:
		return c.Missing
	case !c.Missing:
		c.Missing = true
		record.Explain(c, cluster.CodeCopyMissing, record.MissingFiles(*c))
		c.Epoch++ // by which the node confirms that it knows
	}
	if !runs && c.State == cluster.ContainerRunning {
		move(c, cluster.ContainerStopped, cluster.CodeCopyMissing, record.MissingFiles(*c))
	}
	if !runs && c.Want == cluster.WantRunning && c.Failed != c.RunGen {
		c.Failed = c.RunGen
		record.Explain(c, cluster.CodeCopyMissing, record.MissingFiles(*c))
	}
	return true
}
