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

// TestAntiAffineDatabases loses one of three nodes, each of which has one database of a group that is to stay apart.
func TestAntiAffineDatabases(t *testing.T) {
	c := harness.Suite{Lab: lab.Config{Name: "antiaffine", Masters: 3, Nodes: 3, MasterArgs: harness.ShortLeases}, Templates: []string{"debian-postgres"}}.Start(t)
	ctx := harness.Context(t, 8*time.Minute)
	var warned string
	for i := 1; i <= 3; i++ {
		r, err := c.CLI(ctx, "create", fmt.Sprint("db", i), "--ostemplate", "debian-postgres", "--on", fmt.Sprint("n", i), "--ipadd", fmt.Sprintf("10.77.1.%d/16", 70+i),
			"--anti-affinity", "db", "--replica", "auto", "--replica-interval", "5s", "--ha", "yes", "--max-data-loss", "3m", "--start")
		if warned = r.Stderr; err != nil || r.Code != 0 {
			t.Fatal(r, err)
		}
	}
	if !strings.Contains(warned, "cannot fail over") || !strings.Contains(warned, "anti-affinity") {
		t.Errorf("the third creation has said %q", warned)
	}
	harness.Check(t, c.AwaitPostgres(ctx, "db3"))
	_, err := c.Postgres(ctx, "db3", "psql -c 'create table kept as select 42 as answer'")
	harness.Check(t, err)
	written := time.Now()
	_, err = c.AwaitReplica(ctx, "db3", 2*time.Minute, func(s cluster.ReplicaStatus) bool { return s.Ready && s.Age < time.Since(written) })
	harness.Check(t, err)
	if out := c.Run(t, ctx, "placement", "status"); !strings.Contains(out, "no: 1 of 1 (rules)") {
		t.Errorf("with the rule kept:\n%s", out)
	}
	c.Run(t, ctx, "placement", "set", "relax=anti-affinity")
	if out := c.Run(t, ctx, "ha", "status"); !strings.Contains(out, "breaks its anti-affinity") {
		t.Errorf("with the rule relaxed:\n%s", out)
	}

	answers := func(where func(node string) bool) {
		t.Helper()
		harness.Check(t, harness.Poll(ctx, "db3", 2*time.Minute, func() error {
			time.Sleep(500 * time.Millisecond)
			if db, err := c.Container(ctx, "db3"); err != nil || !where(db.Node) || db.State != cluster.ContainerRunning || db.Migration != "" {
				return fmt.Errorf("it is %s on %s (%s): %w", db.State, db.Node, db.Reason, err)
			}
			return nil
		}))
		harness.Check(t, c.AwaitPostgres(ctx, "db3"))
		if out, err := c.Postgres(ctx, "db3", "psql -Atc 'select answer from kept'"); strings.TrimSpace(out) != "42" {
			t.Fatal(out, err)
		}
	}
	harness.Check(t, c.Lab.Poweroff("n3"))
	answers(func(node string) bool { return node != "n3" })
	harness.Check(t, c.Lab.Start("n3"))
	answers(func(node string) bool { return node == "n3" })
	if r, err := c.CLI(ctx, "verify"); err != nil || strings.Contains(r.Stdout, "anti-affinity-broken") {
		t.Error(r.Stdout, err)
	}
	for _, db := range []string{"db1", "db2", "db3"} {
		_, err := c.OneCopy(ctx, db, 10*time.Second)
		harness.Check(t, err)
	}
}
