package vm

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/census"
)

// TestUnlikeHosts has audited moves between hosts that differ in memory, processors and kernel.
func TestUnlikeHosts(t *testing.T) {
	l, n1, n2 := newCluster(t, debian12)
	defer l.finish()
	n2.memory, n2.cpus = "1800", "2"
	var g, probes *guest
	l.seed(func() {
		g, probes = l.createSystemd(debian12), l.createProbes()
	}, debian12+"-systemd")
	l.boot(debian12, debian13)
	passes(t, "multicast routing, IPVS, kernel TLS, MPTCP and legacy ebtables are refused", probes.rareRefusals)

	g.do(t, "start")
	g.systemRunning(t)
	const limits = "cat /proc/1/limits /proc/self/limits"
	c, before := g.connect(t), g.sh(t, limits)
	for range 16 { // about half have an odd timestamp clock at a dump, which on the newer kernel would select microseconds
		g.connect(t)
	}
	audited := func(t *testing.T) {
		g.move(t, "--audit")
		c.alive(t)
		equal(t, "limits", g.sh(t, limits), before)
	}
	check(t, "a rehearsal passes on a host with less memory", func(t *testing.T) { g.do(t, "migrate", "--to=n2", "--rehearse", "--audit") })
	check(t, "an audited move passes to a newer kernel, with less memory and more processors", audited)
	n1.shutDown(t)
	starts := n1.node().AgentStarts
	n1.powerOn(t, debian13)
	n1.waitAgent(t, starts)
	check(t, "an audited move passes to more memory and fewer processors", audited)
	check(t, "the guest works", g.systemdWorks)
	passes(t, "prefix translation and MPTCP's settings are carried or refused", probes.rareShellProbes)
}

// createProbes seeds a container with the probes of the census.
func (l *lab) createProbes() *guest {
	dir := l.path("disks", "probes")
	run(l.t, "env", "PROBES="+filepath.Join(repo, "e2e/census/probes"), filepath.Join(repo, "e2e/fidelity/testdata/template.sh"), cacheDir+"/templates/busybox.tar", dir)
	run(l.t, l.ctl, "template", "import", "probes", dir+"/cases.tar")
	return l.create(l.t, "120", "probes")
}

// rareRefusals runs the probes whose features Debian's kernels have as modules, and a build machine's may lack.
func (g *guest) rareRefusals(t *testing.T) {
	names := []string{"multicast_router", "virtual_server", "upper_layer", "multipath", "legacy_ebtables"}
	groups, err := census.ReadProbes(filepath.Join(repo, "e2e/census/probes"))
	must(t, err)
	h, _ := g.hosts(t)
	h.sh(t, "modprobe -a ip_vs_rr tls ebtable_filter")
	g.do(t, "start")
	defer g.do(t, "stop", "--fast")
	for _, name := range names {
		g.background(t, "mkdir -p /cases/"+name+"; cd /cases/"+name+"; exec cases "+name+" >out 2>&1")
		equal(t, name, g.sh(t, "cd /cases; until [ -s "+name+"/out ]; do sleep 1; done; cat "+name+"/out; ls "+name+" | grep absent || true"), "ready")
	}
	_, err = try(g.lab.ctl, "check", g.ctid)
	for _, p := range groups["sockets"].Probes {
		if slices.Contains(names, p.Name) && (err == nil || !strings.Contains(err.Error(), p.Reason)) {
			t.Errorf("%s: no blocker with %q: %v", p.Name, p.Reason, err)
		}
	}
}

// rareShellProbes runs the shell probes that call needs. Linux 6.1 keeps MPTCP's endpoints from guests.
func (g *guest) rareShellProbes(t *testing.T) {
	groups, err := census.ReadProbes(filepath.Join(repo, "e2e/census/probes"))
	must(t, err)
	set := func(group, name string) census.Probe {
		all := groups[group].Probes
		p := all[slices.IndexFunc(all, func(p census.Probe) bool { return p.Name == name })]
		g.sh(t, p.Script(group))
		g.sh(t, "test ! -e /cases/"+name+"/absent")
		return p
	}
	for _, h := range g.lab.hosts {
		h.sh(t, "modprobe ip6table_mangle")
	}
	g.do(t, "start")
	defer g.do(t, "stop", "--fast")
	prefixes, enabled := set("firewall", "prefix_translation"), set("sysctls", "mptcp_enabled")
	show := func() string { return g.sh(t, prefixes.Show("firewall")) + g.sh(t, enabled.Show("sysctls")) }
	before := show()
	g.move(t)
	equal(t, "rules and setting", show(), before)
	endpoint := set("routing", "mptcp_endpoint")
	if _, err := try(g.lab.ctl, "check", g.ctid); err == nil || !strings.Contains(err.Error(), endpoint.Reason) {
		t.Errorf("no blocker with %q: %v", endpoint.Reason, err)
	}
}
