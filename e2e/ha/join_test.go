package ha

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// cutOffWithin is how soon a removed host has no open stream any more.
const cutOffWithin = 5 * time.Second

// A node and a master are removed, cut off in time, and come back with a join token each. All that they know of the cluster then is the address
// of a node, and so does an operator. At last the node is started with an address where no master is any more.
func TestJoinByNode(t *testing.T) {
	ctx := harness.Context(t, 3*time.Minute)
	online(t, ctx)
	known := c.Host(t, "n1").IP + ":7710"
	node, master := c.Host(t, "n4"), c.Host(t, "m3")
	log := c.Lab.LogPath("n4", lab.RoleNode)
	seen := len(readFile(t, log))

	begin := time.Now()
	c.Run(t, ctx, "node", "remove", "n4", "--yes")
	harness.Await(t, ctx, "the removed node is cut off", func() error {
		if !strings.Contains(readFile(t, log)[seen:], "was removed from the cluster") {
			return errors.New("its agent was told nothing")
		}
		return nil
	})
	took := time.Since(begin)
	t.Logf("a removed node lost its session after %v", took.Round(time.Millisecond))
	if took > cutOffWithin {
		t.Errorf("the removed node was cut off after %v", took)
	}
	harness.Await(t, ctx, "the removed node logs a remedy", func() error {
		if !strings.Contains(readFile(t, log)[seen:], "node token --name n4") {
			return errors.New("it does not say how to join again")
		}
		return nil
	})

	letIn(t, ctx, "node", "n4")
	c.Replace(t, "n4", withFlag(node.Daemons[0], "--masters", "--join", known))
	online(t, ctx)

	if err := c.Lab.Poweroff("m3"); err != nil {
		t.Fatal(err)
	}
	c.Run(t, ctx, "master", "remove", "m3", "--force", "--yes")
	if err := errors.Join(os.RemoveAll(c.Lab.DiskPath("m3", "master")), os.RemoveAll(c.Lab.DiskPath("m3", "identity"))); err != nil {
		t.Fatal(err)
	}
	letIn(t, ctx, "master", "m3")
	if err := errors.Join(c.Lab.SetDaemons("m3", withFlag(master.Daemons[0], "--join", "--join", known)), c.Lab.Start("m3")); err != nil {
		t.Fatal(err)
	}
	if err := c.Lab.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}

	bin, err := harness.BinDir()
	if err != nil {
		t.Fatal(err)
	}
	out, err := c.Lab.Exec(ctx, lab.ClientHost, filepath.Join(bin, "vzctl-cluster"), "--config", contextFile(t), "--masters", known, "node", "list", "-1")
	if got := strings.Fields(string(out)); err != nil || !slices.Equal(got, []string{"n1", "n2", "n3", "n4"}) {
		t.Errorf("an operator who knows a node's address: %q, %v", out, err)
	}

	c.Replace(t, "n4", withFlag(node.Daemons[0], "--masters", "--masters", "10.77.0.9:7700"))
	online(t, ctx)
	c.Replace(t, "n4", node.Daemons[0])
	online(t, ctx)
	if err := c.Lab.SetDaemons("m3", master.Daemons[0]); err != nil {
		t.Error(err)
	}
	afterRemoval(t, ctx)
}

// afterRemoval does what is to be done when somebody may still have the disk of a removed host: verify names the safe command for the key of the
// gossip; and another authority signs, of which every host gets a certificate without a restart.
func afterRemoval(t *testing.T, ctx context.Context) {
	t.Helper()
	const finding = "gossip-key-known cluster"
	safe := strings.Fields(strings.Trim(verify(t, ctx)[finding], "'"))
	if len(safe) < 2 {
		t.Fatalf("verify does not say that a removed host knows the key of the gossip: %q", safe)
	}
	c.Run(t, ctx, safe[1:]...)
	if again := verify(t, ctx)[finding]; again != "" {
		t.Errorf("after %q verify still says to do %s", safe, again)
	}

	c.Run(t, ctx, "ca", "rotate")
	harness.Await(t, ctx, "all hosts have a certificate of the new authority", func() error {
		var all []cluster.AuthorityInfo
		if err := c.JSON(ctx, &all, "ca", "status"); err != nil {
			return err
		}
		if len(all) != 2 || len(all[0].NeededBy)+len(all[1].NeededBy) > 0 {
			return fmt.Errorf("%+v", all)
		}
		return nil
	})
	online(t, ctx)
}

// letIn puts a new join token onto a host's disk.
func letIn(t *testing.T, ctx context.Context, kind, host string) {
	t.Helper()
	token := c.Run(t, ctx, kind, "token", "--duration", "5m")
	if err := os.WriteFile(c.Lab.DiskPath(host, "join.token"), []byte(token), 0o600); err != nil {
		t.Fatal(err)
	}
}

// withFlag returns the daemon with another flag and value in the place of one that it has.
func withFlag(d lab.Daemon, was, flag, value string) lab.Daemon {
	d.Argv = slices.Clone(d.Argv)
	i := slices.Index(d.Argv, was)
	d.Argv[i], d.Argv[i+1] = flag, value
	return d
}

// contextFile is the administrator's, which the lab's hosts see, too.
func contextFile(t *testing.T) string {
	t.Helper()
	env, err := c.Lab.Environ()
	for _, e := range env {
		if path, ok := strings.CutPrefix(e, "VZ_CONFIG="); ok {
			return path
		}
	}
	t.Fatal(fmt.Errorf("no context: %w", err))
	return ""
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
