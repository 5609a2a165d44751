package placement

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// TestHotNodeWithDefaults changes no setting but the mode. Each node counts with one CPU.
func TestHotNodeWithDefaults(t *testing.T) {
	c := harness.Suite{Lab: lab.Config{Name: "hotnode", Masters: 1, Nodes: 2, NodeArgs: []string{"--capacity-cpu", "1000"}},
		Templates: []string{"debian-postgres", "debian-12-systemd", "busybox"}}.Start(t)
	ctx := harness.Context(t, 20*time.Minute)
	c.Run(t, ctx, "rebalance", "set", "mode=auto")
	c.Run(t, ctx, "create", "idle", "--count", "3", "--ostemplate", "busybox", "--cpus", "0.33", "--on", "n2") // the reservations are even
	c.Run(t, ctx, "create", "db", "--ostemplate", "debian-postgres", "--cpus", "0.6", "--ipadd", "10.77.1.80/16", "--on", "n1", "--start")
	harness.Check(t, c.AwaitPostgres(ctx, "db"))
	_, err := c.Postgres(ctx, "db", "pgbench -q -i -s 2; setsid pgbench -n -c 4 -T 3600 </dev/null >/tmp/pgbench.log 2>&1 &")
	harness.Check(t, err)
	guests := []string{"guest1", "guest2"}
	for _, name := range guests {
		c.Run(t, ctx, "create", name, "--ostemplate", "debian-12-systemd", "--cpus", "0.2", "--on", "n1", "--start")
		harness.Await(t, ctx, "systemd", func() error {
			_, err := c.Must(ctx, "exec", name, "--", "systemd-run", "--unit=work", "sh", "-c", "while :; do :; done")
			return err
		})
	}

	begin := time.Now()
	harness.Check(t, harness.Poll(ctx, "relief", 15*time.Minute, func() error {
		time.Sleep(5 * time.Second)
		var left float64
		for name, cpus := range map[string]float64{"db": 0.6, "guest1": 0.2, "guest2": 0.2} {
			if ct, err := c.Container(ctx, name); err != nil || ct.Node == "n1" || ct.Migration != "" {
				left += cpus
			}
		}
		if left > 0.81 {
			return fmt.Errorf("%s%s", c.Run(t, ctx, "rebalance", "status"), c.Run(t, ctx, "rebalance", "history"))
		}
		return nil
	}))
	t.Logf("after %v:\n%s", time.Since(begin).Round(time.Second), c.Run(t, ctx, "rebalance", "history"))
	var plans []cluster.Plan
	if err := c.JSON(ctx, &plans, "rebalance", "history"); err != nil || !strings.Contains(plans[0].Cause, "n1 is hot") {
		t.Errorf("%+v, %v", plans, err)
	}
	if out, err := c.Postgres(ctx, "db", "cat /tmp/pgbench.log; psql -Atc \"select count(*) from pg_stat_activity where application_name = 'pgbench'\""); !strings.HasSuffix(strings.TrimSpace(out), "4") {
		t.Errorf("the clients of the database: %s, %v", out, err)
	}
	for _, name := range guests {
		c.Run(t, ctx, "exec", name, "--", "systemctl", "is-active", "work")
	}
}
