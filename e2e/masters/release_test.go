package masters

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// released is the commit whose stored data every later version must open.
const released = "496292b3493cfeeed7fc21543758366676f7cdb4"

// TestUpgradeFromRelease has the released programs write master data, a snapshot and node directories, and opens each with this
// version. They are built from the history because stored fixtures would hold certificates that expire.
func TestUpgradeFromRelease(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	old := buildRelease(t, ctx)
	bin, err := harness.BinDir()
	if err != nil {
		t.Fatal(err)
	}
	c := up(t, lab.Config{Name: "masters-release", Masters: 3, Nodes: 2, BinDir: old, KeeperArgv: []string{filepath.Join(bin, "vzlab"), "host-init"}})
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must := func(args ...string) string {
		t.Helper()
		out, err := c.Must(ctx, args...)
		ok(err)
		return out
	}
	eventually := func(what string, f func() error) {
		t.Helper()
		ok(harness.Poll(ctx, what, time.Minute, f))
	}
	hosts, err := c.Lab.Hosts()
	ok(err)
	upgrade := func(names ...string) {
		t.Helper()
		for _, h := range hosts {
			if slices.Contains(names, h.Name) {
				d := h.Daemons[0]
				d.Argv = append([]string{filepath.Join(bin, filepath.Base(d.Argv[0]))}, d.Argv[1:]...)
				ok(errors.Join(c.Lab.Kill(h.Name, d.Role, syscall.SIGTERM), c.Lab.SetDaemons(h.Name, d), c.Lab.Start(h.Name)))
				ok(c.Lab.WaitReady(ctx))
			}
		}
	}
	format := func(want int) {
		t.Helper()
		eventually("the store format", func() error {
			var st cluster.Status
			if err := c.JSON(ctx, &st, "status"); err != nil || st.Format != want {
				return errors.Join(err, fmt.Errorf("format %d, want %d", st.Format, want))
			}
			return nil
		})
	}

	must("template", "import", "busybox", filepath.Join(harness.TemplateDir(), "busybox.tar"))
	must("create", "ct", "--count", "2", "--start", "--ostemplate", "busybox", "--on", "n1", "--ram", "64M", "--postcopy", "allow")
	must("set", "ct-2", "--ipadd", "10.77.1.9/16", "--spread", "g")
	must("exec", "ct-2", "--", "sh", "-c", "echo kept >/note")
	must("stop", "ct-2", "--force")
	must("migrate", "ct-2", "--to", "n2")
	snapshot := filepath.Join(t.TempDir(), "cluster.snap")
	must("store", "snapshot", "save", snapshot)
	// state is what must survive: the records, and the running container's init.
	state := func() (string, error) {
		var list []struct {
			CTID, Name, Node, State string
			Adopt                   bool
			Spec                    cluster.Spec
		}
		history, err := c.Must(ctx, "history", "ct-2", "-j")
		started, err2 := c.BootOf(ctx, "ct-1")
		err = errors.Join(err, err2, c.JSON(ctx, &list, "list", "-a"))
		return fmt.Sprintf("%+v %s %s", list, history, started), err
	}
	before, err := state()
	ok(err)
	unchanged := func() error {
		if now, err := state(); err != nil || now != before {
			return errors.Join(err, fmt.Errorf("got %s\nwant %s", now, before))
		}
		return nil
	}

	upgrade("m1", "n1")
	eventually("beside the release", unchanged)
	format(cluster.Format3)
	upgrade("m2", "m3")
	format(store.Format)
	upgrade("n2")
	eventually("after the upgrade", unchanged)

	must("store", "snapshot", "restore", snapshot, "--data-dir", newCluster(t, c), "--id", "m1", "--raft-advertise", "10.77.0.11:7701")
	ok(errors.Join(c.Lab.Start("m1"), c.Lab.Start("m2"), c.Lab.Start("m3"), c.Lab.WaitReady(ctx)))
	eventually("after the restore", unchanged)
	format(store.Format)

	must("start", "ct-2")
	if got := must("exec", "ct-2", "--", "cat", "/note"); got != "kept\n" {
		t.Errorf("the container's file has %q", got)
	}
	must("migrate", "ct-1")
	for _, name := range []string{"ct-1", "ct-2"} {
		must("destroy", name, "--force", "--yes")
	}
}

// buildRelease returns a directory with the released daemons.
func buildRelease(t *testing.T, ctx context.Context) string {
	t.Helper()
	if out, err := exec.CommandContext(ctx, "git", "cat-file", "-e", released).CombinedOutput(); err != nil {
		t.Skipf("commit %.7s is not in this checkout (git fetch --unshallow gets it): %v %s", released, err, out)
	}
	dir := t.TempDir()
	archive := filepath.Join(dir, "source.tar")
	for _, argv := range [][]string{
		{"git", "-C", "../..", "archive", "-o", archive, released},
		{"tar", "-C", dir, "-xf", archive},
		{"go", "-C", dir, "build", "-trimpath", "-buildvcs=false", "-tags", "runc_nocriu,seccomp", "-o", "bin/", "./cmd/vzmaster", "./cmd/vznode"},
	} {
		if out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", argv, err, out)
		}
	}
	return filepath.Join(dir, "bin")
}
