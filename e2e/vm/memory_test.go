package vm

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// TestOvercommit runs ten containers of 2G on two hosts of 2 GiB. Four of one host come to need more than it has.
func TestOvercommit(t *testing.T) {
	l, n1, _ := newCluster(t, debian13)
	defer l.finish()
	var guests []*guest
	l.seed(func() {
		run(t, l.ctl, "placement", "set", "ram-guarantee=5%")
		for i := range 10 {
			guests = append(guests, l.create(t, fmt.Sprint(101+i), "busybox", "--ram=2G", "--cpus=0.4", "--diskspace=32M"))
			guests[i].put("/grow", `BEGIN { s = "x"; for (i = 0; i < 20; i++) s = s s
				for (i = 0; i < 500; i++) { a[i] = s i; if (i >= 290) system("sleep 1") }
				system("touch /grown; sleep 100000") }`)
		}
	}, "busybox")
	l.boot(debian13)
	growing := guests[:4]
	for _, g := range guests[5:] {
		g.do(t, "start", "--on=n2")
	}
	for _, g := range guests[:5] {
		g.do(t, "start", "--on=n1")
	}

	check(t, "the guarantees are protected from the top of the hierarchy, also after a reload of systemd", func(t *testing.T) {
		growing[0].do(t, "set", "--ram-guarantee=200M")
		protected := func() bool {
			var mib []string
			for bytes := range strings.FieldsSeq(n1.sh(t, "cat "+growing[0].cgroup()+"/memory.low "+growing[1].cgroup()+"/memory.low "+delegated+"/memory.low "+delegated+"/../memory.low")) {
				n, _ := strconv.Atoi(bytes)
				mib = append(mib, fmt.Sprint(n>>20))
			}
			return strings.Join(mib, " ") == "200 102 609 609"
		}
		eventually(t, "memory.low", protected)
		n1.sh(t, "systemctl daemon-reload")
		eventually(t, "memory.low after the reload", protected)
	})
	check(t, "containers leave live before any process is killed", func(t *testing.T) {
		run(t, l.ctl, "rebalance", "set", "mode=auto", "downtime=10s") // the CPUs are emulated
		for _, g := range growing {
			g.background(t, "awk -f /grow")
		}
		for end := time.Now().Add(10 * time.Minute); len(growing) > 0; time.Sleep(5 * time.Second) {
			if own, _ := growing[0].hosts(t); own.succeeds("test -e /vz/private/" + growing[0].ctid + "/grown") {
				growing = growing[1:]
			} else if time.Now().After(end) || strings.Contains(run(t, l.ctl, "events"), "oom-kill") {
				t.Fatal(run(t, l.ctl, "events"), run(t, l.ctl, "rebalance", "status"), run(t, l.ctl, "rebalance", "history"))
			}
		}
		t.Log(run(t, l.ctl, "rebalance", "history"), run(t, l.ctl, "top"))
		equal(t, "kills on n1", n1.sh(t, "grep oom_kill /proc/vmstat"), "oom_kill 0")
		if plans := query[[]cluster.Plan](t, l, "rebalance", "history"); len(plans) == 0 || !strings.Contains(plans[len(plans)-1].Cause, "n1 is hot") {
			t.Fatalf("%+v", plans)
		}
	})
}
