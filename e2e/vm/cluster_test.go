package vm

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/criu/criutest"
)

const (
	masters = outsideIP + ":7100," + outsideIP + ":7200," + outsideIP + ":7300"
	// delegated is the cgroup that the shipped units give to containers.
	delegated  = "/sys/fs/cgroup/machine.slice/vzcluster-containers.service"
	failpoints = "/run/failpoints"
)

// newCluster starts three masters and prepares two nodes, which are not yet booted.
func newCluster(t *testing.T, release string) (l *lab, n1, n2 *host) {
	l = newLab(t)
	l.ctl = l.script("vzctl-cluster", binDir+"/vzctl-cluster --yes --config "+l.path("context"))
	run(t, binDir+"/vzmaster", "init", "--id=m1", "--identity-dir", l.path("disks", "m1.id"), "--context", l.path("context"), "--masters", masters,
		"--token-dir", l.dir, "--join-masters=m2,m3", "--join-nodes=n1,n2")
	for i := 1; i <= 3; i++ {
		id, addr, first := fmt.Sprint("m", i), fmt.Sprintf("%s:7%d0", outsideIP, i), "--bootstrap"
		argv := []string{binDir + "/vzmaster", "--id", id, "--identity-dir", l.path("disks", id+".id"), "--data-dir", l.path("disks", id),
			"--listen", addr + "0", "--raft-listen", addr + "1", "--gossip-listen", addr + "2", "--disk-limit=5m",
			"--report-period=4s", "--lease=45s", "--fence-grace=10s", "--prepare-timeout=4m", "--switch-timeout=4m", "--finish-timeout=4m"}
		if i > 1 {
			argv, first = append(argv, "--join", outsideIP+":7100"), "--token-file="+l.path(id+".token")
		}
		spawn(t, l.path(id+".log"), append(argv, first)...)
	}
	return l, l.addNode(release), l.addNode(release)
}

// addNode prepares a host as docs/operating.md describes, with an agent that has failpoints.
func (l *lab) addNode(release string) *host {
	h := l.addHost(release)
	h.install(binDir+"/failpoints/vznode", "/usr/sbin/vznode")
	h.install(binDir+"/failpoints/vznode-helper", "/usr/sbin/vznode-helper")
	h.install(criutest.Own(l.t), "/opt/vz/criu/bin/criu")
	for _, unit := range []string{"vznode.service", "vzcluster-containers.service"} {
		run(l.t, "cp", filepath.Join(repo, "packaging/systemd", unit), h.root+"/usr/lib/systemd/system")
	}
	run(l.t, "chroot", h.root, "systemctl", "enable", "vznode")
	h.install(l.path(h.name+".token"), "/root/token")
	h.put("/etc/vzcluster/vznode.conf", "VZ_FAILPOINTS="+failpoints+"\nVZNODE_OPTS=--token-file /root/token --masters "+masters+"\n")
	h.bridge("vzbr0")
	return h
}

// bridge puts the host's link and address into a bridge, in place of any other, before the first boot.
func (h *host) bridge(name string) {
	h.put("/etc/systemd/network/bridge.netdev", "[NetDev]\nName="+name+"\nKind=bridge\nMACAddress="+h.mac()+"\n")
	h.put("/etc/systemd/network/eth0.network", "[Match]\nName=eth0\n[Network]\nBridge="+name+"\n")
	h.put("/etc/systemd/network/bridge.network", "[Match]\nName="+name+"\n[Network]\nLinkLocalAddressing=no\nAddress="+h.ip+"/24\n")
}

// addFlags restarts the agent with more flags.
func (h *host) addFlags(t *testing.T, flags string) {
	t.Helper()
	h.sh(t, "sed -i '/^VZNODE_OPTS/s|$| "+flags+"|' /etc/vzcluster/vznode.conf")
	h.restartAgent(t)
}

// seed imports templates and calls create, while n1's agent runs natively on the files of its future disk.
func (l *lab) seed(create func(), templates ...string) {
	t, n1 := l.t, l.hosts[0]
	run(t, "ip", "link", "add", "vzbr0", "up", "type", "bridge") // a node without its bridge takes no container
	defer run(t, "ip", "link", "del", "vzbr0")
	agent := spawn(t, l.path("seed.log"), binDir+"/failpoints/vznode", "--name=n1", "--masters", masters, "--token-file", l.path("n1.token"),
		"--data-dir", n1.root+"/vz", "--run-dir", l.path("disks", "run"), "--cgroup-parent=vzvm-seed")
	n1.waitAgent(t, 0)
	for _, name := range templates {
		run(t, l.ctl, "template", "import", name, l.trimmedTemplate(name))
	}
	create()
	agent.stop(syscall.SIGTERM)
	run(t, "umount", "--lazy", l.path("disks", "run"))
	for _, h := range l.hosts[1:] {
		run(t, "mkdir", h.root+"/vz")
		run(t, "cp", "-a", n1.root+"/vz/template", h.root+"/vz")
	}
}

// boot starts all nodes with the kernel of a release, or each with its own.
func (l *lab) boot(kernels ...string) {
	var starts []uint64
	for i, h := range l.hosts {
		starts = append(starts, h.node().AgentStarts)
		h.powerOn(l.t, kernels[i%len(kernels)])
	}
	for i, h := range l.hosts {
		h.waitSSH(l.t)
		h.waitAgent(l.t, starts[i])
		f := h.node().Info.Features
		fmt.Printf("%s: %s runs Linux %s, cgroup %s, CRIU %s\n", l.t.Name(), h.name, f.Kernel, f.Cgroup, f.CRIU)
		equal(l.t, "cgroup mode", f.Cgroup, "v2")
	}
}

// node is the host's record; empty if there is none yet.
func (h *host) node() (n cluster.Node) {
	if out, err := try(h.lab.ctl, "-j", "node", "show", h.name); err == nil {
		_ = json.Unmarshal([]byte(out), &n)
	}
	return n
}

// waitAgent waits until the agent has started more often than before, and can migrate.
func (h *host) waitAgent(t *testing.T, before uint64) {
	t.Helper()
	eventually(t, h.name+" is online", func() bool {
		n := h.node()
		return n.State == cluster.NodeOnline && n.AgentStarts > before && n.Info.Features.CRIU != ""
	})
}

func (h *host) restartAgent(t *testing.T) {
	t.Helper()
	before := h.node().AgentStarts
	h.sh(t, "systemctl restart vznode")
	h.waitAgent(t, before)
}

// arm sets a failpoint of the agent (see failpoint.Dir), and returns the file that appears when it is reached.
func (h *host) arm(t *testing.T, point, action string) string {
	t.Helper()
	h.sh(t, fmt.Sprintf("mkdir -p %s; cd %[1]s; rm -f '%[2]s@!'; printf %[3]s >.new; mv .new '%[2]s@#1'", failpoints, point, action))
	return fmt.Sprintf("'%s/%s@!'", failpoints, point)
}

func query[T any](t *testing.T, l *lab, args ...string) (v T) {
	t.Helper()
	must(t, json.Unmarshal([]byte(run(t, append([]string{l.ctl, "-j"}, args...)...)), &v))
	return v
}

// verifyFinds tells whether the output of verify contains text.
func (l *lab) verifyFinds(text string) bool {
	out, _ := try(l.ctl, "-j", "verify") // fails if it finds a problem
	return strings.Contains(out, text)
}
