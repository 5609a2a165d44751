package real

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

// PostgreSQL has its buffers in memory that its processes share. It moves twice while pgbench works on it: no transaction fails, and the books balance.
func TestPostgres(t *testing.T) {
	ctx := harness.Context(t, 4*time.Minute)
	const ip = "10.77.1.71"
	for name, args := range map[string][]string{"db": {"--on", "n1", "--ram", "768M", "--ipadd", ip + "/16"}, "pgbench": {"--on", "n3", "--ipadd", "10.77.1.72/16"}} {
		c.Run(t, ctx, append([]string{"create", name, "--ostemplate", "debian-postgres"}, args...)...)
		t.Cleanup(func() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			c.Run(t, ctx, "destroy", name, "--force", "--yes")
		})
		c.Run(t, ctx, "start", name)
	}
	client := func(ctx context.Context, command string) (string, error) {
		return c.Must(ctx, "exec", "pgbench", "--", "sh", "-c", "PATH=$(echo /usr/lib/postgresql/*/bin):$PATH PGHOST="+ip+" PGUSER=postgres; export PATH PGHOST PGUSER; "+command)
	}
	sql := func(query string) string {
		t.Helper()
		out, err := client(ctx, "psql -Atc '"+query+"' postgres")
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(out)
	}
	poll(t, ctx, "PostgreSQL answers", func() bool { _, err := client(ctx, "pg_isready -q"); return err == nil })
	if out, err := client(ctx, "pgbench -q -i -s 5 postgres"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	type result struct {
		out string
		err error
	}
	done := make(chan result, 1)
	go func() {
		out, err := client(ctx, "pgbench -n -c 8 -T 14 postgres")
		done <- result{out, err}
	}()
	poll(t, ctx, "the load has begun", func() bool { return sql("select count(*) from pgbench_history") != "0" })
	for _, to := range []string{"n2", "n1"} {
		t.Log(c.Run(t, ctx, "migrate", "db", "--to", to))
	}
	r := <-done
	if r.err != nil || !regexp.MustCompile(`number of failed transactions: 0 `).MatchString(r.out) {
		t.Errorf("pgbench: %v\n%s", r.err, r.out)
	}
	t.Log(r.out)
	sums := sql("select (select sum(abalance) from pgbench_accounts), (select sum(tbalance) from pgbench_tellers), (select sum(bbalance) from pgbench_branches), (select sum(delta) from pgbench_history)")
	if s := strings.Split(sums, "|"); len(s) != 4 || s[0] != s[1] || s[1] != s[2] || s[2] != s[3] {
		t.Errorf("the books do not balance: %s", sums)
	}
	if n := sql("select count(*) from pgbench_history"); n == "0" {
		t.Error("nothing was booked")
	}
}
