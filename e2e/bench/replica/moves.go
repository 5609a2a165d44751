package main

import "fmt"

// moves evacuates and restores a node with one large container: first without any standby copy, then prepared.
func (b *bench) moves() {
	b.create(fmt.Sprintf("--ostemplate busybox --ram 1G --diskspace %dM", b.mib*5/4+64))
	b.sh(fmt.Sprintf("for f in 1 2 3 4 5; do dd if=/dev/urandom of=/data$f bs=1M count=%d conv=fsync; done", b.mib/5))
	// Before each move, one of the files changes in place.
	const change = "for i in 1 2 3 4 5 6 7 8 9 10; do dd if=/dev/urandom of=/data1 bs=64K count=16 seek=$((RANDOM % ($(stat -c %s /data1) / 65536))) conv=notrunc; done"
	away, back := b.do("evacuate n1 --no-retain"), b.do("restore n1")
	b.do("evacuate n1 --prepare")
	b.sh(change)
	b.compare(fmt.Sprintf("evacuate %d MiB with a replica, and without", b.mib), b.do("evacuate n1"), away, 0.1)
	b.sh(change)
	b.compare("restore with the retained copy, and without", b.do("restore n1"), back, 0.1)
	b.do("destroy ct --force")
}
