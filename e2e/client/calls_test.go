package client

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// TestCalls covers the methods that neither the examples, the command line nor the provider use.
func TestCalls(t *testing.T) {
	for _, v := range must(c.Lab.Environ()) {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}
	api, ctx := must(client.Open(client.Options{})), t.Context()
	defer api.Close()
	done := func(op *client.ContainerOperation, err error) client.ContainerStatus {
		return must(must(op, err).Wait(ctx))
	}
	check := func(err error) { must(0, err) }
	sh := func(line string) string {
		var out strings.Builder
		if exit := must(api.Exec(ctx, "calls", client.Command{Argv: []string{"sh", "-c", line}, Stdout: &out})); exit != 0 {
			t.Fatalf("%s: exit code %d", line, exit)
		}
		return out.String()
	}
	const boot = "until pidof httpd >/dev/null; do sleep 0.1; done; test -e /run/boot || cat /proc/sys/kernel/random/uuid >/run/boot; cat /run/boot" // a boot empties /run

	tar := must(os.Open(filepath.Join(harness.TemplateDir(), "busybox.tar")))
	defer tar.Close()
	must(api.ImportTemplate(ctx, "calls", tar, must(tar.Stat()).Size()))
	done(api.Create(ctx, client.NewContainer{Name: "calls", CTID: "900", Node: "n1", Spec: cluster.Spec{Template: "calls"}}))
	check(api.RemoveTemplate(ctx, "calls"))
	done(api.Restart(ctx, "calls", client.StopOptions{}))
	before := sh(boot)
	for i, same := range []bool{false, true} { // the key is repeated
		done(api.Restart(client.WithKey(ctx, "restart-calls"), "calls", client.StopOptions{Timeout: time.Minute}))
		now := sh(boot)
		if (now == before) != same {
			t.Errorf("restart %d: the boot is %s, and was %s", i, now, before)
		}
		before = now
	}

	done(api.CreateSnapshot(ctx, "calls", "empty", false))
	sh("touch /later")
	if s := done(api.RestoreSnapshot(ctx, "calls", "empty")); s.Status != cluster.ContainerRunning {
		t.Errorf("after the restore it is %s", s.Status)
	}
	sh("! test -e /later")
	check(api.DeleteSnapshot(ctx, "calls", "empty"))
	if s := done(api.Suspend(ctx, "calls")); !s.IsSuspended() || len(s.Snapshots) > 0 {
		t.Errorf("suspended: %+v", s.Container)
	}
	done(api.Start(ctx, "calls"))

	for _, node := range []string{"n2", "n3"} {
		check(api.Cordon(ctx, node, "test"))
	}
	if _, err := api.Evacuate(ctx, []string{"n1"}, nil); !client.Is(err, client.Conflict) {
		t.Errorf("an evacuation without a target: %v", err)
	}
	check(api.Uncordon(ctx, "n2"))
	check(api.Uncordon(ctx, "n3"))
	must(must(api.Evacuate(ctx, []string{"n1"}, nil)).Wait(ctx))
	if n := must(client.Collect(api.Nodes(ctx)))[0]; n.Maintenance.State != cluster.NodeDrained || must(api.Container(ctx, "900")).Node == "n1" {
		t.Errorf("node %s is %q", n.Name, n.Maintenance.State)
	}
	must(must(api.RestoreNode(ctx, "n1", nil)).Wait(ctx))

	slow := must(api.Migrate(ctx, "calls", client.MigrateOptions{Bandwidth: 64 << 10}))
	if jobs := must(client.Collect(api.Jobs(ctx, false))); !slices.ContainsFunc(jobs, func(j cluster.Job) bool { return j.ID == "migration/"+slow.Accepted.ID }) {
		t.Errorf("jobs: %v", jobs)
	}
	must(api.CancelJob(ctx, slow.Key))
	if m, err := slow.Wait(ctx); !client.Is(err, client.Conflict) || m.Source != "n1" {
		t.Errorf("a cancelled migration from %s: %v", m.Source, err)
	}
	must(api.Verify(ctx))
	done(api.Destroy(ctx, "calls", true))
	if _, err := api.Container(ctx, "calls"); !client.Is(err, client.NotFound) {
		t.Errorf("after its destruction: %v", err)
	}
}
