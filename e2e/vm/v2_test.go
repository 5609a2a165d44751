package vm

import (
	"os"
	"testing"
)

// TestCgroupV2 runs on two Debian 13 hosts. With -short it ends after the first group of checks.
func TestCgroupV2(t *testing.T) {
	l, n1, n2 := newCluster(t, debian13)
	defer l.finish()
	var g *guest
	l.seed(func() {
		g = l.createCounter("101", "--cpus=0.25", "--ram=96M", "--numproc=40")
		memcheck, err := os.ReadFile(binDir + "/vzmemcheck")
		must(t, err)
		g.put("/bin/vzmemcheck", string(memcheck))
	}, "busybox")
	if *oldAgent != "" {
		n1.install(*oldAgent, "/root/old-agent")
	}
	if !testing.Short() {
		run(t, "install", "-Dt", n1.root+"/opt/lab", "testdata/vzlab.sh", cacheDir+"/templates/busybox.tar",
			binDir+"/vzlab", binDir+"/vzmaster", binDir+"/vznode", binDir+"/vznode-helper", binDir+"/vzctl-cluster")
	}
	l.boot(debian13)
	g.do(t, "start")
	c := g.connect(t)
	// live is a check during which the client must keep its connection.
	live := func(name string, f func(*testing.T, *guest)) {
		t.Helper()
		check(t, name, func(t *testing.T) {
			f(t, g)
			c.alive(t)
		})
	}

	check(t, "vznode check passes on a stock host", func(t *testing.T) { n1.sh(t, "vznode check") })
	if !testing.Short() {
		live("throttling lowers the CPU quota and restores it", throttling)
	}
	live("pre-copy migration keeps a connection", liveMode("precopy"))
	live("memory, process and CPU limits bite after the move", limitsBite)
	live("CPU, memory, process, disk and network use are accounted", accounting)
	live("set --ram reclaims cache, and is refused below usage", shrinkMemory)
	live("an abort under freeze thaws; its failed cleanup is shown", abortUnderFreeze)
	live("an agent restart and a daemon-reload leave containers alone", agentRestart)
	live("a second agent on the same directory is refused", secondAgent)
	if testing.Short() {
		return
	}

	live("stop-and-copy migration keeps a connection", liveMode("stopcopy"))
	live("each user has the whole limit on message queues", messageQueues)
	live("post-copy migration keeps a connection and every page", postCopy)
	live("System V shared memory arrives whole, and is charged to the container", largeSegment)
	live("a target bridge with STP is refused before the freeze", spanningTree)
	live("a failed CRIU probe is reported and retried", probeRetry)
	check(t, "restart and cold migration keep the files", func(t *testing.T) { offlineModes(t, g) })
	check(t, "containers outside the delegated cgroup are adopted", func(t *testing.T) { adoption(t, g, n1) })
	check(t, "a host reboot stops containers cleanly and starts them again", func(t *testing.T) { cleanReboot(t, g) })
	check(t, "the guard freezes and kills a container before its failover", func(t *testing.T) { guardFences(t, l, n1, n2) })
	check(t, "vzlab migrates on a cgroup v2 machine and leaves nothing behind", func(t *testing.T) { n1.sh(t, "/opt/lab/vzlab.sh") })
	check(t, "--shutdown-action evacuate empties a host that shuts down", func(t *testing.T) { evacuateAtShutdown(t, g) })
}
