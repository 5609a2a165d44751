//go:build failpoints

package main

import (
	"testing"

	"github.com/vzcluster/vzcluster/e2e/sim"
)

func TestBackupByHandKeepsWhatTheScheduleKeeps(t *testing.T) {
	inWorld(t, sim.Topology{Masters: 1, Nodes: 2, Tasks: true}, func(w *world) {
		w.create("db --ram 64M")
		w.want(0, "backup-schedule set db --repository vault --keep-last 3 --schedule @yearly")
		w.backUp(3, "db")
		w.want(0, "backup db --repository vault --keep-last 1", "--keep-last=3")
		w.do("wait 5s")
		w.wantBackups("db", 3)
		w.want(0, "backup-schedule set db --repository other --keep-last 3 --schedule @yearly")
		w.backUp(1, "db --keep-last 1")
		w.wantBackups("db", 1)
	})
}
