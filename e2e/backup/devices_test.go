package backup

import (
	"strings"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// everyWay takes a container on n1 through each path that saves its memory, and back to n1. Each has to keep the output of a script.
func (s site) everyWay(name, script string) {
	s.t.Helper()
	want := s.sh(name, script)
	for _, way := range [][]string{
		{"suspend %", "resume %"}, {"snapshot create % a --memory", "snapshot restore % a", "snapshot delete % a"},
		{"migrate % --to n2 --mode stopcopy"}, {"migrate % --to n1 --mode precopy"},
	} {
		for _, line := range way {
			s.run(0, strings.ReplaceAll(line, "%", name))
		}
		s.equal("after "+way[0], s.sh(name, script), want)
	}
}

// Written out, either hole would fill the host.
func testHolesInMemory(s site) {
	s.small("web")
	s.sh("web", `mount -t tmpfs none /tmp; for f in /dev/shm/s /tmp/s; do
		echo head >$f; echo middle | dd of=$f bs=1M seek=500000 2>/dev/null; truncate -s 1000G $f; done; truncate -s 400M /dev/empty`)
	s.everyWay("web", `stat -c '%s %b' /dev/shm/s /tmp/s /dev/empty; for f in /dev/shm/s /tmp/s; do head -c 4 $f; dd if=$f bs=1M skip=500000 count=1 2>/dev/null | head -c 6; done`)
}

func testChangedDevices(s site) {
	s.small("web")
	s.sh("web", `cd /dev; mv zero moved; rm full stdin random; echo text >full; mkdir stdin; chmod 600 urandom console; chown 7:7 tty; ln urandom a; mkfifo p; ln p q
		setsid sleep 9999 3</dev/moved 4</dev/urandom </dev/null >/dev/null 2>&1 &
		mount -t tmpfs none /tmp; deep=$(printf 'd/%.0s' $(seq 600)); for d in /tmp /dev/shm; do mkdir -p $d/$deep; seq 30000 >$d/$deep/f; done
		until pidof sleep; do :; done`)
	s.everyWay("web", `cd /dev; stat -c '%n %F %a %u %h %t:%T' *; cat full; stat -Lc %t:%T /proc/$(pidof sleep)/fd/3; deep=$(printf 'd/%.0s' $(seq 600)); cat /tmp/$deep/f shm/$deep/f | md5sum`)
}

func testUnrestorable(s site) {
	s.small("web")
	const long = `name=$(printf 'n%.0s' $(seq 250)); for i in $(seq 17); do mkdir $name; cd -P $name || break; done`
	const hold = "setsid sleep 9999 </dev/null >/dev/null 2>&1 & until pidof sleep; do :; done; "
	const holdUnderNewNames = `setsid sh -c 'while :; do echo $((n+=1)) >/proc/$$/comm; done' </dev/null >/dev/null 2>&1 & until grep '^[0-9]' /proc/$!/comm; do :; done; `
	for _, c := range []struct{ script, want string }{
		{"rm /dev/null; ln -s zero /dev/null", "/dev/null was removed or replaced"},
		{"exec 3</dev/zero; " + hold + "rm /dev/zero", `deleted file "/dev/zero"`},
		{"mkdir /a; exec 3>/a/f; " + hold + "rm -r /a; touch /a", `"/a" is no longer a directory`},
		{"mkdir /b; exec 3>/b/f; " + holdUnderNewNames + "rm -r /b; touch /b", `"/b" is no longer a directory`},
		{"name=/$(printf 'n%.0s' $(seq 250)); exec 3>$name; " + hold + "rm $name", "name is too long"},
		{"mount -t tmpfs -o nr_inodes=3 none /tmp; exec 3>/tmp/f; " + hold + "rm /tmp/f; touch /tmp/g", "without a free inode"},
		{"touch /c /d; mount --bind /c /d; rm /c; mkdir /c", `"/c" mounted at "/d"`},
		{"cd /dev/shm; " + long, "/dev/shm/nnn"},
		{"mount -t tmpfs none /tmp; cd /tmp; " + long, "/tmp/nnn"},
	} {
		s.sh("web", "echo one >/dev/shm/data; "+c.script)
		r, err := s.CLI(s.ctx, "check", "web")
		harness.Check(s.t, err)
		s.contains(r.Stdout, c.want)
		s.refused(c.want, "suspend web")
		s.refused(c.want, "snapshot create web a --memory")
		s.equal("its memory", s.sh("web", "cat /dev/shm/data"), "one")
		s.run(0, "stop web --force")
		s.run(0, "start web")
	}
}

func testShmSize(s site) {
	const size = `echo $(($(stat -fc '%b * %S' /dev/shm) >> 20))`
	s.small("web")
	s.equal("with --ram 64M", s.sh("web", size), "64")
	s.run(0, "set web --ram 300M --cpus 1")
	s.equal("with --ram 300M", s.sh("web", size), "150")
	s.run(0, "restart web")
	s.equal("after a restart", s.sh("web", size), "150")
	s.sh("web", "yes | head -c 100000000 >/dev/shm/big")
	s.everyWay("web", size+"; md5sum /dev/shm/big")

	s.run(0, "set web --ram 140M")
	s.equal("with more files than half of its RAM", s.sh("web", size), "95")
	s.run(0, "suspend web")
	s.run(0, "resume web")
	s.equal("after a resume", s.sh("web", size), "95")
	s.run(0, "set web --ram unlimited")
	s.equal("without a limit", s.sh("web", size), s.host("awk", `/^MemTotal/ { printf "%d", $2 / 2048 }`, "/proc/meminfo"))
}

// More processes than the page server's socket takes single answers for, and than copies of CRIU fit into the RAM.
func testManyProcesses(s site) {
	s.small("web")
	s.run(0, "set web --ram 128M --cpus 1")
	s.sh("web", "for i in $(seq 350); do setsid sleep 9999 </dev/null >/dev/null 2>&1 & done; until [ $(pidof sleep | wc -w) = 350 ]; do sleep 1; done")
	s.run(0, "migrate web --to n2 --mode precopy --max-downtime 5m")
	s.equal("its processes", s.sh("web", "pidof sleep | wc -w"), "350")
}

func testResumeAtProcessLimit(s site) {
	s.small("web")
	s.sh("web", "for i in $(seq 30); do setsid sleep 9999 </dev/null >/dev/null 2>&1 & done; until [ $(pidof sleep | wc -w) = 30 ]; do :; done")
	s.run(0, "set web --numproc 31")
	s.run(0, "suspend web")
	s.run(0, "resume web")
	if r, err := s.CLI(s.ctx, "exec", "web", "--", "sh", "-c", "true | true"); err != nil || r.Code == 0 {
		s.t.Fatalf("its limit is not in force: %+v, %v", r, err)
	}
	s.run(0, "set web --numproc 100")
	s.holds("web", "one", "one")
}

func testPowerLossInSuspend(s site) {
	s.small("web")
	s.sh("web", "sync")
	trap := s.trap("n1", failpoint.HostArchive.Before(), failpoint.Kill)
	wait := s.start("suspend web")
	harness.Check(s.t, trap.Wait(s.ctx))
	harness.Check(s.t, s.Lab.Poweroff("n1"))
	s.revive("n1")
	s.contains(wait(4), "its processes ended before their memory was saved")
	s.awaitRecord("web", "its boot", func(c cluster.Container) bool { return c.Epoch > 1 && c.State == cluster.ContainerRunning })
	s.holds("web", "one", "none")
}
