package trees

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/internal/randomtree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

type tree struct{ randomtree.Tree }

// same compares the tree with a container's files.
func (tr tree) same(t *testing.T, name, after string) {
	t.Helper()
	ct := record(t, name)
	if out := onNode(t, ct.Node, `exec "$@"`, tr.Compare(ct)...); out != "" {
		t.Fatalf("after %s on %s:\n%.3000s", after, ct.Node, out)
	}
}

// Random trees go through every path between the three file systems, and rsync finds no difference. RAPID_SEED chooses them; 0 draws new ones.
func TestRandomTrees(t *testing.T) {
	seed := randomtree.Seed()
	nodes := []string{ext4, xfs, btrfs}
	for i, first := range nodes {
		t.Run("from "+first, func(t *testing.T) {
			t.Log("seed", seed)
			second, third := nodes[(i+1)%3], nodes[(i+2)%3]
			tr := tree{randomtree.Grow(t, rand.New(rand.NewPCG(seed, uint64(i))), unpacked(t))}
			name := func(what string) string { temporary(t, what+first); return what + first }
			ct, imported, restored, clone := name("made"), name("imported"), name("restored"), name("clone")
			flags := small
			if i == int(seed%3) {
				flags = append(flags[:len(flags):len(flags)], "--privileged")
			}

			conf := filepath.Join(t.TempDir(), "ve.conf")
			harness.Check(t, os.WriteFile(conf, []byte("ONBOOT=no\n"), 0o600))
			cli(t, append([]string{"import-openvz", "--private", tr.Root, "--conf", conf, "--as", imported, "--on", second, "--no-start"}, flags...)...)
			tr.same(t, imported, "import-openvz")
			cli(t, "template", "import", ct, tr.Root)
			cli(t, append([]string{"create", ct, "--ostemplate", ct, "--on", first, "--start"}, flags...)...)
			tr.same(t, ct, "create")

			file := filepath.Join(t.TempDir(), "backup")
			cli(t, "backup", ct, "--output", file)
			cli(t, "restore-backup", file, "--as", restored, "--on", second, "--grant", "privileged")
			tr.same(t, restored, "the backup of a running container")
			cli(t, "clone", restored, clone, "--on", third)
			tr.same(t, clone, "the clone of a stopped one")

			cli(t, "snapshot", "create", ct, "whole")
			cli(t, "migrate", ct, "--to", second)
			tr.same(t, ct, "a live migration")
			inGuest(t, ct, "rm -r /way/joint/all; echo x >/way/joint/new")
			cli(t, "snapshot", "restore", ct, "whole")
			tr.same(t, ct, "a snapshot")

			cli(t, "migrate", imported, "--to", first)
			tr.same(t, imported, "a cold migration")
			cli(t, "set", imported, "--layout", "image")
			tr.same(t, imported, "the conversion to an image")
			cli(t, "migrate", imported, "--to", third)
			tr.same(t, imported, "the migration of an image")
			cli(t, "set", imported, "--layout", "dir")
			tr.same(t, imported, "the conversion to a directory")

			for _, name := range []string{ct, imported, restored, clone} {
				if record(t, name).Node != btrfs { // whose quota groups count metadata too
					usageIsDu(t, name)
				}
			}
		})
	}
}

type usage struct{ Usage cluster.Usage }

// usageIsDu stops a container, which has its node measure it again.
func usageIsDu(t *testing.T, name string) {
	t.Helper()
	ct := record(t, name)
	if ct.State != cluster.ContainerRunning {
		cli(t, "start", name)
	}
	cli(t, "stop", name, "--force")
	harness.Check(t, harness.Poll(t.Context(), "the usage of "+name, time.Minute, func() error {
		var doc usage
		harness.Check(t, c.JSON(t.Context(), &doc, "show", name))
		if du := onNode(t, ct.Node, `du -sB1 /vz/private/$1/ | cut -f1`, ct.CTID); du != fmt.Sprint(doc.Usage.DiskBytes) {
			return fmt.Errorf("%d bytes, du says %s", doc.Usage.DiskBytes, du)
		}
		return nil
	}))
}
