//go:build failpoints

package main

import (
	"testing"
	"time"
)

func TestWorldRebalancingHasItsOwnDowntime(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		w.create("a --on n1", "b --on n1")
		w.want(2, "rebalance set downtime=-1s", "out of range")
		w.want(0, "rebalance set mode=auto downtime=2s", "2s")
		w.want(0, "set a --anti-affinity db")
		w.want(0, "set b --anti-affinity db")
		w.do("wait 6m")
		w.want(0, "rebalance status", "1 used")
		if m, _ := w.Records().Migrations().Get("1"); !m.KeepGoal || m.Downtime != 2*time.Second {
			t.Errorf("%+v", m)
		}
	})
}
