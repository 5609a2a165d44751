package vm

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// TestUnlikeCPUs has two hosts with the same /proc/cpuinfo. n1 hides BMI2, which programs find all the same, and AVX, which they then cannot use.
func TestUnlikeCPUs(t *testing.T) {
	l, n1, n2 := newCluster(t, debian13)
	defer l.finish()
	n2.cpuFeatures = ",xsave=on,xsaveopt=on,bmi1=on" // in QEMU 7.2, XSAVE needs XSAVEOPT, and parts of BMI2 need BMI1
	n1.cpuFeatures, n1.bootOptions = n2.cpuFeatures+",avx=on,bmi2=on", " clearcpuid=avx,bmi2"
	var g *guest
	l.seed(func() {
		run(t, "gcc", "-static", "-o", l.path("disks", "bmi2"), "testdata/bmi2.c")
		program, err := os.ReadFile(l.path("disks", "bmi2"))
		must(t, err)
		g = l.createCounter("101")
		g.put("/bin/count", string(program))
	}, "busybox")
	l.boot(debian13)
	const lacks = "the CPU of n2 lacks what that of n1 has: bmi2"

	check(t, "the hosts have the same flags and XSAVE size, and are in different groups", func(t *testing.T) {
		a, b := n1.node().Info.Features, n2.node().Info.Features
		equal(t, "flags", strings.Join(a.CPUFlags, " "), strings.Join(b.CPUFlags, " "))
		equal(t, "XSAVE size", a.XSaveSize, b.XSaveSize)
		equal(t, "groups", strings.Join(strings.Fields(run(t, l.ctl, "node", "list", "-H", "-o", "name,live")), " "), "n1 1 n2 2->1")
		obstacles := query[struct{ Exchange cluster.Exchange }](t, l, "node", "show", "n1").Exchange.Obstacles
		if !slices.Equal(obstacles, []cluster.Obstacle{{Group: 2, To: lacks}}) {
			t.Fatalf("obstacles: %+v", obstacles)
		}
	})
	check(t, "a program that uses the hidden instruction is not moved live", func(t *testing.T) {
		g.do(t, "start")
		c := g.connect(t)
		equal(t, "its choice", g.sh(t, "cat /chosen"), "bmi2")
		refused(t, lacks, l.ctl, "migrate", g.ctid, "--to=n2")
		c.alive(t)
	})
	check(t, "on the other host that instruction kills", func(t *testing.T) {
		g.move(t, "--mode=restart")
		equal(t, "status after SIGILL", g.sh(t, "/bin/count force || echo $?"), "132")
	})
	check(t, "the other direction works", func(t *testing.T) {
		c := g.connect(t)
		equal(t, "its choice", g.sh(t, "cat /chosen"), "plain")
		g.move(t)
		c.alive(t)
	})
}
