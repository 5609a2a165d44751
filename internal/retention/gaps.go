package retention

import "slices"

// Volumes are known by their names. A backup that lacks one is a gap: what has the name afterwards may be another volume.

// lost lists those of b's volumes that a newer backup is known to lack.
func (b *entry) lost(newer *entry) []string {
	return slices.DeleteFunc(slices.Clone(b.Volumes), func(name string) bool {
		holds, known := newer.Holds(name)
		return holds || !known
	})
}

// succeeded tells whether one of the newer backups, the newest first, stays and replaces b before any gap.
func (b *entry) succeeded(newer []*entry) bool {
	for _, n := range slices.Backward(newer) {
		if !n.goes && b.replacedBy(n) {
			return true
		}
		if b.known() && len(b.lost(n)) > 0 {
			break
		}
	}
	return false
}

// keepGaps keeps the backups without which the next expiry would take two volumes for one.
func keepGaps(series []*entry) {
	var older *entry
	for i, b := range slices.Backward(series) {
		if b.goes && older != nil {
			lost := older.lost(b)
			b.goes = len(lost) == 0 || subset(lost, older.lost(lastStaying(series[:i])))
		}
		if !b.goes {
			older = b
		}
	}
}

// lastStaying relies on the latest backup staying.
func lastStaying(series []*entry) *entry {
	i := len(series) - 1
	for series[i].goes {
		i--
	}
	return series[i]
}
