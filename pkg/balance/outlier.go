package balance

import (
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	// outlierRatio is how many times the known factor an observation must be to need confirmation.
	outlierRatio = 4
	// bulk is how many bytes of memory a move must send to measure the link: a smaller one is mostly fixed cost.
	bulk = 8 << 20
)

// waitedForCommit reports whether the target waited long for the masters, as it does when they have lost their quorum.
func waitedForCommit(m cluster.Migration) bool {
	return slices.ContainsFunc(m.To.Stages, func(s cluster.StageTime) bool { return s.Stage == "commit" && s.Duration > time.Second })
}

// outlier reports whether factor f is to be ignored: it is far above what is known, and neither the cluster's previous move nor the
// container's was like that.
func (h *History) outlier(ctid string, f float64) bool {
	far := len(h.recent[""]) > 0 && f > outlierRatio*h.Factor(ctid)
	confirmed := h.suspect[ctid] || h.suspect[""]
	h.suspect[ctid], h.suspect[""] = far, far
	return far && !confirmed
}
