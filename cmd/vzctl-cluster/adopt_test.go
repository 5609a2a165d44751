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

func TestFailoverTakesNoIDRangeOfAnotherContainer(t *testing.T) {
	inWorld(t, sim.Topology{Masters: 1, Nodes: 2, Tasks: true}, func(w *world) {
		w.do("save-masters")
		w.create("500 --ram 64M --on n2")
		w.do("power-off n2; restore-masters; wait 2m")
		w.want(0, "create 400 --ram 64M --on n1 --ostemplate t")
		w.create("500 --ram 64M --on n1")
		w.want(0, "stop 500")
		w.do("boot n2; wait 1m")
		w.want(4, "failover 500 --from kept --dry-run", "container 400 has the same range of IDs")
		w.want(4, "failover 500 --from kept", "container 400 has the same range of IDs")
		w.MayDestroy("400")
		w.want(0, "destroy 400")
		w.want(0, "failover 500 --from kept")
		w.create("600 --ram 64M") // not in the slot of 500's MAC address
	})
}
