package vm

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// sharedGuest is an unprivileged container that keeps a ledger on shared storage.
type sharedGuest struct {
	*guest
	storage string
	witness *witness
}

func (g sharedGuest) onNFS() bool { return strings.HasPrefix(g.storage, "nfs") }

// dir is the container's directory on both hosts.
func (g sharedGuest) dir() string { return "/srv/" + g.storage + "/" + g.ctid }

// importLedger makes the template ledger: busybox with a counter, testdata/ledger.c, an ACL and a capability.
func (l *lab) importLedger() {
	t, root := l.t, l.path("disks", "ledger")
	write(t, root+"/bin/count", countScript, 0o755)
	run(t, "tar", "-C", root, "-xf", cacheDir+"/templates/busybox.tar")
	write(t, root+"/etc/inittab", "::respawn:"+countServer+"\n::once:/bin/ledger "+outsideIP+" "+witnessPort+"\n", 0o644)
	run(t, "gcc", "-static", "-o", root+"/bin/ledger", "testdata/ledger.c")
	// The shell finds its applets without their links.
	run(t, "sh", "-ec", `cd "$0"; find . -type l ! -name sh ! -name init -delete; mkdir data
		echo granted >acl; echo secret >secret; chmod 600 acl secret; setfacl -m u:65534:r acl
		cp bin/busybox cat; setcap cap_net_raw=ep cat; tar --xattrs --xattrs-include='*' -cf "$0.tar" .`, root)
	run(t, l.ctl, "template", "import", "ledger", root+".tar")
}

// TestSharedStorage runs containers on NFS 3, NFS 4.2 and CephFS, with the kernel's clients. They share the hosts, and so each failure.
func TestSharedStorage(t *testing.T) {
	l, _, _ := newCluster(t, debian13)
	defer l.finish()
	l.startServers()
	l.seed(l.importLedger)
	l.boot(debian13)
	for _, h := range l.hosts {
		h.calmGuard(t)
	}
	w := newWitness(t)
	var all []sharedGuest
	for i, storage := range []string{"nfs3", "nfs4", "ceph"} {
		passes(t, storage+": create keeps an ACL and a capability, or says that it has not", func(t *testing.T) {
			g := sharedGuest{l.create(t, fmt.Sprint(101+i), "ledger", "--ram=64M", "--storage", storage, "--volume=data,mp=/data,size=64M"), storage, w}
			started := run(t, "sh", "-c", l.ctl+" start "+g.ctid+" 2>&1")
			all = append(all, g)
			templateAttributes(t, g)
			equal(t, "root can chown", g.sh(t, ": >/given; chown nobody /given && echo yes || true") == "yes", !g.onNFS())
			equal(t, "start warns of that: "+started, strings.Contains(started, "--privileged"), g.onNFS())
		})
	}
	each := func(storages, name string, f func(*testing.T, sharedGuest)) {
		for _, g := range all {
			if strings.HasPrefix(g.storage, storages) {
				passes(t, g.storage+": "+name, func(t *testing.T) { f(t, g) })
			}
		}
	}
	each("", "a live migration there and back shows nothing stale", thereAndBack)
	each("nfs", "what the target could not open is refused before the freeze", unopenableFiles)
	each("nfs", "a file that is deleted just before the freeze is not lost", lateDeletion)
	each("ceph", "deleted files and those of other users stay open", deletedFiles)
	check(t, "failover when the owner loses the masters, and keeps the storage", func(t *testing.T) {
		failOver(t, all, func(h *host) func() {
			run(t, "nft", "add table ip cut; add chain ip cut in { type filter hook input priority 0; }; add rule ip cut in ip saddr "+h.ip+" th dport 7100-7302 drop")
			return func() { run(t, "nft", "delete table ip cut") }
		})
	})
	check(t, "failover when the owner loses power", func(t *testing.T) {
		failOver(t, all, func(h *host) func() {
			_, _ = try(h.ssh, "-O", "exit")
			h.qemu.stop(syscall.SIGKILL)
			return func() { h.powerOn(t, debian13) }
		})
	})
	check(t, "failover when the owner loses its whole network, and its watchdog resets it", func(t *testing.T) {
		h, _ := all[0].hosts(t)
		h.sh(t, "modprobe softdog")
		h.addFlags(t, "--watchdog /dev/watchdog")
		h.sh(t, "sed -i 's| --watchdog.*||' /etc/vzcluster/vznode.conf; sync") // for this boot only
		// A guard keeps the flags that it was started with.
		h.sh(t, "kill -9 $(pgrep -f '[g]uard --dir'); until grep -qx active /sys/class/watchdog/watchdog0/state; do sleep 1; done")
		failOver(t, all, func(h *host) func() {
			_, _ = try(h.ssh, "-O", "exit")
			run(t, "ip", "link", "set", h.name, "nomaster")
			eventually(t, "a container is given away", func() bool { return all[0].record(t).Node != h.name })
			equal(t, "the host has been reset by then", h.qemu.exited(), true)
			return func() {
				run(t, "ip", "link", "set", h.name, "master", "lab")
				h.powerOn(t, debian13)
			}
		})
	})
	each("", "migrate --storage brings a container that keeps its rights", func(t *testing.T, g sharedGuest) { changeStorage(t, l, g.storage, w) })
	each("", "snapshots and clones have the files", snapshotAndClone)
	each("nfs", "a restart on the former host shows nothing stale", restartBack)
	check(t, "destroy leaves no file", func(t *testing.T) {
		for _, g := range all {
			h, _ := g.hosts(t)
			g.do(t, "destroy", "--force")
			equal(t, "files on "+g.storage, h.sh(t, "cd /srv/"+g.storage+"; find ! -type d"), "./storage-id")
		}
	})
}

// failOver gathers the containers on one host, and has fail strike it. fail returns the repair.
func failOver(t *testing.T, all []sharedGuest, fail func(*host) (repair func())) {
	from, to := all[0].hosts(t)
	var boots []int
	for _, g := range all {
		if g.record(t).Node != from.name {
			g.move(t)
		}
		g.do(t, "set", "--ha=yes")
		boots = append(boots, g.witness.audit(t, g.guest))
	}
	bootedOnce := func() {
		for i, g := range all {
			eventually(t, g.ctid+" runs on "+to.name, func() bool {
				r := g.record(t)
				return r.Node == to.name && r.State == cluster.ContainerRunning
			})
			equal(t, "boots on "+g.storage, g.witness.audit(t, g.guest), boots[i]+1)
		}
	}
	repair := fail(from)
	bootedOnce()
	repair()
	from.waitSSH(t)
	from.waitAgent(t, 0)
	from.calmGuard(t)
	for _, g := range all {
		eventually(t, from.name+" drops its copy", func() bool { return from.succeeds("test ! -e " + g.cgroup() + " -a ! -L /vz/private/" + g.ctid) })
	}
	bootedOnce()
}

// calmGuard takes real-time priority from the guard, with which its timers would ignore [host.slacken].
func (h *host) calmGuard(t *testing.T) {
	h.sh(t, "for pid in $(pgrep -f '[g]uard --dir'); do chrt --all-tasks --other --pid 0 $pid; done")
}
