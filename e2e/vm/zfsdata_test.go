package vm

import (
	"strings"
	"testing"
)

// TestZFSData has what guests do to their files, on the manual's two datasets.
func TestZFSData(t *testing.T) {
	l, n1, n2 := newCluster(t, debian13ZFS)
	defer l.finish()
	z := &zfsLab{lab: l, zfs: n1, ext4: n2}
	z.prepare(t)
	n1.sh(t, "zfs create -o mountpoint=/vz -o acltype=posix -o xattr=sa -o refreservation=1G tank/vz; zfs create -o refquota=4G tank/vz/private")
	n1.restartAgent(t)

	passes(t, "an image takes pages that change while they are written", z.changingPages)
	passes(t, "copies lack what the guest has just freed", z.freedBlocks)
	passes(t, "a guest cannot keep its files from being removed", z.protectedFiles)
	passes(t, "a deleted file counts without its compression", z.compressedGhost)
	passes(t, "mapped pages that a full dataset does not take are moved", z.unwrittenPages)
	passes(t, "a look at deleted files breaks no lease, and counts no holes", z.deletedFiles)
	passes(t, "a replica follows renames between a guest's projects", z.projects)
	passes(t, "nothing is copied to a storage or a disk that folds names", z.foldedCopies)
}

func (z *zfsLab) changingPages(t *testing.T) {
	g := z.start(t, "101", "counter", z.zfs, "--layout=image")
	equal(t, "failed syncs", g.sh(t, "zfsguest overwrite /db"), "0")
	const device = `$(losetup -nO NAME,BACK-FILE | awk '/\.images/ {print $1}')`
	equal(t, "direct I/O as of an earlier release", z.zfs.sh(t, "losetup --direct-io=on "+device+"; echo $(losetup -nO DIO "+device+")"), "1")
	z.zfs.restartAgent(t)
	equal(t, "failed syncs after the upgrade", g.sh(t, "zfsguest overwrite /db"), "0")
}

func (z *zfsLab) freedBlocks(t *testing.T) {
	const timeout = " >/sys/module/zfs/parameters/zfs_txg_timeout"
	g := z.start(t, "110", "counter", z.zfs)
	g.sh(t, "yes old | head -c 3145728 >/freed")
	z.zfs.sh(t, "echo 3600"+timeout+"; sleep 6; zpool sync")
	defer z.zfs.sh(t, "echo 5"+timeout+"; zpool sync")
	g.sh(t, "truncate -s 0 /freed; truncate -s 3M /freed; sync")
	run(t, z.ctl, "snapshot", "create", g.ctid, "freed")
	run(t, z.ctl, "snapshot", "restore", g.ctid, "freed")
	equal(t, "old bytes, and all", g.sh(t, `echo $(tr -d '\0' </freed | wc -c) $(wc -c </freed)`), "0 3145728")
}

func (z *zfsLab) protectedFiles(t *testing.T) {
	g := z.start(t, "102", "counter", z.zfs)
	equal(t, "the guest's attempt", g.sh(t, "mkdir /dir; touch /dir/file; zfsguest protect /dir/file"), "Operation not permitted")
	// One that an earlier release has started may have done it.
	equal(t, "the flags", z.zfs.sh(t, "cd /vz/private/102; echo $(bin/zfsguest protect dir/file; bin/zfsguest protect dir)"), "set set")
	g.move(t, fewRounds)
	eventually(t, "its old copy is gone", func() bool { return z.zfs.sh(t, "find /vz/private -name dir 2>&1 || :") == "" })

	// What cannot be removed at all stays.
	const left = "/vz/private/.retired/102.1"
	z.zfs.sh(t, "mkdir "+left+"; touch "+left+"/file; chattr +i "+left+"/file")
	z.zfs.restartAgent(t)
	z.zfs.sh(t, "chattr -i "+left+"/file; rm -r "+left)
}

func (z *zfsLab) compressedGhost(t *testing.T) {
	g := z.start(t, "103", "counter", z.zfs, "--diskspace=512M")
	g.background(t, "zfsguest hold /log")
	g.awaitFile(t, "/dev/shm/deleted")
	z.zfs.sh(t, "zpool sync")
	refused(t, "128 MiB of RAM", z.ctl, "check", g.ctid)
}

func (g *guest) awaitFile(t *testing.T, name string) {
	t.Helper()
	eventually(t, name+" exists", func() bool { return g.sh(t, "ls "+name+" 2>/dev/null || :") != "" })
}

func (z *zfsLab) unwrittenPages(t *testing.T) {
	h := z.zfs
	g, ghost := z.start(t, "104", "counter", h), z.start(t, "105", "counter", h)
	for _, one := range []*guest{g, ghost} {
		one.background(t, "zfsguest store /mapped")
		one.awaitFile(t, "/dev/shm/mapped")
	}
	ghost.sh(t, "rm /mapped")
	defer h.sh(t, "zfs set refquota=4G tank/vz/private")
	h.sh(t, `touch /vz/private/104/fill; zpool sync -f; zpool wait -t free tank; zfs set refquota=$(($(zfs get -Hpo value referenced tank/vz/private) + (2 << 20))) tank/vz/private
		for i in 1 2; do dd if=/dev/urandom bs=128k 2>&1 >>/vz/private/104/fill | grep 'quota exceeded'; zpool sync; done`)
	for _, one := range []*guest{g, ghost} {
		one.sh(t, "touch /dev/shm/go")
		one.awaitFile(t, "/dev/shm/stored")
	}
	refused(t, "full ZFS dataset", z.ctl, "check", ghost.ctid)

	migrate := spawn(t, z.path("full.log"), z.ctl, "migrate", g.ctid, "--to", z.ext4.name, fewRounds)
	eventually(t, "it has left", func() bool { return migrate.exited() || strings.Contains(migrate.output(), "cleanup failed") })
	equal(t, "node after "+migrate.output(), g.record(t).Node, z.ext4.name)
	equal(t, "stored bytes", g.sh(t, `tr -d '\0' </mapped | wc -c`), "256")
	equal(t, "the hole before them", g.sh(t, "echo $(($(du -k /mapped | cut -f1) <= 4200))"), "1")
	h.sh(t, "zfs set refquota=4G tank/vz/private")
	eventually(t, "the migration ends", migrate.exited)
}

func (z *zfsLab) deletedFiles(t *testing.T) {
	g := z.start(t, "106", "counter", z.zfs)
	g.sh(t, "for i in $(seq 24); do echo | dd of=/sparse$i bs=1M seek=15; setsid sleep 9999 </sparse$i >/dev/null 2>&1 & done; sleep 3; rm /sparse*")
	g.do(t, "check")
	g.background(t, "exec zfsguest lease /leased")
	g.awaitFile(t, "/dev/shm/leased")
	refused(t, "lease", z.ctl, "check", g.ctid)
	g.sh(t, "pidof zfsguest")
}

// projects has the guest's first root become its replica.
func (z *zfsLab) projects(t *testing.T) {
	g := z.start(t, "107", "counter", z.zfs)
	g.sh(t, "mkdir /a /b /c; for d in a b c; do zfsguest project /$d; done; mkdir /a/dir; head -c 300k /dev/urandom >/a/moved; echo linked >/a/linked; md5sum </a/moved >/sum")
	g.do(t, "set", "--replica", z.ext4.name, "--replica-interval=10s")
	g.replicated(t)
	g.move(t, fewRounds)
	g.replicated(t)
	g.sh(t, "mv /a/moved /a/dir /b; ln /a/linked /c")
	g.move(t, fewRounds)
	equal(t, "its files", g.sh(t, "md5sum </b/moved | cmp - /sum; echo /b/* $(stat -c %h /c/linked)"), "/b/dir /b/moved 2")
}

// foldedCopies has an image, which keeps its names on any dataset.
func (z *zfsLab) foldedCopies(t *testing.T) {
	h := z.zfs
	h.sh(t, "zfs create -o casesensitivity=insensitive tank/folding; vznode init-storage /tank/folding")
	h.addFlags(t, "--shared-storage folding=/tank/folding")
	g := z.start(t, "108", "counter", z.ext4)
	g.sh(t, "touch /a /A")
	refused(t, "as one file", z.ctl, "migrate", g.ctid, "--to", h.name, "--storage", "folding")
	equal(t, "vznode check names it", strings.Contains(h.sh(t, "(vznode check || :) | grep 'storage folding'"), "as one file"), true)

	image := z.start(t, "109", "counter", h, "--layout=image")
	image.sh(t, "touch /a /A")
	image.do(t, "stop", "--fast")
	h.sh(t, `systemctl stop vznode; umount $(findmnt -rno TARGET | grep /vz/private/.images/); zfs create -o casesensitivity=insensitive tank/roots; cp -a /vz/private/. /tank/roots
		zfs destroy tank/vz/private; zfs set mountpoint=/vz/private tank/roots`)
	h.restartAgent(t)
	refused(t, "as one file", z.ctl, "set", image.ctid, "--layout=dir")
	image.do(t, "start")
	refused(t, "as one file", z.ctl, "backup", image.ctid, "--output", z.path("disks", "folded.backup"))
	refused(t, "as one file", z.ctl, "snapshot", "create", image.ctid, "folded")
	equal(t, "its files", image.sh(t, "echo /?"), "/A /a")
}
