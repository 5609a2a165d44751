//go:build failpoints

package main

import (
	"testing"

	"github.com/vzcluster/vzcluster/e2e/sim"
)

func TestRestoredMastersRepeatNoNetworkID(t *testing.T) {
	inWorld(t, sim.Topology{Masters: 1, Nodes: 2, Tasks: true}, func(w *world) {
		ids, vnis := map[uint64]bool{}, map[int]bool{}
		w.do("save-masters")
		for range 3 {
			w.want(0, "network create app --driver vxlan --subnet 10.60.0.0/24 --mtu 1400")
			def, _ := w.Records().Networks().Get("app")
			if ids[def.ID] || vnis[def.VNI] {
				w.t.Fatalf("a second network has the ID %d or the VNI %d", def.ID, def.VNI)
			}
			ids[def.ID], vnis[def.VNI] = true, true
			w.do("restore-masters; wait 30s")
		}
	})
}
