package vm

import (
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func agentRestart(t *testing.T, g *guest) {
	const files = "{cgroup.controllers,cpu.max,memory.max,pids.max}"
	h, _ := g.hosts(t)
	before := g.cgroupFile(t, files)
	h.sh(t, "systemctl daemon-reload")
	h.restartAgent(t)
	equal(t, "controllers and limits", g.cgroupFile(t, files), before)
	equal(t, "exec", g.sh(t, "echo managed"), "managed")
}

func secondAgent(t *testing.T, g *guest) {
	h, _ := g.hosts(t)
	refused(t, "another agent (pid", h.ssh, "vznode --listen :7720 --gossip-listen :7721 --masters "+masters)
}

func probeRetry(t *testing.T, g *guest) {
	h, _ := g.hosts(t)
	h.sh(t, "chmod -x /opt/vz/criu/bin/criu; systemctl restart vznode")
	eventually(t, "verify names the node", func() bool { return g.lab.verifyFinds("no-live-migration") })
	starts := h.node().AgentStarts
	h.sh(t, "chmod +x /opt/vz/criu/bin/criu")
	h.waitAgent(t, 0)
	equal(t, "agent starts", h.node().AgentStarts, starts)
}

// adoption starts the container from an agent that runs without the shipped units, and then switches to them.
func adoption(t *testing.T, g *guest, h *host) {
	g.do(t, "stop")
	if g.record(t).Node != h.name {
		g.move(t)
	}
	agent, starts := "vznode", h.node().AgentStarts
	if *oldAgent != "" {
		agent = "/root/old-agent"
	}
	h.sh(t, "systemctl stop vznode; systemd-run --unit old-agent -p KillMode=process "+agent+" --masters "+masters)
	h.waitAgent(t, starts)
	g.do(t, "start")
	c := g.connect(t)
	h.sh(t, "systemctl stop old-agent")
	h.restartAgent(t)
	old := "/sys/fs/cgroup/vzcluster/" + g.ctid
	g.do(t, "set", "--numproc=41")
	eventually(t, "the limit is applied", func() bool { return h.sh(t, "cat "+old+"/pids.max") == "41" })
	g.move(t)
	c.alive(t)
	equal(t, "pids.max", g.cgroupFile(t, "pids.max"), "41")
	h.sh(t, "test ! -e "+old)
}

// cleanReboot relies on the guest's shutdown script, which logs only if the network is still up.
func cleanReboot(t *testing.T, g *guest) {
	h, _ := g.hosts(t)
	for _, before := range []string{"true", "systemctl stop vznode"} {
		g.sh(t, "rm -f /shutdowns")
		starts := h.node().AgentStarts
		h.sh(t, before)
		h.reboot(t, debian13)
		h.waitAgent(t, starts)
		g.connect(t).Close()
		eventually(t, "it is reported as running", func() bool { return g.record(t).State == cluster.ContainerRunning })
		equal(t, "shutdowns after '"+before+"'", g.sh(t, "cat /shutdowns"), "clean")
	}
}

// guardFences pauses the agent, so that only the guard can stop the container.
func guardFences(t *testing.T, l *lab, n1, n2 *host) {
	for _, h := range l.hosts {
		h.addFlags(t, "--shared-storage shared=/mnt")
	}
	g := l.create(t, "102", "busybox", "--ram=64M", "--storage=shared", "--ha=yes", "--start")
	g.sh(t, "echo before >/note")
	n1.sh(t, "systemctl kill --kill-whom=main -s STOP vznode; until grep -q 'frozen 1' "+g.cgroup()+"/cgroup.events; do sleep 0.5; done")
	eventually(t, "it fails over", func() bool { return g.record(t).Node == n2.name })
	n1.sh(t, "grep 'populated 0' "+g.cgroup()+"/cgroup.events; systemctl kill --kill-whom=main -s CONT vznode")
	eventually(t, "it runs", func() bool { return g.record(t).State == cluster.ContainerRunning })
	equal(t, "its file", g.sh(t, "cat /note"), "before")
	eventually(t, "n1 drops its copy", func() bool { return n1.succeeds("test ! -e " + g.cgroup()) })
	g.do(t, "destroy", "--force")
}

func evacuateAtShutdown(t *testing.T, g *guest) {
	from, to := g.hosts(t)
	c := g.connect(t)
	from.addFlags(t, "--shutdown-action evacuate")
	from.shutDown(t)
	equal(t, "node", g.record(t).Node, to.name)
	equal(t, "state", from.node().Maintenance.State, cluster.NodeDrained)
	c.alive(t)
}
