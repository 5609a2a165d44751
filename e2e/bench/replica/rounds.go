package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/e2e/bench/internal/stats"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// nextRound waits for a round after the nth that has sent so many entries.
func (b *bench) nextRound(nth, files uint64) (s cluster.ReplicaStatus) {
	b.try(func() (err error) {
		s, err = b.AwaitReplica(b.ctx, "ct", patience, func(s cluster.ReplicaStatus) bool { return s.Ready && s.Rounds > nth && s.Last.Files >= files })
		return err
	})
	return s
}

// rounds are the times of rounds that follow a change, in a container that fill has filled.
func (b *bench) rounds(fill, change string) []time.Duration {
	b.create("--ostemplate busybox --ram 1G --diskspace 4G")
	b.sh(fill + "; sync")
	b.do("set ct --replica n2 --replica-interval 2s") // a node reports only its last round, once a second
	var took []time.Duration
	for s := b.nextRound(1, 0); len(took) < 15; took = append(took, s.Last.Took) {
		b.turn.Yield()
		b.sh(change)
		s = b.nextRound(s.Rounds, 1)
	}
	b.turn.Yield()
	b.do("destroy ct --force")
	return took
}

// files shows that a round costs what has changed, however much has not.
func (b *bench) files() {
	among := func(dirs int) []time.Duration {
		return b.rounds(fmt.Sprintf("mkdir /f; cd /f; mkdir $(seq %d); all=$(seq 100); for d in *; do for f in $all; do echo $d $f >$d/$f; done; done", dirs),
			"for d in $(seq 10); do echo $RANDOM >>/f/$d/1; done")
	}
	b.compare("a round with ten changed files among 100,000, and among 10,000", among(1000), among(100), 2)
	within := func(mib int) []time.Duration {
		return b.rounds(fmt.Sprintf("dd if=/dev/urandom of=/f bs=1M count=%d", mib),
			fmt.Sprintf("for i in $(seq 10); do dd if=/dev/urandom of=/f bs=4K count=1 seek=$((i * %d)) conv=notrunc; done", mib*25))
	}
	b.compare("a round with ten changed blocks in 1000 MiB, and in 100 MiB", within(1000), within(100), 2)
}

// pgbench runs for a minute with a round every 30 s, and for a minute without a replica, in turns.
func (b *bench) pgbench() {
	b.create("--ostemplate debian-postgres --ram 2G --cpus 2 --diskspace 4G --ipadd 10.77.1.1/16")
	b.try(func() error { return b.AwaitPostgres(b.ctx, "ct") })
	b.postgres("pgbench -q -i -s 10 postgres")
	tps := map[bool][]float64{}
	var pauses []time.Duration
	for i := range 2 * b.pairs {
		replicated := (i+1)%4 >= 2 // without, with, with, without: a drift favours neither
		b.do("set ct --replica none")
		b.postgres("psql -c vacuum -c checkpoint")
		b.turn.Yield()
		var before cluster.ReplicaStatus
		if replicated {
			b.do("set ct --replica n2 --replica-interval 30s")
			before = b.nextRound(0, 0)
		}
		b.sh("sync")
		_, text, _ := strings.Cut(b.postgres("pgbench -c 4 -T 60 postgres"), "tps = ")
		var rate float64
		b.try(func() error { _, err := fmt.Sscan(text, &rate); return err })
		if tps[replicated] = append(tps[replicated], rate); !replicated {
			b.printf("no replica: %.0f tps\n", rate)
			continue
		}
		s := b.nextRound(before.Rounds, 0)
		b.printf("%d rounds: %.0f tps; the last sent %d MiB in %v, and paused for %v\n", s.Rounds-before.Rounds, rate, s.Last.Bytes>>20, s.Last.Took, s.Last.Pause)
		pauses = append(pauses, s.Last.Pause)
	}
	with, without := stats.Median(tps[true]), stats.Median(tps[false])
	b.turn.Note("pgbench with a replica, tps", with)
	b.turn.Note("pgbench without, tps", without)
	b.judge(fmt.Sprintf("share of the throughput that is lost: %.0f tps beside %.0f", with, without), 1-with/without, 0.1)
	b.compare("pause of a round, and of a backup", pauses, b.backupPause(), 1)
	b.do("destroy ct --force")
}

func (b *bench) backupPause() []time.Duration {
	b.do("set ct --replica none")
	b.turn.Yield()
	b.postgres("setsid pgbench -n -c 4 -T 3600 postgres >/dev/null 2>&1 &")
	var pauses []time.Duration
	for range 5 {
		var made struct{ Pause time.Duration }
		file := filepath.Join(b.Lab.Dir(), "ct.tar.zst")
		b.try(func() error { return b.JSON(b.ctx, &made, "backup", "ct", "--output", file) })
		b.try(func() error { return os.Remove(file) })
		pauses = append(pauses, made.Pause)
	}
	return pauses
}

func (b *bench) postgres(script string) (out string) {
	b.try(func() (err error) { out, err = b.Postgres(b.ctx, "ct", script); return err })
	return out
}
