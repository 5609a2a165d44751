package guests

import "testing"

// A dump that takes seconds is no stalled one.
func TestThousandProcesses(t *testing.T) {
	g := create(t, "busybox", "n1", "--ram", "400M", "--cpus", "2", "--numproc", "1100")
	g.sh(t, "for i in $(seq 1000); do setsid sleep 100000 </dev/null >/dev/null 2>&1 & done")
	const list = "for p in /proc/[0-9]*; do read -r name <$p/comm; test $name != sleep || echo $p; done"
	g.until(t, "test $("+list+" | wc -l) = 1000")
	before := g.sh(t, list)
	for _, mode := range []string{"precopy", "stopcopy"} {
		t.Log(mode, "downtime", g.migrate(t, "--mode", mode))
		if g.sh(t, list) != before {
			t.Fatalf("after the %s it has other processes", mode)
		}
	}
}
