package lifecycle

import (
	"cmp"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// observeDisk ends a change of the disk parameters. If the node could not make it, the record gets the old ones back.
func observeDisk(c *cluster.Container, cp session.CopyReport) {
	if c.DiskBefore == nil {
		return
	}
	if cp.ChangeFailed() && cp.ErrorGen == c.SpecGen {
		c.Spec, c.DiskBefore = c.Spec.WithDisk(*c.DiskBefore), nil
		record.Explain(c, cluster.CodeChangeFailed, strings.TrimPrefix(cp.Error, "apply: "))
		c.SpecGen++
	} else if cp.SpecGen >= c.SpecGen {
		if c.DiskBefore = nil; !c.StartFailed() {
			record.Explain(c, "", "")
		}
	}
}

// observeAttachments is observeDisk for volumes, bind mounts and devices. gen is the spec's generation before either has changed it.
func observeAttachments(c *cluster.Container, cp session.CopyReport, gen uint64) {
	if c.AttachmentsBefore == nil {
		return
	}
	if cp.ChangeFailed() && cp.ErrorGen == gen {
		c.RevertAttachments()
		record.Explain(c, cluster.CodeChangeFailed, strings.TrimPrefix(cp.Error, "apply: "))
	} else if cp.SpecGen >= gen {
		if c.AttachmentsBefore = nil; !c.StartFailed() {
			record.Explain(c, "", "")
		}
	}
}

// observeRemarks keeps what the node that has made a container says of attributes that were left out, and its warning about the last order.
func observeRemarks(c *cluster.Container, st *store.State, r *session.Report) {
	if r == nil || st.FormatInForce() < cluster.Format5 {
		return
	}
	cp, there := r.Find(c.CTID)
	if !there {
		return
	}
	c.Omitted = cmp.Or(c.Omitted, cp.Omitted)
	if cp.Warning.RunGen == c.RunGen && !tellsExit(cp.Warning) {
		c.Warning = cp.Warning
	}
	if c.CurrentWarning() == "" {
		c.Warning = cluster.Warning{}
	}
}

// observeOOM records the number of OOM kills, which makes each increase an event.
func observeOOM(c *cluster.Container, owner cluster.Node, cp session.CopyReport) {
	if cp.Usage.Counters != nil && owner.Info.Features.Format >= cluster.Format4 { // the node's record has it once that format is in force
		c.OOMKills = cp.Usage.Counters.OOMKills
		if c.Counters != nil {
			c.OOMKills += c.Counters.OOMKills
		}
	}
}
