//go:build failpoints

package main

import (
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/sim"
)

// backUp makes backups by hand, and waits for what follows them.
func (w *world) backUp(n int, operands string) {
	w.t.Helper()
	for range n {
		w.want(0, "backup --repository vault "+operands)
		w.do("wait 5s")
	}
}

func (w *world) wantBackups(name string, n int) {
	w.t.Helper()
	if out := w.want(0, "backup list -H "+name); strings.Count(out, "\n") != n {
		w.t.Fatalf("want %d backups:\n%s", n, out)
	}
}

func TestPolicyRemovesNoBackupsOfAnAdoptedContainer(t *testing.T) {
	inWorld(t, sim.Topology{Masters: 1, Nodes: 2, Tasks: true}, func(w *world) {
		const policy = "backup-schedule set --all --repository vault --keep-last 1 --schedule @hourly"
		w.want(0, policy)
		w.do("save-masters")
		w.create("db --ram 64M")
		w.want(0, "backup-schedule set db --repository vault --keep-last 30 --schedule @yearly")
		w.backUp(2, "db")
		w.do("restore-masters; wait 30s")
		w.want(0, "adopt 101")
		w.want(0, policy)
		w.do("wait 1h")
		w.backUp(1, "db --keep-last 1")
		w.wantBackups("db", 4)
		if _, out := w.within(time.Minute, "verify"); !strings.Contains(out, "backup-schedule delete 101") {
			w.t.Error(out)
		}
		w.want(0, "backup-schedule delete db")
		w.do("wait 1h")
		w.wantBackups("db", 1)
	})
}
