package storage

import (
	"fmt"
	"strings"
	"testing"
)

// reader is a program that lists a directory of 4000 files, and waits in between.
type reader struct {
	g    *guest
	name string
	want string
}

// read starts one that reads count names first; all for -1.
func (g *guest) read(name, dir string, count int) reader {
	g.Helper()
	g.sh(fmt.Sprintf("test -d %s || { mkdir -p %[1]s; cd %[1]s; seq 0 3999 | xargs touch; }", dir))
	g.spawn(fmt.Sprintf("exec /tools/listing %s %d /%s.go >/%[3]s.out", dir, count, name))
	g.eventually(name+" is ready", func() bool { return g.sh("cat /"+name+".out || true") == "ready" })
	return reader{g, name, "0 missed, 0 twice"}
}

func (r reader) finish() {
	r.g.Helper()
	r.g.sh(": >/" + r.name + ".go")
	var out string
	r.g.eventually(r.name+" has ended", func() bool { out = r.g.sh("cat /" + r.name + ".out"); return strings.Contains(out, "twice") })
	r.g.equal(r.name, out, "ready\n"+r.want)
}

// blockers returns what check prints.
func (g *guest) blockers() string { return g.cli("check", g.ctid).Stdout }

func (g *guest) neverFrozen() {
	g.Helper()
	g.equal("it was frozen", strings.Contains(g.do("history", "-j"), `"freeze"`), false)
}

func TestImageKeepsDirectoryOrder(t *testing.T) {
	g := newGuest(t, "--layout=image", "--volume=data,mp=/data,size=64M,layout=image")
	readers := []reader{g.read("root", "/spool", 1300), g.read("volume", "/data/spool", 1300), g.read("ended", "/spool", -1)}
	g.contains(g.blockers(), "no blockers")
	g.do("migrate", "--rehearse", "--to=n2")
	g.migrate()
	g.migrate("--mode=stopcopy")
	for _, r := range readers {
		r.finish()
	}
}

// The lab's nodes share their loop devices, so no target has the device number free. e2e/vm moves between hosts that have.
func TestDeviceNumber(t *testing.T) {
	lastCTID += 7000 // no other lab has that device
	g := newGuest(t, "--layout=image")
	device := g.sh("stat -c %d /")
	g.do("stop", "--fast")
	g.do("set", "--diskspace=48M") // the copy is made while the original has the number
	g.do("start")
	g.equal("the device after a conversion", g.sh("stat -c %d /"), device)

	g.sh("cp /tools/tail /tools/smbd; : >/doc; : >/locking.tdb")
	g.spawn("exec /tools/smbd -f /doc /locking.tdb")
	g.eventually("the file is open", func() bool { return g.sh("ls -l /proc/$(pidof smbd)/fd | grep -c -e /doc -e .tdb || true") == "2" })
	g.refused(`has "/doc" open for a client, and Samba loses its locks and share modes when the volume's device number changes: have the client`, "migrate", "--to=n2")
	g.neverFrozen()
	g.sh("killall smbd")
	g.spawn("exec /tools/smbd -f /locking.tdb")
	g.migrate()
}

func TestListingsInDirectories(t *testing.T) {
	g := newGuest(t)
	g.sh("mkdir /mem; mount -t tmpfs none /mem")
	readers := []reader{g.read("unread", "/spool", 0), g.read("ended", "/spool", -1), g.read("ended-in-memory", "/mem/spool", -1)}
	unmarked := g.read("unmarked", "/dev/pts", -1) // its end is an ordinary offset, as on XFS
	unmarked.want = "3999 missed, 0 twice"
	readers = append(readers, unmarked)
	g.spawn("exec grep x 9</spool </dev/console") // it has only inherited a directory
	g.contains(g.blockers(), "no blockers")

	half, halfInMemory := g.read("half", "/spool", 1300), g.read("half-in-memory", "/mem/spool", 1300)
	g.sh(`mkdir -p /tree/a; cd /tree/a; printf "%0200d " $(seq 1000) | xargs touch`)
	g.spawn("/tools/find /tree | { until test -e /half.go; do sleep 0.1; done; wc -l >/found; }")
	g.eventually("find has begun", func() bool { return strings.Contains(g.blockers(), "(find) is walking a directory tree") })
	found := g.blockers()
	g.contains(found, `(listing) has read a part of the directory "/spool"`)
	g.contains(found, `(listing) has read a part of the directory "/mem/spool"`)
	g.contains(found, "directory (transient)")
	g.refused("has read a part", "migrate", "--to=n2")
	g.neverFrozen()

	halfInMemory.finish()
	g.spawn("sleep 1; : >/half.go")
	g.migrate()
	half.finish()
	g.equal("found", g.sh("cat /found"), 1002)
	g.migrate()
	for _, r := range readers {
		r.finish()
	}
}

func TestDatabaseThatIsOpenNowAndThen(t *testing.T) {
	g := newGuest(t)
	g.sh(`printf 'SQLite format 3\0' >/db; truncate -s 4096 /db; sync`)
	g.spawn(`while :; do exec 3<>/db; was=$(stat -c %i /db); sleep 0.3; test $was = $(stat -c %i /db) || : >/moved; exec 3>&-; sleep 0.3; done`)
	g.contains(g.blockers(), "no blockers")
	for range 3 {
		g.migrate()
	}
	g.sh("sleep 0.4; test ! -e /moved")
}
