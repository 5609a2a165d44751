package vm

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// lastRelease has its packages built by the suite's need released-packages.
const lastRelease = "8d99bff0"

// TestPackageUpgrade installs three hosts from the last release's packages, and upgrades them as docs/upgrading.md says.
func TestPackageUpgrade(t *testing.T) {
	released := run(t, repo+"/scripts/release.sh", lastRelease, "packages") + "/dist"
	number, err := os.ReadFile(repo + "/VERSION")
	must(t, err)
	l := newLab(t)
	defer l.finish()
	n1, n2, n3 := l.addPackagedHost(debian12, released), l.addPackagedHost(debian13, released), l.addPackagedHost(debian13, released)
	for _, h := range l.hosts {
		h.waitSSH(t)
	}
	web := &guest{l, "web", natIP}
	var inward, outward *client
	alive := func(t *testing.T) {
		t.Helper()
		inward.alive(t)
		outward.alive(t)
	}
	check(t, "the release runs a container with an inward and an outward connection", func(t *testing.T) {
		n1.sh(t, "vzcluster-setup init --nat-address "+natIP)
		n2.sh(t, n1.sh(t, "vzcluster-setup join-command --as-master"))
		n3.sh(t, n1.sh(t, "vzcluster-setup join-command --as-master"))
		l.workstation(t)
		for _, h := range l.hosts {
			h.waitAgent(t, 0)
		}
		n1.sh(t, `ctl() { vzctl-cluster --timeout=3m "$@"; }
			ctl template import busybox busybox.tar
			ctl create web --ostemplate busybox --on n2 --start
			ctl network forward add main 6379 web`)
		web.serveCounter(t)
		inward = web.connect(t)
		outward, _ = web.dialOut(t)
	})
	upgrade := func(t *testing.T, h *host) {
		starts := h.node().AgentStarts
		h.sh(t, "dpkg -i dist/*.deb") // the hosts have no apt
		h.waitAgent(t, starts)
		run(t, l.ctl, "master", "add", h.name, "--api", h.ip+":7700", "--raft", h.ip+":7701") // waits until it has caught up
		for line := range strings.Lines(h.sh(t, `for p in vzmaster vznode vzctl-cluster; do $p --version; done; dpkg-query -W -f '${Version}\n' 'vzcluster*'`)) {
			if !strings.Contains(line, strings.TrimSpace(string(number))) {
				t.Errorf("version %q, want %s", line, number)
			}
		}
		alive(t)
	}
	move := func(t *testing.T, to *host) {
		web.do(t, "migrate", "--to", to.name)
		equal(t, "node", web.record(t).Node, to.name)
		alive(t)
	}
	check(t, "its host is upgraded under it", func(t *testing.T) { upgrade(t, n2) })
	check(t, "it moves to a host of the release, and back", func(t *testing.T) {
		move(t, n3)
		move(t, n2)
	})
	check(t, "the others are upgraded, the gateway's host too", func(t *testing.T) {
		upgrade(t, n3)
		upgrade(t, n1)
	})
	check(t, "the store format rises, and the container moves", func(t *testing.T) {
		eventually(t, "a feature of the new format works", func() bool { return n1.succeeds("vzctl-cluster --timeout=3m set web --restart on-failure") })
		move(t, n3)
		masters := query[[]cluster.MasterInfo](t, l, "master", "list")
		equal(t, "voters", len(slices.DeleteFunc(masters, func(m cluster.MasterInfo) bool { return !m.Voter })), 3)
		run(t, l.ctl, "verify")
	})
}
