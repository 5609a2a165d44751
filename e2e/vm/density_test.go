package vm

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// leanTemplate cuts Debian 13 down to systemd, journald and their libraries, and returns the archive. Path units stand in for the services of
// a stock guest: each holds an inotify instance, and fails without one.
func (l *lab) leanTemplate() string {
	t, full, lean := l.t, l.path("disks", "full"), l.path("disks", "lean.tar")
	const programs = "/usr/lib/systemd/systemd /usr/lib/systemd/systemd-executor /usr/lib/systemd/systemd-journald /usr/bin/systemctl"
	const units = "usr/lib/systemd/system"
	run(t, "mkdir", full)
	run(t, "tar", "-xf", cacheDir+"/templates/"+debian13+"-systemd.tar", "-C", full)
	libraries := regexp.MustCompile(`/\S+\.so\S*`).FindAllString(run(t, "chroot", full, "sh", "-c", "ldd "+programs), -1)
	run(t, "chroot", full, "sh", "-ec", `mkdir -p /out/usr/lib /out/usr/lib64 /out/usr/sbin; cd /out; mkdir proc sys dev run tmp var root
		ln -s usr/lib usr/lib64 usr/bin usr/sbin .; ln -s ../lib/systemd/systemd usr/sbin/init
		cp -Lu --parents `+programs+" "+strings.Join(libraries, " ")+` /etc/passwd /etc/group /etc/os-release .
		cp -P --parents /`+units+`/*.target /`+units+`/systemd-journald.s* /`+units+`/systemd-halt.service .; : >etc/machine-id`)
	wants := full + "/out/" + units + "/multi-user.target.wants"
	run(t, "mkdir", wants)
	must(t, os.Symlink("../systemd-journald.service", wants+"/systemd-journald.service"))
	for i := range 3 {
		name := fmt.Sprint("watch", i)
		write(t, wants+"/../"+name+".path", "[Path]\nPathExists=/run/"+name+"\nUnit=systemd-journald.service\n[Unit]\nDefaultDependencies=no\n", 0o644)
		must(t, os.Symlink("../"+name+".path", wants+"/"+name+".path"))
	}
	run(t, "tar", "-cf", lean, "-C", full+"/out", ".")
	return lean
}

// sharePrograms links the files below /usr of a seeded container to those of another. QEMU then translates each program once, not once for each guest.
func (g *guest) sharePrograms(with *guest) {
	private := g.lab.hosts[0].root + "/vz/private/"
	must(g.lab.t, fs.WalkDir(os.DirFS(private+g.ctid), "usr", func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		own := filepath.Join(private, g.ctid, path)
		if err := os.Remove(own); err != nil {
			return err
		}
		return os.Link(filepath.Join(private, with.ctid, path), own)
	}))
}

// systemState asks from the host, which is cheaper to emulate than an exec. It is empty while systemd does not answer.
func (g *guest) systemState(h *host) string {
	out, _ := try(h.ssh, "nsenter -a -t $(head -n1 "+g.cgroup()+"/init.scope/cgroup.procs) systemctl is-system-running --wait")
	return strings.TrimPrefix(out, "offline")
}

// TestHundredGuests fills a Debian 13 host that has nothing but the package to raise the kernel's limits.
func TestHundredGuests(t *testing.T) {
	l, n1, _ := newCluster(t, debian13)
	l.hosts, n1.memory = l.hosts[:1], "6144"
	defer l.finish()
	n1.slacken("vznode")
	var guests []*guest
	l.seed(func() {
		run(t, l.ctl, "template", "import", "lean", l.leanTemplate())
		for i := range 100 {
			guests = append(guests, l.create(t, strconv.Itoa(101+i), "lean", "--ram=48M", "--cpus=0.02", "--cpus=unlimited", "--diskspace=100M"))
			if i > 0 {
				guests[i].sharePrograms(guests[0])
			}
		}
	})
	run(t, "cp", "-rL", repo+"/dist", n1.root+"/root")
	l.boot(debian13)
	const verdict = "vznode check | grep 'kernel limits'"
	check(t, "vznode check warns of the kernel's default limits", func(t *testing.T) {
		n1.sh(t, verdict+" | grep '^warn.*max_user_instances is 128,'")
	})
	check(t, "the package raises the limits, lowers none, and leaves the administrator's", func(t *testing.T) {
		starts := n1.node().AgentStarts
		n1.sh(t, "sysctl fs.aio-max-nr=2000000 kernel.pty.max=6000; printf 'kernel.pty.max=5000\nfs.fanotify.max_user_groups=200\n' >/etc/sysctl.d/10-own.conf; dpkg -i dist/*.deb")
		n1.waitAgent(t, starts)
		equal(t, "limits", n1.sh(t, "sysctl -n fs.inotify.max_user_instances fs.aio-max-nr kernel.pty.max fs.fanotify.max_user_groups"), "65536\n2000000\n6000\n200")
	})
	check(t, "after a reboot the limits are the package's", func(t *testing.T) {
		starts := n1.node().AgentStarts
		n1.sh(t, "rm /etc/sysctl.d/10-own.conf")
		n1.reboot(t, debian13)
		n1.waitAgent(t, starts)
		n1.sh(t, verdict+" | grep '^ok.*raised$'")
	})
	for n := 10; n <= len(guests); n += 10 {
		check(t, fmt.Sprint(n, " systemd guests have booted to running"), func(t *testing.T) {
			for _, g := range guests[n-10 : n] {
				g.do(t, "start")
				var state string
				eventually(t, g.ctid+" has booted", func() bool { state = g.systemState(n1); return state != "" })
				equal(t, "the state of "+g.ctid, state, "running")
			}
		})
	}
	check(t, "all run at once, with more inotify instances than the default allows", func(t *testing.T) {
		equal(t, "guests with a journald", n1.sh(t, "cat "+delegated+"/*/system.slice/systemd-journald.service/cgroup.procs | wc -l"), "100")
		instances, err := strconv.Atoi(n1.sh(t, "find $(sed 's|.*|/proc/&/fd|' "+delegated+"/*/init.scope/cgroup.procs) -lname anon_inode:inotify | wc -l"))
		must(t, err)
		fmt.Printf("%s: the guests hold %d inotify instances\n", t.Name(), instances)
		equal(t, "more than 128 instances", instances > 128, true)
		for _, g := range []*guest{guests[0], guests[99]} {
			g.do(t, "exec", "--", "systemctl", "restart", "watch0.path")
			equal(t, "the state of "+g.ctid, g.do(t, "exec", "--", "systemctl", "is-system-running"), "running")
		}
	})
}

// messageQueues has two users make the nine queues that the default limit allows each. The host's root is charged for them as it is for two guests.
func messageQueues(t *testing.T, g *guest) {
	equal(t, "the limits of init and of exec", g.sh(t, "awk '/msgqueue/ {print $4, $5}' /proc/1/limits /proc/self/limits"), "819200 819200\n819200 819200")
	g.sh(t, "mkdir /mq; mount -t mqueue mqueue /mq; cd /mq; touch $(seq 9); su nobody -s /bin/sh -c 'touch $(seq 11 19)'; rm *; cd /; umount /mq; rmdir /mq")
}
