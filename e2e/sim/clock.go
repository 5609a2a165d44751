package sim

import (
	"maps"
	"regexp"
	"time"

	"github.com/vzcluster/vzcluster/pkg/store"
)

// Nobody can change the wall clock of one host in a bubble, where all share the virtual one. But a master's wall clock does harm only by the moments
// that are written into the records, by this master and read by others, or by itself after its clock was set. So these are moved.

// setClock sets a master's wall clock d ahead, or behind.
func (w *World) setClock(host string, d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.clocks[host] = d
}

// moment is how a time.Time is written into a record. The end of a node's certificate is matched with what precedes it, and so stays:
// no master's clock has set it, and the leader would write the node's record again and again.
var moment = regexp.MustCompile(`("authority":"[^"]*","expires":)?"\d{4}-\d\d-\d\dT[0-9:.]+Z"`)

// stamped is t as host's wall clock would have it.
func (w *World) stamped(host string, t store.Txn) store.Txn {
	w.mu.Lock()
	ahead := w.clocks[host]
	w.mu.Unlock()
	if ahead == 0 && w.lineage == nil {
		return t
	}
	t.Put = maps.Clone(t.Put)
	for key, value := range t.Put {
		t.Put[key] = moment.ReplaceAllFunc(value, func(quoted []byte) []byte {
			at, err := time.Parse(`"`+time.RFC3339Nano+`"`, string(quoted))
			if err != nil || at.IsZero() {
				return quoted
			}
			if l := w.lineage; l != nil && l.copied(at, ahead) {
				return quoted
			}
			return at.Add(ahead).AppendFormat(nil, `"`+time.RFC3339Nano+`"`)
		})
	}
	return t
}

// copied tells a moment that was stored before from a new reading of a clock. It must stay, since that of its creation identifies a container.
func (l *lineage) copied(at time.Time, ahead time.Duration) bool {
	l.mu.Lock()
	known := l.marked("moment", at.UnixNano())
	l.mu.Unlock()
	if !known {
		l.mark("moment", at.Add(ahead).UnixNano())
	}
	return known
}
