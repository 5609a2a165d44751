package migration

import (
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
)

// ages says when this leader has first seen each open migration as it is. The moments in a record are by the wall clock of whoever led then: it may
// have been wrong, and ours may be set at any time. Nothing that stands frozen may wait for that, so a leader counts by itself, and begins anew
// with what it takes over.
type ages map[string]age

type age struct {
	phase    cluster.Phase
	changed  time.Time // when the phase was first seen
	stamp    time.Time // the deadline in the record; a new one is an alarm that was raised
	deadline time.Time // ours
	news     time.Time // when something was first seen that is not stored yet; zero: there is nothing
}

// own is m's age. m is as it is stored.
func (a ages) own(m cluster.Migration, now time.Time, t migrate.Timeouts) age {
	is, known := a[m.ID]
	anew := !known || is.phase != m.Phase
	if anew {
		is.phase, is.changed = m.Phase, now
	}
	if anew || !is.stamp.Equal(m.Deadline) {
		is.stamp, is.deadline = m.Deadline, now.Add(t.Of(m))
	}
	a[m.ID] = is
	return is
}

// NewsRest is how long the leader waits until it stores what a side has reported though nothing follows from it yet, such as one vote without the other. If
// something does by then, both are stored at once. That spares the masters an agreement while a container stands still, and hosts may share processors with them.
const NewsRest = 100 * time.Millisecond

// SwitchRest takes its place during a switchover, most of which then store nothing before their commit.
const SwitchRest = time.Second

// storeNews says when what the sides have reported of a migration is to be stored though nothing follows from it.
func (a ages) storeNews(id string, now time.Time) time.Time {
	is := a[id]
	if is.news.IsZero() {
		is.news = now
		a[id] = is
	}
	if is.phase == cluster.PhaseSwitch {
		return is.news.Add(SwitchRest)
	}
	return is.news.Add(NewsRest)
}

// noNews says that everything is stored.
func (a ages) noNews(id string) {
	is := a[id]
	is.news = time.Time{}
	a[id] = is
}
