package vm

import "testing"

// TestNesting runs Docker and podman in a stock guest on a host with cgroup v2.
func TestNesting(t *testing.T) {
	l, _, _ := newCluster(t, debian13)
	l.hosts = l.hosts[:1]
	defer l.finish()
	const template = "debian-12-systemd-nesting"
	var g *guest
	l.seed(func() { g = l.create(t, "110", template, "--ram=512M", "--nesting=yes") }, template)
	l.boot(debian13)
	check(t, "a guest with Docker boots to running", func(t *testing.T) {
		g.do(t, "start")
		g.systemRunning(t)
	})
	for _, engine := range []string{"docker", "podman"} {
		check(t, engine+" runs a container with a network and limits", func(t *testing.T) {
			g.sh(t, engine+" import /root/busybox.tar busybox")
			script := "ping -c1 " + outsideIP + " >/dev/null && cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/pids.max"
			out := g.sh(t, engine+" run --rm --pull never --cap-add NET_RAW --memory 64m --pids-limit 77 busybox sh -c '"+script+"'")
			equal(t, "limits", out, "67108864\n77")
			g.sh(t, "systemd-run --wait --pipe "+engine+" run --rm --pull never busybox true") // under a unit's limits, which root cannot raise
		})
	}
}
