package masters

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// useFormat5 has the release, whose programs are in old, make what came with format 5: volumes of both layouts, a replica of them, and a copy that
// n2 keeps after a failover.
func useFormat5(t *testing.T, ctx context.Context, c *harness.Cluster, old string) madeByRelease {
	cli := c.WithCLI(old)
	run := func(line string, more ...string) string {
		t.Helper()
		return strings.TrimSpace(cli.Run(t, ctx, append(strings.Fields(line), more...)...))
	}
	const files = "/data /plain/data /image/data"
	write := func(word string) { run("exec db -- sh -ec", "echo "+word+" | tee "+files+"; sync "+files) }
	same := func(what, got, word string) {
		t.Helper()
		if want := strings.Repeat(" "+word, 3)[1:]; strings.Join(strings.Fields(got), " ") != want {
			t.Errorf("%s: %q, want %q", what, got, want)
		}
	}
	onHost := func(host, script string) string {
		t.Helper()
		out, err := c.Lab.Exec(ctx, host, "sh", "-ec", script)
		harness.Check(t, err)
		return string(out)
	}
	replicated := func() string {
		t.Helper()
		s, err := c.Replicated(ctx, "db", 2*time.Minute)
		harness.Check(t, err)
		return s.Node
	}
	keptIsWhole := func() {
		t.Helper()
		s, err := c.AwaitReplica(ctx, "db", time.Minute, func(s cluster.ReplicaStatus) bool { return len(s.Kept) == 1 && s.Kept[0].Path != "" })
		harness.Check(t, err)
		same("the kept copy", onHost("n2", "cd "+s.Kept[0].Path+"; cat root/data volumes/plain/data volumes/image/data"), "kept")
	}

	run("create db --ostemplate busybox --on n2 --cpus 0.05 --ram 64M --diskspace 64M --start --replica auto --replica-interval 1s " +
		"--volume plain,mp=/plain,size=32M --volume image,mp=/image,size=32M,layout=image")
	write("kept")
	replicated()
	harness.Check(t, c.Lab.Poweroff("n2"))
	harness.Await(t, ctx, "n2 is offline", func() error {
		var n harness.Node
		if err := c.JSON(ctx, &n, "node", "show", "n2"); err != nil || n.State == cluster.NodeOffline {
			return err
		}
		return fmt.Errorf("it is %s", n.State)
	})
	run("failover db --host-is-off")
	harness.Check(t, c.Lab.Start("n2"))
	keptIsWhole()
	word, steps := "released", 0
	write(word)
	replicated()

	// The replica must have what was written, whichever release sends and receives it.
	check := func() {
		t.Helper()
		same("the volumes", run("exec db -- cat "+files), word)
		steps++
		word = fmt.Sprint("step", steps)
		write(word)
		ct, err := c.Container(ctx, "db")
		harness.Check(t, err)
		same("the replica", onHost(replicated(), "cat /vz/private/.replicas/"+ct.CTID+"/trees/*/data"), word)
		keptIsWhole()
	}
	return madeByRelease{check, func() {
		cli = c
		check()
		run("migrate db --to n2")
		check()
		run("drop-kept db")
		harness.Await(t, ctx, "the end of db", func() error {
			_, err := c.Must(ctx, "destroy", "db", "--force", "--yes") // once the kept copy is gone
			return err
		})
	}}
}
