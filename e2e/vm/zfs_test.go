package vm

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/internal/randomtree"
	"github.com/vzcluster/vzcluster/internal/shell"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// zfsLab has a host like one of Proxmox, and one with ext4.
type zfsLab struct {
	*lab
	zfs, ext4 *host
	tree      randomtree.Tree // both hosts have it at the same path, and it is the template "tree"
}

// fewRounds spares a migration the attempts to reach a downtime that emulated hosts cannot.
const fewRounds = "--max-downtime=3m"

// TestZFS has n1 with /vz on OpenZFS, a bridge vmbr0, a stateful firewall and LXC. n2 has /vz on ext4.
func TestZFS(t *testing.T) {
	l, n1, n2 := newCluster(t, debian13ZFS)
	defer l.finish()
	z := &zfsLab{lab: l, zfs: n1, ext4: n2}
	z.prepare(t)

	check(t, "vznode check names each wrong property, and its remedies work", z.properties)
	passes(t, "a dataset that folds names takes no container", z.foldedNames)
	n1.sh(t, "systemctl enable vznode")
	n1.restartAgent(t)
	for i, layout := range []string{"dir", "image"} {
		passes(t, "random trees stay whole in the layout "+layout, func(t *testing.T) { z.journey(t, fmt.Sprint(110+i), layout) })
	}
	passes(t, "a busy file is copied without a commit of the pool for each piece", z.busyFile)
	passes(t, "a container of the host's LXC is imported", z.importFromLXC)
	check(t, "with the manual's datasets, a full pool changes nothing, and containers on a full dataset stop, start and leave", z.fullPool)
	passes(t, "both layouts survive a power failure right after a move", z.powerFailure)
}

// prepare boots the hosts. n1 has a pool, and no agent yet.
func (z *zfsLab) prepare(t *testing.T) {
	h, disk := z.zfs, z.path("disks", "tree.img")
	counter, root := z.path("disks", "counter"), z.path("disks", "tree")
	run(t, "sh", "-ec", `mkdir "$1" "$2"; tar -xpf "$0" -C "$1"; truncate -s 256M "$3"; mkfs.ext4 -q "$3"; mount -o loop "$3" "$2"`, cacheDir+"/templates/busybox.tar", counter, root, disk)
	write(t, counter+"/bin/count", countScript, 0o755)
	write(t, counter+"/etc/inittab", "::respawn:"+countServer+"\n", 0o644)
	run(t, "cp", "-a", counter, root+"/root")
	run(t, "gcc", "-static", "-o", counter+"/bin/zfsguest", "testdata/zfsguest.c")
	seed := randomtree.Seed()
	t.Log("seed", seed)
	z.tree = randomtree.Grow(t, rand.New(rand.NewPCG(seed, 0)), root+"/root")
	z.tree.Root = "/tree/root"
	run(t, "mount", "-o", "remount,ro", root)
	defer run(t, "umount", root)
	for _, h := range z.hosts {
		run(t, "cp", disk, h.root)
		run(t, "sh", "-c", "echo /tree.img /tree ext4 loop,ro 0 0 >>"+h.root+"/etc/fstab")
	}

	kernels, _ := filepath.Glob(h.root + "/usr/lib/modules/*")
	run(t, "cp", cacheDir+"/vm/zfs-modules/spl.ko", cacheDir+"/vm/zfs-modules/zfs.ko", kernels[0])
	run(t, "depmod", "-b", h.root, filepath.Base(kernels[0]))
	h.secondDisk = z.path("disks", "pool.img")
	run(t, "truncate", "--size=8G", h.secondDisk)
	h.bridge("vmbr0")
	run(t, "sed", "-i", "/^VZNODE_OPTS/s/$/ --bridge vmbr0/", h.root+"/etc/vzcluster/vznode.conf")
	run(t, "cp", "-a", counter, h.root+"/counter")
	h.put("/etc/modules-load.d/lab.conf", "br_netfilter\n")
	h.put("/etc/systemd/system/firewall.service", "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=iptables -A FORWARD -m conntrack --ctstate INVALID -j DROP\n"+
		"ExecStart=iptables -A FORWARD -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT\n[Install]\nWantedBy=multi-user.target\n")
	run(t, "chroot", h.root, "sh", "-c", "systemctl enable firewall && systemctl disable vznode")
	for _, h := range z.hosts {
		h.powerOn(t, debian13ZFS)
	}
	h.waitSSH(t)
	fmt.Println(t.Name()+":", h.sh(t, "modprobe zfs; zpool create -o ashift=12 tank /dev/vdb; echo Linux $(uname -r), $(zfs version), LXC $(lxc-start --version)"))
	z.ext4.waitSSH(t)
	z.ext4.waitAgent(t, 0)
	run(t, z.ctl, "template", "import", "counter", counter)
	run(t, z.ctl, "template", "import", "tree", root+"/root")
}

// findings returns the properties that vznode check names, and the remedies.
func (z *zfsLab) findings(t *testing.T) (properties string, remedies []string) {
	out := z.zfs.sh(t, "vznode check || true")
	for _, m := range regexp.MustCompile(`(?m)^(?:warn|fail) +zfs +\S+ has (\S+): .*\n +remedy: (.*)`).FindAllStringSubmatch(out, -1) {
		properties, remedies = strings.TrimSpace(properties+" "+m[1]), append(remedies, m[2])
	}
	return properties, remedies
}

func (z *zfsLab) properties(t *testing.T) {
	z.zfs.sh(t, "zfs create -o mountpoint=/vz tank/vz; zfs set xattr=off devices=off exec=off setuid=off sync=disabled readonly=on tank/vz")
	wrong, remedies := z.findings(t)
	equal(t, "wrong properties", wrong, "acltype=off xattr=off devices=off exec=off setuid=off readonly=on sync=disabled usedbyrefreservation=0")
	z.zfs.sh(t, strings.Join(remedies, "; "))
	out := z.zfs.sh(t, "vznode check")
	equal(t, "mended in "+out, strings.Count(out, "tank/vz has suitable properties"), 1)
}

// foldedNames has the roots on a dataset of their own, on which the second of two files would replace the first.
func (z *zfsLab) foldedNames(t *testing.T) {
	h := z.zfs
	for property, want := range map[string]string{"casesensitivity=insensitive": "casesensitivity=insensitive", "normalization=formD": "normalization=formD utf8only=on"} {
		t.Run(property, func(t *testing.T) {
			h.sh(t, "zfs create -o "+property+" tank/vz/private")
			t.Cleanup(func() {
				h.sh(t, "systemctl stop vznode; zfs destroy -r tank/vz/private; rm -f /vz/lib/private-is-mounted")
			})
			h.restartAgent(t)
			wrong, remedies := z.findings(t)
			equal(t, "wrong properties", wrong, want)
			g := z.start(t, "101", "counter", z.ext4)
			const create = `touch a A $'caf\303\251' $'cafe\314\201'`
			z.ext4.sh(t, "cd /vz/private/"+g.ctid+"; "+create)
			if _, err := try(z.ctl, "migrate", g.ctid, "--to", h.name); err == nil || !strings.Contains(err.Error(), "as one file") {
				t.Errorf("its files are %q after a migration with the error %v", g.sh(t, "cd /; echo ? caf*"), err)
			}
			refused(t, "as one file", z.ctl, "migrate", g.ctid, "--dry-run")
			equal(t, "verify finds it", z.verifyFinds("disk-unfit"), true)
			refused(t, "as one file", z.ctl, "create", z.temporary(t, "102").ctid, "--on", h.name, "--ostemplate", "counter")
			_, remedy, _ := strings.Cut(remedies[0], ": ")
			h.sh(t, strings.Replace(remedy, "POOL/NAME", "tank/vz/private/new", 1)+"; cd /vz/private/new; "+create+` $'\377'; test $(ls | wc -l) = 5`)
		})
	}
}

// start makes a running container that goes with the check.
func (z *zfsLab) start(t *testing.T, ctid, template string, on *host, flags ...string) *guest {
	t.Helper()
	g := z.temporary(t, ctid)
	run(t, append([]string{z.ctl, "create", ctid, "--on", on.name, "--ostemplate", template, "--ipadd", g.ip + "/24", "--ram=128M", "--diskspace=256M", "--start"}, flags...)...)
	return g
}

func (z *zfsLab) temporary(t *testing.T, ctid string) *guest {
	t.Cleanup(func() {
		if _, err := try(z.ctl, "show", ctid); err == nil {
			run(t, z.ctl, "destroy", ctid, "--force")
		}
	})
	return &guest{z.lab, ctid, "192.0.2." + ctid}
}

// whole compares a container's files with the random tree.
func (z *zfsLab) whole(t *testing.T, g *guest, after string) {
	t.Helper()
	var words []string
	for _, arg := range z.tree.Compare(g.record(t).Container) {
		words = append(words, shell.Word(arg))
	}
	h, _ := g.hosts(t)
	if out := h.sh(t, strings.Join(words, " ")); out != "" {
		t.Fatalf("after %s, on %s:\n%.3000s", after, h.name, out)
	}
}

// journey takes the tree through each way into and out of ZFS.
func (z *zfsLab) journey(t *testing.T, ctid, layout string) {
	g := z.start(t, ctid, "tree", z.zfs, "--layout", layout)
	z.whole(t, g, "create")
	c := g.connect(t)
	defer c.Close()
	z.zfs.sh(t, "grep -q 'dst="+g.ip+" .*dport=6379' /proc/net/nf_conntrack") // the firewall follows it
	// A process writes all the while, through a name that is gone.
	g.background(t, "mkdir /open; cd /open; : >log; ln log gone; exec 3>>gone; rm gone; while echo $((i += 1)) >&3; do usleep 200000; done")
	for range 2 {
		g.move(t, fewRounds, "--mode=precopy", "--audit")
		c.alive(t)
		z.whole(t, g, "a live migration")
		equal(t, "lost writes", g.sh(t, `awk '$0 != NR {print NR; exit} END {if (!NR) print "all"}' /open/log`), "")
	}

	file, restored := z.path("disks", "backup"+ctid), z.temporary(t, "120")
	g.do(t, "backup", "--output", file)
	run(t, z.ctl, "restore-backup", file, "--as", restored.ctid, "--on", z.zfs.name, "--ipadd", restored.ip+"/24")
	z.whole(t, restored, "a backup")
	restored.do(t, "set", "--layout", map[string]string{"dir": "image", "image": "dir"}[layout])
	z.whole(t, restored, "a conversion")

	// The replica is on ext4, and after the move on ZFS.
	g.do(t, "set", "--replica", z.ext4.name, "--replica-interval=20s")
	for i := range 2 {
		g.replicated(t)
		g.sh(t, fmt.Sprintf("dd if=/dev/urandom of=/large bs=64k seek=%d count=16 conv=notrunc; md5sum /large >/sum", i*8))
		g.replicated(t)
		g.move(t, fewRounds)
		c.alive(t)
		g.sh(t, "md5sum -c /sum")
		z.whole(t, g, "a move to the replica")
	}
	g.do(t, "set", "--replica=none")

	run(t, z.ctl, "snapshot", "create", ctid, "whole")
	g.sh(t, "rm -r /way/joint/all; echo x >/way/joint/new")
	run(t, z.ctl, "snapshot", "restore", ctid, "whole")
	z.whole(t, g, "a snapshot")
}

// replicated waits until the replica has all that was written before the call.
func (g *guest) replicated(t *testing.T) {
	t.Helper()
	since := time.Now()
	eventually(t, "the replica is current", func() bool {
		asked := time.Now()
		s := query[struct {
			Status cluster.ReplicaStatus `json:"replica_status"`
		}](t, g.lab, "show", g.ctid).Status
		return s.Ready && s.Fault == "" && s.Age > 0 && asked.Add(-s.Age).After(since)
	})
}

// busyFile has a file that always has changes that the pool has not committed.
func (z *zfsLab) busyFile(t *testing.T) {
	g := z.start(t, "130", "counter", z.zfs)
	g.sh(t, "yes data | dd of=/busy bs=1M count=32 iflag=fullblock")
	g.background(t, "exec 3>>/busy; while echo $((i += 1)) >&3; do usleep 1000; done")
	const lost = `tail -c +33554433 /busy | awk '$0 != NR {print NR; exit} END {if (!NR) print "all"}'`

	commits := func() int {
		n, err := strconv.Atoi(z.zfs.sh(t, "awk 'END {print $1}' /proc/spl/kstat/zfs/tank/txgs"))
		must(t, err)
		return n
	}
	before, start := commits(), time.Now()
	g.move(t, fewRounds)
	forced := commits() - before - int(time.Since(start)/(5*time.Second)) // zfs_txg_timeout
	fmt.Printf("%s: the move forced %d commits\n", t.Name(), forced)
	equal(t, "lost writes", g.sh(t, lost), "")
	equal(t, "fewer commits than MiB", forced < 32, true)
}

// importFromLXC has the original on a dataset of its own, as Proxmox has. Its data is compressed to a fraction.
func (z *zfsLab) importFromLXC(t *testing.T) {
	g := z.temporary(t, "140")
	z.zfs.sh(t, `zfs create -o acltype=posix -o xattr=sa -o refquota=32M tank/subvol; cd /tank/subvol; cp -a /counter/. .
		yes text | head -c 40M >text; ln text link; chown -hR 900000:900000 .; setfacl -m u:901000:r text; setfattr -n user.note -v kept text; zfs set snapdir=visible tank/subvol
		echo root:900000:65536 | tee /etc/subuid >/etc/subgid; mkdir /var/lib/lxc/web
		printf 'lxc.%s\n' 'uts.name = web' 'rootfs.path = dir:/tank/subvol' 'idmap = u 0 900000 65536' 'idmap = g 0 900000 65536' 'mount.auto = proc sys' \
			'apparmor.profile = unchanged' 'start.auto = 1' 'signal.halt = SIGUSR2' 'cgroup2.memory.max = 128M' \
			'net.0.type = veth' 'net.0.link = vmbr0' 'net.0.flags = up' 'net.0.ipv4.address = `+g.ip+`/24' >/var/lib/lxc/web/config
		systemctl start lxc@web`)
	g.connect(t).Close()
	ssh, err := exec.LookPath("ssh")
	must(t, err)
	wrapper := z.script("bin/ssh", ssh+" "+strings.Join(z.sshCommand()[1:], " "))
	t.Log(run(t, "env", "PATH="+filepath.Dir(wrapper)+":"+os.Getenv("PATH"), z.ctl, "import", "--from", "ssh://root@"+z.zfs.ip+"/web", "--as", g.ctid, "--on", z.zfs.name, "--layout=dir"))
	equal(t, "the original", z.zfs.sh(t, "lxc-info -s -H -n web"), "STOPPED")
	g.sh(t, "test ! -e /.zfs")
	c := g.connect(t)
	defer c.Close()
	g.move(t, fewRounds)
	c.alive(t)
	const show = "md5sum text; stat -c %h link; getfattr --only-values -n user.note text; getfacl -cn text"
	want := strings.Replace(z.zfs.sh(t, "cd /tank/subvol; "+show), "user:901000:", fmt.Sprintf("user:%d:", g.record(t).IDBase+1000), 1)
	equal(t, "its files", z.ext4.sh(t, "cd /vz/private/"+g.ctid+"; "+show), want)
}

// fullPool gives the roots a dataset of their own, as docs/storage.md says.
func (z *zfsLab) fullPool(t *testing.T) {
	h := z.zfs
	h.sh(t, "systemctl stop vznode; rm -r /vz/private; zfs create -o refquota=2G -o refreservation=2G tank/vz/private")
	h.restartAgent(t)
	stays, leaves, image := z.start(t, "150", "counter", h), z.start(t, "151", "counter", h), z.start(t, "152", "counter", h, "--layout=image")
	fill := func(file string) {
		t.Helper()
		h.sh(t, "for i in 1 2; do dd if=/dev/urandom bs=128k 2>&1 >>"+file+" | grep -E 'No space left|quota exceeded'; zpool sync; done")
	}
	// Another dataset reserves nearly all, as the disk of a VM does.
	h.sh(t, "touch /tank/fill; zpool sync; zfs create -o refreservation=$(($(zfs get -Hpo value available tank) - (4 << 20))) tank/vm")
	fill("/tank/fill")
	image.sh(t, "dd if=/dev/urandom of=/data bs=1M count=4 conv=fsync")
	image.do(t, "stop", "--fast")
	h.restartAgent(t)
	equal(t, "capacity", h.node().Info.Capacity.DiskBytes, 2<<30)
	h.sh(t, "zfs destroy tank/vm; rm /tank/fill; zpool sync; zfs set refreservation=none tank/vz/private") // a smaller quota is quicker to fill

	c := leaves.connect(t)
	defer c.Close()
	h.sh(t, "touch /vz/private/150/fill; zfs set refquota=$(($(zfs get -Hpo value referenced tank/vz/private) + (2 << 20))) tank/vz/private")
	defer h.sh(t, "zfs set refquota=2G tank/vz/private")
	fill("/vz/private/150/fill")
	stays.do(t, "stop", "--fast")
	stays.do(t, "start")
	fill("/vz/private/150/fill")
	migrate := spawn(t, z.path("full.log"), z.ctl, "migrate", leaves.ctid, "--to", z.ext4.name, fewRounds)
	eventually(t, "it has left", func() bool { return migrate.exited() || strings.Contains(migrate.output(), "cleanup failed") })
	equal(t, "node after "+migrate.output(), leaves.record(t).Node, z.ext4.name)
	c.alive(t)
	h.sh(t, "zfs set refquota=2G tank/vz/private") // its old copy cannot be renamed until then
	eventually(t, "the migration ends", migrate.exited)
	equal(t, "exit code after "+migrate.output(), migrate.ProcessState.ExitCode(), 0)
}

func (z *zfsLab) powerFailure(t *testing.T) {
	h := z.zfs
	guests := []*guest{z.start(t, "160", "counter", z.ext4), z.start(t, "161", "counter", z.ext4, "--layout=image")}
	h.sh(t, "sync; echo 3600 >/sys/module/zfs/parameters/zfs_txg_timeout") // only what was synced is to be on the disk
	for _, g := range guests {
		g.sh(t, "dd if=/dev/urandom of=/data bs=1M count=1; md5sum /data >/sum")
		g.move(t, fewRounds)
	}
	starts := h.node().AgentStarts
	h.qemu.stop(syscall.SIGKILL)
	_, _ = try(h.ssh, "-O", "exit")
	h.powerOn(t, debian13ZFS)
	h.waitSSH(t)
	h.waitAgent(t, starts)
	for _, g := range guests {
		g.do(t, "start")
		g.sh(t, "md5sum -c /sum")
	}
}
