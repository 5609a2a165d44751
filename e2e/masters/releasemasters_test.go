package masters

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// TestCommandsWithReleasedMasters: before store format 6 the command line gives the orders of a start and of a recovery itself.
func TestCommandsWithReleasedMasters(t *testing.T) {
	old := releasedPrograms(t, "8d99bff060eb9b035ea805ee5f46cf6d720c8793")
	ctx := harness.Context(t, 3*time.Minute)
	c := up(t, lab.Config{Name: "masters-old", Masters: 1, Nodes: 2, BinDir: old})
	harness.Check(t, c.ImportTemplates(ctx, "busybox"))
	run := func(line string) string { return c.Run(t, ctx, strings.Fields(line)...) }
	var st cluster.Status
	if err := c.JSON(ctx, &st, "status"); err != nil || st.Format != cluster.Format5 {
		t.Fatalf("format %d: %v", st.Format, err)
	}
	for _, name := range []string{"a", "b"} {
		run("create " + name + " --ostemplate busybox --on n1 --cpus 0.05 --ram 64M --diskspace 64M --start --replica n2 --replica-interval 1s")
		run("exec " + name + " -- touch /kept")
		_, err := c.Replicated(ctx, name, time.Minute)
		harness.Check(t, err)
	}
	harness.Check(t, c.Lab.Poweroff("n1"))
	harness.Await(t, ctx, "n1 is offline", func() error {
		var n harness.Node
		if err := c.JSON(ctx, &n, "node", "show", "n1"); err != nil || n.State == cluster.NodeOffline {
			return err
		}
		return fmt.Errorf("it is %s", n.State)
	})
	run("failover a --dry-run")
	run("create c --ostemplate busybox --cpus 0.05 --ram 64M --diskspace 64M --count 2 --start --dry-run")
	var left []struct{ Node string }
	if err := c.JSON(ctx, &left, "list", "-a"); err != nil || len(left) != 2 || left[0].Node != "n1" {
		t.Fatalf("after the dry runs: %v, %v", left, err)
	}
	for _, flags := range []string{"--dry-run", "--host-is-off --yes"} {
		if out := run("node recover n1 " + flags); !strings.Contains(out, "2 of 2") {
			t.Fatal(out)
		}
	}
	run("exec a -- test -e /kept")
	run("exec b -- test -e /kept")
}
