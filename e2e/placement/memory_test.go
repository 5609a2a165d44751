package placement

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// grow takes 1,250 MiB at once and 500 more in two minutes, and then says so. It reads all of it back.
const grow = `BEGIN { s = "x"; for (i = 0; i < 20; i++) s = s s
	for (i = 0; i < 1750; i++) { a[i] = s i; if (i >= 1250 && i % 4 == 0) system("sleep 1") }
	for (i = 0; i < 1750; i++) if (a[i] != s i) exit 1
	system("touch /grown; sleep 100000") }`

// TestOvercommit has the kernel enforce the nodes' 8 GiB. Five containers of one node come to need 8.5.
func TestOvercommit(t *testing.T) {
	const nodeBytes = "8589934592"
	c := harness.Suite{Lab: lab.Config{Name: "overcommit", Masters: 1, Nodes: 2, NodeArgs: []string{"--capacity-memory", nodeBytes}}, Templates: []string{"busybox"}}.Start(t)
	ctx := harness.Context(t, 8*time.Minute)
	create := []string{"create", "idle", "--count", "40", "--ostemplate", "busybox", "--ram", "2G", "--cpus", "0.2", "--diskspace", "64M", "--start"}
	if r, err := c.CLI(ctx, create...); err != nil || r.Code != 4 || !strings.Contains(r.Stderr, "8 of 40 would fit") {
		t.Fatalf("with all memory guaranteed: %+v, %v", r, err)
	}
	c.Run(t, ctx, "placement", "set", "ram-guarantee=10%")
	c.Run(t, ctx, "rebalance", "set", "mode=auto")
	c.Run(t, ctx, create...)

	memory, limit, guarantee := "/sys/fs/cgroup/memory", "memory.limit_in_bytes", "memory.soft_limit_in_bytes"
	if _, err := os.Stat(memory); err != nil {
		memory, limit, guarantee = "/sys/fs/cgroup", "memory.max", "memory.low"
	}
	for _, node := range []string{"n1", "n2"} {
		harness.Check(t, os.WriteFile(filepath.Join(memory, c.Lab.CgroupParent(node), limit), []byte(nodeBytes), 0))
	}
	growing := strings.Fields(c.Run(t, ctx, "list", "-H", "-o", "ctid", "--node", "n1"))[:5]
	for _, ctid := range growing {
		c.Run(t, ctx, "set", ctid, "--cpus", "1", "--ram-guarantee", "256M")
		c.Run(t, ctx, "exec", ctid, "--", "sh", "-c", `setsid awk "$0" </dev/null >/dev/null 2>&1 &`, grow)
	}
	var moves []cluster.Migration
	harness.Check(t, harness.Poll(ctx, "the growth", 6*time.Minute, func() error {
		time.Sleep(2 * time.Second)
		for _, ctid := range growing {
			ct, err := c.Container(ctx, ctid)
			if err == nil && ct.OOMKills > 0 {
				t.Fatalf("a process of %s was killed; %s", ctid, c.Run(t, ctx, "rebalance", "history"))
			} else if err == nil {
				_, err = os.Stat(c.Lab.DiskPath(ct.Node, "private/"+ctid+"/grown")) // an exec would block its move
			}
			if err != nil {
				return err
			}
		}
		return nil
	}))
	harness.Check(t, c.JSON(ctx, &moves, "history"))
	t.Log(c.Run(t, ctx, "rebalance", "history"), c.Run(t, ctx, "top"))
	if len(moves) == 0 {
		t.Fatal("nothing was moved")
	}
	if all := c.Run(t, ctx, "list", "-H", "-o", "status"); strings.Count(all, "running") != 40 || strings.Contains(c.Run(t, ctx, "events"), "oom-kill") {
		t.Errorf("a container has ended, or lost a process:\n%s", all)
	}
	parent := filepath.Join(memory, c.Lab.CgroupParent("n1"), guarantee)
	harness.Check(t, os.WriteFile(parent, []byte(nodeBytes), 0))
	if b, _ := os.ReadFile(parent); string(b) != nodeBytes+"\n" {
		if log, err := os.ReadFile(c.Lab.LogPath("n1", lab.RoleNode)); strings.Count(string(log), "ignores the soft limits") != 1 {
			t.Errorf("the kernel protects nothing, and the agent has not said so once: %v", err)
		}
		return
	}
	for _, ctid := range growing {
		harness.Await(t, ctx, "the guarantee of "+ctid, func() error {
			ct, _ := c.Container(ctx, ctid)
			if b, err := os.ReadFile(filepath.Join(memory, c.Lab.CgroupParent(ct.Node), ctid, guarantee)); string(b) != "268435456\n" {
				return fmt.Errorf("%q: %w", b, err)
			}
			return nil
		})
	}
}
