package guests

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

// PostgreSQL under systemd goes from ext4 to XFS, btrfs and ext4 again, while a client on another host commits rows over one connection.
func TestPostgresAcrossFileSystems(t *testing.T) {
	const template = "debian-12-systemd-postgres"
	must(t, "template", "import", template, filepath.Join(harness.TemplateDir(), template+".tar"))
	g := create(t, template, "n1", "--ram", "768M", "--diskspace", "2G")
	g.booted(t)
	g.until(t, "pg_isready -q -h "+g.ip)
	sql := func(query string) string {
		return must(t, "exec", g.name, "--", "psql", "-h", g.ip, "-U", "postgres", "-Atc", query)
	}
	sql("create table ledger (n int primary key, backend int default pg_backend_pid(), filler text default repeat(md5(random()::text), 50))")

	// psql never reconnects in a script, and prints a line for each commit.
	client := create(t, template, "n2", "--init", "/bin/sleep infinity")
	client.sh(t, ": >/commits")
	ended := make(chan error, 1)
	go func() {
		_, err := c.Must(t.Context(), "exec", client.name, "--", "sh", "-c", `n=0; while [ ! -e /stop ]; do echo "insert into ledger values ($((n += 1)));"; done |
			psql -h `+g.ip+` -U postgres -v ON_ERROR_STOP=1 >>/commits`)
		ended <- err
	}()
	busyOn := func(fs string) {
		t.Helper()
		if got := g.sh(t, "findmnt -no FSTYPE /"); got != fs {
			t.Fatalf("on %s the root is on %s, want %s", g.node, got, fs)
		}
		sql("checkpoint") // the next move has data files to copy, and not only the log
		before := client.sh(t, "wc -l </commits")
		poll(t, "commits on "+fs, func() error {
			if len(ended) > 0 {
				t.Fatalf("the client has ended: %v", <-ended)
			}
			_, err := c.Must(t.Context(), "exec", client.name, "--", "sh", "-c", "test $(wc -l </commits) -gt $(("+before+" + 200))")
			return err
		})
	}
	busyOn(lab.Ext4)
	for _, fs := range []string{lab.XFS, lab.Btrfs, lab.Ext4} {
		g.destination = lab.NextNode(g.node, 3)
		t.Logf("to %s: %v of downtime", fs, g.migrate(t))
		busyOn(fs)
	}
	client.sh(t, ": >/stop")
	if err := <-ended; err != nil {
		t.Fatal(err)
	}

	rows := client.sh(t, "grep -c '^INSERT 0 1$' /commits")
	const summary = "select count(*), max(n), count(distinct backend) from ledger"
	want := fmt.Sprintf("%s|%s|1", rows, rows)
	if got := sql(summary); got != want {
		t.Errorf("rows, last row and sessions: %s, want %s", got, want)
	}
	g.booted(t)

	// Without its memory the database has only the files that were copied.
	must(t, "restart", g.name, "--fast")
	g.until(t, "pg_isready -q -h "+g.ip)
	if got := sql(summary); got != want {
		t.Errorf("after a crash of the guest: %s, want %s", got, want)
	}
}
