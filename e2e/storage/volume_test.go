package storage

import (
	"syscall"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// On btrfs a volume has a quota of its own, which grows while the container runs.
func TestVolumeQuota(t *testing.T) {
	g := newGuest(t, "--volume=data,mp=/data,size=24M")
	g.migrate()
	g.migrate()
	g.contains(g.sh("dd if=/dev/urandom of=/data/big bs=1M count=40 2>&1 || true"), "quota exceeded")
	sum := g.sh("dd if=/dev/urandom of=/beside bs=1M count=8 2>/dev/null && md5sum /data/big")
	g.do("set", "--volume=data,size=128M")
	g.sh("dd if=/dev/urandom of=/data/more bs=1M count=40")
	g.migrate()
	g.equal("the file", g.sh("md5sum /data/big"), sum)
}

// The target fails when one volume has its place, and the next one and the root have not.
func TestCrashBetweenTwoVolumes(t *testing.T) {
	g := newGuest(t, "--volume=a,mp=/a,size=24M", "--volume=b,mp=/b,size=24M,layout=image")
	g.sh("for d in /root /a /b; do echo $d >$d/file; done")
	for _, kill := range []func(node string) error{
		func(node string) error { return c.Lab.Kill(node, lab.RoleNode, syscall.SIGKILL) },
		c.Lab.Poweroff,
	} {
		to := g.other
		trap := g.trap(to, failpoint.HostLive.After(), failpoint.Hold)
		done := make(chan struct{})
		go func() {
			defer close(done)
			_, _ = c.CLI(t.Context(), "migrate", g.ctid, "--to", to) // it reports that the processes were lost
		}()
		g.eventually("the first volume is in place", trap.Reached)
		g.check(kill(to))
		_ = trap.Release() // it may have gone with the power
		g.eventually("the agent starts", func() bool {
			return c.Lab.Start(to) == nil && g.onHost(to, "pgrep -f '^[^ ]*vznode --' || true") != ""
		})
		<-done
		g.eventually("it runs there", func() bool { r := g.record(); return r.Node == to && r.Migration == "" && g.reachable() })
		g.equal("the files", g.sh("echo $(cat /root/file /a/file /b/file)"), "/root /a /b")
		g.node, g.other = to, lab.NextNode(to, 3)
	}
}
