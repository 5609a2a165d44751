package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/e2e/bench/internal/stats"
	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// comparePauses backs up and migrates PostgreSQL in turn, under pgbench from another container. Both times run from the freeze until the
// container runs again, as its agent measures them.
func comparePauses(ctx context.Context, c *harness.Cluster, runs int) error {
	for name, ip := range map[string]string{"db": "10.77.1.1/16", "client": "10.77.1.2/16"} {
		if _, err := c.Must(ctx, "create", name, "--ostemplate", "debian-postgres", "--ram", "1G", "--diskspace", "4G", "--ipadd", ip, "--on", "n1", "--start"); err != nil {
			return err
		}
	}
	client := func(script string) (string, error) {
		return c.Must(ctx, "exec", "client", "--", "sh", "-c", "export PATH=$(echo /usr/lib/postgresql/*/bin):$PATH PGHOST=10.77.1.1 PGUSER=postgres; "+script)
	}
	err := harness.Poll(ctx, "PostgreSQL", 2*time.Minute, func() error {
		_, err := client("pgbench -q -i -s 10 postgres && { setsid pgbench -n -c 4 -T 36000 postgres >/tmp/log 2>&1 & }")
		return err
	})
	if err != nil {
		return err
	}
	file := filepath.Join(c.Lab.Dir(), "db.tar.zst")
	var backups, migrations []time.Duration
	for i := range runs {
		var b struct{ Pause time.Duration }
		if err := c.JSON(ctx, &b, "backup", "db", "--output", file); err != nil {
			return err
		}
		if err := os.Remove(file); err != nil {
			return err
		}
		var m cluster.Migration
		if err := c.JSON(ctx, &m, "migrate", "db", "--to", []string{"n2", "n1"}[i%2]); err != nil {
			return err
		}
		backups, migrations = append(backups, b.Pause), append(migrations, m.Stats.Frozen)
		fmt.Printf("run %d: backup %v, migration %v\n", i+1, b.Pause.Round(time.Millisecond), m.Stats.Frozen.Round(time.Millisecond))
	}
	if log, err := client("cat /tmp/log; pidof pgbench"); err != nil || strings.Contains(log, "abort") {
		return fmt.Errorf("pgbench has not run throughout: %s %v", log, err)
	}
	b, m := stats.Median(backups), stats.Median(migrations)
	fmt.Printf("median pause: backup %v, migration %v; %s\n", b.Round(time.Millisecond), m.Round(time.Millisecond), verdict(float64(b)/float64(m), 1))
	return nil
}
