package record

import (
	"fmt"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// NoWayBack says why a container that moves in this mode could not return live; empty if it could, or does not move live.
func NoWayBack(st *store.State, mode, from, to string) string {
	if to == "" || !cluster.Live(mode) {
		return ""
	}
	source, _ := st.Nodes().Get(from)
	target, _ := st.Nodes().Get(to)
	return cluster.Incompatible(target, source)
}

// OneWayMoves collects the moves of a plan that have [NoWayBack].
type OneWayMoves struct {
	ctids []string
	why   string // of the first
}

// Mark looks at a move, and returns the value for its field OneWay.
func (w *OneWayMoves) Mark(st *store.State, ctid, mode, from, to string) bool {
	why := NoWayBack(st, mode, from, to)
	if why == "" {
		return false
	}
	if w.ctids = append(w.ctids, ctid); w.why == "" {
		w.why = why
	}
	return st.FormatInForce() >= cluster.Format6
}

// Warnings has one warning of [cluster.CodeOneWay] for all those moves, or none.
func (w *OneWayMoves) Warnings() []string {
	const named = 5
	switch n := len(w.ctids); {
	case n == 0:
		return nil
	case n == 1:
		return []string{fmt.Sprintf("container %s has no live way back: %s", w.ctids[0], w.why)}
	case n > named:
		return []string{fmt.Sprintf("containers %s and %d more have no live way back; for the first, %s", strings.Join(w.ctids[:named], ", "), n-named, w.why)}
	}
	return []string{fmt.Sprintf("containers %s have no live way back; for the first, %s", strings.Join(w.ctids, ", "), w.why)}
}
