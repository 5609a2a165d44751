//go:build failpoints

package main

import (
	"fmt"
	"strings"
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
		_, answer := w.rest("POST /v1/containers/db/backup", "by-hand", map[string]any{"repository": "vault", "keep": map[string]int{"last": 1}})
		if text := fmt.Sprint(answer); !strings.Contains(text, "code:backup-spared") {
			w.t.Error(text)
		}
		w.do("wait 10s")
		w.wantBackups("db", 3)
		w.want(0, "backup-schedule set db --repository other --keep-last 3 --schedule @yearly")
		w.backUp(1, "db --keep-last 1")
		w.wantBackups("db", 1)
	})
}

func TestBackupByHandKeepsWhatAForgottenScheduleKeeps(t *testing.T) {
	inWorld(t, sim.Topology{Masters: 1, Nodes: 2, Tasks: true}, func(w *world) {
		w.create("db --ram 64M")
		w.do("save-masters")
		w.want(0, "backup-schedule set db --repository vault --keep-last 10 --schedule @yearly")
		w.backUp(3, "db")
		w.do("restore-masters; wait 30s")
		w.backUp(1, "db --keep-last 1")
		w.wantBackups("db", 4)
	})
}

func TestDeletedPolicyKeepsNoBackups(t *testing.T) {
	inWorld(t, sim.Topology{Masters: 1, Nodes: 2, Tasks: true}, func(w *world) {
		w.create("db --ram 64M")
		w.want(0, "backup-schedule set --all --repository vault --keep-last 10 --schedule @yearly")
		w.do("wait 5s")
		w.backUp(3, "db")
		w.want(0, "backup-schedule delete --all")
		w.do("wait 5s")
		w.backUp(1, "db --keep-last 1")
		w.wantBackups("db", 1)
	})
}

func TestForgottenScheduleWithTheFlagsOfAnotherRepository(t *testing.T) {
	inWorld(t, sim.Topology{Masters: 1, Nodes: 2, Tasks: true}, func(w *world) {
		w.create("db --ram 64M")
		w.want(0, "backup-schedule set db --repository other --keep-last 5 --schedule @yearly")
		w.do("save-masters; wait 5s")
		w.want(0, "backup-schedule set db --repository vault --keep-last 5 --schedule @yearly")
		w.backUp(3, "db")
		w.do("restore-masters; wait 30s")
		w.backUp(1, "db --keep-last 1")
		w.wantBackups("db", 4)
	})
}
