//go:build failpoints

package main

import (
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/sim"
)

func TestWorldLaterBatchWinsWhateverTheClocksSay(t *testing.T) {
	inWorld(t, sim.Topology{Masters: 3, Nodes: 3, Tasks: true}, func(w *world) {
		w.create("a --on n1 --bootorder 9", "b --on n2", "c --on n2")
		w.do("clock leader 30s; pause n1")
		w.want(7, "restart a b c --wait 100ms")
		w.want(0, "master step-down")
		w.want(0, "stop b c")
		w.do("resume n1; wait 30s")
		w.are("a:running@n1 b:stopped@n2 c:stopped@n2")
	})
}

func TestWorldContainersStayWhereTheyAreAlready(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		w.create("a --on n1 --tag leaving", "b --on n2 --tag x", "c --on n2 --tag x")
		w.do("pause n1")
		w.want(7, "migrate a,b,c --to n3 --wait 100ms")
		w.want(0, "migrate --tag x --to n2")
		w.want(4, "migrate --tag leaving --to n1")
		w.do("resume n1; wait 30s")
		w.are("a:running@n3 b:running@n2 c:running@n2")
		w.rest("POST /v1/batches/migrate", "K", map[string]any{"names": []string{"a", "b"}, "selected": true, "migrate": map[string]any{"to": "n3"}})
		w.want(0, "job wait K", "2 of 2 done")
	})
}

func TestWorldStopAwaitsAStartThatIsUnderWay(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		w.want(0, "create a --ostemplate t --on n1")
		w.do("pause n1")
		w.want(0, "start a --detach")
		w.want(7, "stop a --wait 500ms --op-key K")
		w.want(7, "stop a --wait 500ms")
		w.want(7, "create b --ostemplate t --on n1 --start --wait 100ms")
		w.want(0, "stop b --detach --op-key L")
		w.do("resume n1")
		w.want(0, "job wait K")
		w.want(0, "job wait L")
		w.are("a:stopped@n1 b:stopped@n1")
	})
}

// A released command line sends create --start without start.
func TestWorldCreationIsRepeatedWithItsStart(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		w.want(0, "create a --ostemplate t --on n1 --op-key K")
		w.want(0, "create a --ostemplate t --on n1 --op-key K --start")
		for _, start := range []bool{false, true} {
			w.rest("POST /v1/containers", "L", map[string]any{"name": "b", "on": "n1", "start": start, "spec": map[string]any{"template": "t"}})
		}
		w.want(0, "job wait L")
		w.are("a:running@n1 b:running@n1")
		w.want(2, "create c --ostemplate t --start --dry-run --op-key "+strings.Repeat("k", 125))
	})
}
