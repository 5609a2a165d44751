package vm

import (
	"strings"
	"testing"
)

// labProfiles are loaded beside Debian's own. They stand for services of the host that guests have too: the first allows its programs nothing.
const labProfiles = `profile lab-deny /{usr/,}{bin/count,sbin/cron,bin/redis-check-rdb} {
}
profile lab-allow /bin/labelled {
	file,
	signal,
}
`

const apart = ":vzcluster:unconfined"

// labels are the different AppArmor labels of the container's processes, as its host sees them.
func (g *guest) labels(t *testing.T) string {
	t.Helper()
	h, _ := g.hosts(t)
	return h.sh(t, "for pid in $(find "+g.cgroup()+" -name cgroup.procs -exec cat {} +); do cat /proc/$pid/attr/apparmor/current || true; done | sort -u")
}

// refusedBeforeFreeze has a migration fail with text, and the source never come to the freeze.
func (g *guest) refusedBeforeFreeze(t *testing.T, text string) {
	t.Helper()
	from, to := g.hosts(t)
	reached := from.arm(t, "source.freeze.before", "fail")
	refused(t, text, g.lab.ctl, "migrate", g.ctid, "--to", to.name)
	from.sh(t, "test ! -e "+reached+"; rm "+failpoints+"/*")
}

func TestAppArmor(t *testing.T) {
	for _, release := range []string{debian13, debian12} {
		t.Run(release, func(t *testing.T) { appArmor(t, release) })
	}
}

func appArmor(t *testing.T, release string) {
	l, n1, n2 := newCluster(t, release)
	defer l.finish()
	var g *guest
	l.seed(func() {
		g = l.createCounter("101", "--ram=96M")
		g.put("/bin/labelled", "#!/bin/sh\nexec sleep 9999\n")
	}, "busybox")
	l.boot(release)
	check(t, "the host enforces a profile for a program that the guest has too", func(t *testing.T) {
		n1.sh(t, "vznode check | grep '^ok *apparmor *enabled'; cp /bin/true /bin/other; cp /bin/true /bin/count; /bin/other")
		equal(t, "the program runs on the host", n1.succeeds("/bin/count"), false)
	})
	var c *client
	check(t, "no profile attaches to what the guest or exec starts", func(t *testing.T) {
		g.do(t, "start")
		c = g.connect(t)
		g.background(t, "exec labelled")
		equal(t, "the label inside", g.sh(t, "cat /proc/self/attr/apparmor/current"), "unconfined")
		equal(t, "labels", g.labels(t), apart)
	})
	for _, mode := range []string{"precopy", "postcopy"} {
		check(t, "after a "+mode+" migration and a reload of the profiles none attaches", func(t *testing.T) {
			liveMode(mode)(t, g)
			own, _ := g.hosts(t)
			own.sh(t, "systemctl reload apparmor")
			c.alive(t)
			g.connect(t).Close()
			g.background(t, "exec labelled")
			equal(t, "labels", g.labels(t), apart)
		})
	}
	check(t, "a process that came from the host is refused before the freeze", func(t *testing.T) {
		n1.sh(t, "echo $$ >"+g.cgroup()+"/cgroup.procs; exec nsenter -a -t $(head -n1 "+g.cgroup()+"/cgroup.procs) sh -c 'setsid sleep 9999 </dev/null >/dev/null 2>&1 &'")
		g.refusedBeforeFreeze(t, "outside of the container's AppArmor namespace")
		c.alive(t)
	})
	check(t, "without securityfs a container starts as under earlier releases, and a label is refused before the freeze", func(t *testing.T) {
		g.do(t, "stop")
		n1.sh(t, "rmdir /sys/kernel/security/apparmor/policy/namespaces/vzcluster; umount /sys/kernel/security; vznode check | grep '^warn *apparmor'")
		g.do(t, "start")
		n1.sh(t, "mount -t securityfs securityfs /sys/kernel/security; mkdir /sys/kernel/security/apparmor/policy/namespaces/vzcluster")
		g.background(t, "exec labelled")
		eventually(t, "the profile has attached", func() bool { return strings.Contains(g.labels(t), "lab-allow") })
		g.refusedBeforeFreeze(t, "lab-allow (enforce)")
	})
	check(t, "without the label that container migrates, and arrives out of the profiles' reach", func(t *testing.T) {
		n1.sh(t, "kill $(grep -l lab-allow /proc/[0-9]*/attr/apparmor/current | cut -d/ -f3)")
		eventually(t, "no label is left", func() bool { return g.labels(t) == "unconfined" })
		liveMode("precopy")(t, g)
		equal(t, "node", g.record(t).Node, n2.name)
		g.connect(t).Close()
		equal(t, "labels", g.labels(t), apart)
	})
}
