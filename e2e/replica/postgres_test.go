package replica

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// step is a place in a round.
type step struct {
	atOwner bool
	point   failpoint.Point
	nth     int
	again   failpoint.Point // where the replica's node loses its power once more, in the failover
}

var steps = []step{
	{atOwner: true, point: failpoint.ReplicaSend.Before(), nth: 1},
	{point: failpoint.ReplicaApply.After(), nth: 3},
	{point: failpoint.ReplicaSync.Before(), nth: 1},
	{atOwner: true, point: failpoint.ReplicaSend.After(), nth: 1},
	{atOwner: true, point: failpoint.HostFreeze.After(), nth: 1, again: failpoint.ReplicaRollback.After()},
	{atOwner: true, point: failpoint.HostCapture.After(), nth: 1},
	{atOwner: true, point: failpoint.ReplicaShip.Before(), nth: 1, again: failpoint.HostLive.Before()},
	{atOwner: true, point: failpoint.ReplicaShip.After(), nth: 1},
	{point: failpoint.ReplicaCommit.Before(), nth: 1},
	{point: failpoint.ReplicaCommit.After(), nth: 1, again: failpoint.HostLive.After()},
}

// Each step is tried with a power cut of either node. The layouts take turns, and the database goes round the three file systems.
func TestPowerCutAtEveryStep(t *testing.T) {
	guest{T: t, ctx: t.Context()}.run("template import debian-postgres", filepath.Join(harness.TemplateDir(), "debian-postgres.tar"))
	for turn, layout := range []string{"image", "dir"} {
		t.Run(layout, func(t *testing.T) {
			g := create(t, "--ostemplate debian-postgres --ram 512M --diskspace 1G --ipadd 10.77.1.2/16 --layout "+layout)
			g.check(c.AwaitPostgres(g.ctx, "ct"))
			// With few buffers and frequent checkpoints, tables are written in place all the time, and WAL files are renamed.
			g.pg(`psql -c "alter system set max_wal_size='32MB'" -c "alter system set min_wal_size='32MB'" -c "alter system set shared_buffers='8MB'"`)
			g.run("restart ct")
			g.check(c.AwaitPostgres(g.ctx, "ct"))
			g.pg("pgbench -q -i -s 3 postgres")
			for i, s := range steps {
				g.cutPower(s, (i+turn)%2 == 0)
			}
		})
	}
}

func (g guest) pg(script string) string {
	g.Helper()
	out, err := c.Postgres(g.ctx, "ct", script)
	g.check(err)
	return strings.TrimSpace(out)
}

// load runs pgbench. The result ends the watch, and tells how many transactions were seen to be committed before a time.
func (g guest) load() (committedBy func(time.Time) int) {
	ctx, cancel := context.WithCancel(g.ctx)
	g.Cleanup(cancel)
	out := make(chan string, 1)
	go func() {
		r, _ := c.CLI(ctx, harness.PostgresArgs("ct", `pgbench -n -c 4 -R 400 -T 3600 postgres >/dev/null 2>&1 &
echo 'select count(*), (extract(epoch from clock_timestamp()) * 1e6)::bigint from pgbench_history \watch 0.05' | psql -At`)...)
		out <- r.Stdout
	}()
	g.pg(`n() { psql -Atc 'select count(*) from pgbench_history'; }; start=$(n); until [ $(n) -gt $((start + 200)) ]; do sleep 0.2; done`)
	return func(limit time.Time) (most int) {
		cancel()
		for line := range strings.Lines(<-out) {
			var count int
			var at int64
			if _, err := fmt.Sscanf(line, "%d|%d\n", &count, &at); err == nil && time.UnixMicro(at).Before(limit) {
				most = count
			}
		}
		return most
	}
}

func (g guest) cutPower(s step, ofOwner bool) {
	owner := g.record().Node
	standby := lab.NextNode(owner, len(nodes))
	g.run("set ct --replica-interval 1s --replica", standby)
	g.awaitStatus(func(s cluster.ReplicaStatus) bool { return s.Node == standby && s.Ready })
	committedBy := g.load()
	g.replicated()
	at := standby
	if s.atOwner {
		at = owner
	}
	trap := g.hold(at, s.point, s.nth)
	if g.reach(trap); ofOwner {
		g.check(c.Lab.Poweroff(owner))
		g.check(trap.Release())
	} else {
		g.check(c.Lab.Poweroff(standby))
		g.check(trap.Release())
		g.pg("pgbench -n -t 5 postgres")
		g.check(c.Lab.Poweroff(owner)) // so that no further round mends anything
		g.boot(standby)
	}
	g.awaitNode(owner, cluster.NodeOffline)
	asked := time.Now()
	status, err := c.Replica(g.ctx, "ct")
	if err != nil || !status.Ready {
		g.Fatalf("%s: %+v, %v", s.point, status, err)
	}
	promised := committedBy(asked.Add(-status.Age))
	if s.again != "" {
		trap = g.hold(standby, s.again, 1)
	}
	if g.run("failover ct --host-is-off --detach"); s.again != "" {
		g.reach(trap)
		g.check(c.Lab.Poweroff(standby))
		g.boot(standby)
	}
	g.failsOver(standby)
	g.check(c.AwaitPostgres(g.ctx, "ct"))
	g.pg("pg_amcheck --install-missing --heapallindexed --parent-check postgres")
	var has, sums int
	_, err = fmt.Sscan(g.pg(`psql -At -c 'select count(*) from pgbench_history' -c 'select count(distinct sum) from (select sum(abalance) from pgbench_accounts
union all select sum(tbalance) from pgbench_tellers union all select sum(bbalance) from pgbench_branches union all select sum(delta) from pgbench_history) s'`), &has, &sums)
	g.Logf("%s, %s to %s, owner cut first: %v: age %v, %d transactions promised, %d there", s.point, owner, standby, ofOwner, status.Age, promised, has)
	if err != nil || sums != 1 || promised == 0 || has < promised {
		g.Fatalf("%d different sums, %v", sums, err)
	}
	g.boot(owner)
	g.awaitStatus(func(s cluster.ReplicaStatus) bool { return len(s.Kept) > 0 && s.Kept[len(s.Kept)-1].Path != "" })
	g.run("drop-kept ct")
}
