package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// moves evacuates and restores a node with one large container: first without any standby copy, then prepared.
func (b *bench) moves() {
	b.create(fmt.Sprintf("--ostemplate busybox --ram 1G --diskspace %dM", b.mib*5/4+64))
	b.sh(fmt.Sprintf("for f in 1 2 3 4 5; do dd if=/dev/urandom of=/data$f bs=1M count=%d conv=fsync; done", b.mib/5))
	// Before each move, one of the files changes in place.
	const change = "for i in 1 2 3 4 5 6 7 8 9 10; do dd if=/dev/urandom of=/data1 bs=64K count=16 seek=$((RANDOM % ($(stat -c %s /data1) / 65536))) conv=notrunc; done"
	b.turn.Yield()
	plainAway, plainBack := b.job("evacuate n1 --no-retain"), b.job("restore n1")
	var away, back []time.Duration
	for range 7 {
		b.turn.Yield()
		b.do("evacuate n1 --prepare")
		b.sh(change)
		away = append(away, b.job("evacuate n1"))
		b.sh(change)
		back = append(back, b.job("restore n1"))
	}
	b.compare(fmt.Sprintf("evacuate %d MiB with a replica, and without", b.mib), away, []time.Duration{plainAway}, 0.1)
	b.compare("restore with the retained copy, and without", back, []time.Duration{plainBack}, 0.1)
	b.do("destroy ct --force")
}

// job is the time from a command's start to the end of its job. The command itself sees that end only at its next poll, up to 250 ms later.
func (b *bench) job(line string) time.Duration {
	var ended cluster.Maintenance
	start := time.Now()
	b.try(func() error { return b.JSON(b.ctx, &ended, strings.Fields(line)...) })
	return ended.Changed.Sub(start)
}
