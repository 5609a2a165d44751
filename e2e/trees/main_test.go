package trees

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// The nodes, by their file systems.
const ext4, xfs, btrfs = "n1", "n2", "n3"

var (
	c       *harness.Cluster
	busybox = filepath.Join(harness.TemplateDir(), "busybox.tar")
)

func TestMain(m *testing.M) {
	harness.Suite{Lab: lab.Config{Name: "e2etrees", Masters: 1, Nodes: 3, Unlike: true}, Templates: []string{"busybox"}}.Main(m, &c)
}

// try runs the command line. One that hangs fails the test.
func try(t *testing.T, args ...string) harness.Result {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	r, err := c.CLI(ctx, args...)
	harness.Check(t, errors.Join(err, ctx.Err()))
	return r
}

func cli(t *testing.T, args ...string) string {
	t.Helper()
	r := try(t, args...)
	if r.Code != 0 {
		t.Fatalf("%v: exit %d: %s%s", args, r.Code, r.Stdout, r.Stderr)
	}
	return r.Stdout
}

// refused runs a command that must fail and say want.
func refused(t *testing.T, want string, args ...string) {
	t.Helper()
	if r := try(t, args...); r.Code == 0 || !strings.Contains(r.Stdout+r.Stderr, want) {
		t.Errorf("%v: exit %d without %q: %s%s", args, r.Code, want, r.Stdout, r.Stderr)
	}
}

var small = []string{"--ram", "64M", "--cpus", "0.2", "--diskspace", "512M"}

// create makes a container that goes with the test.
func create(t *testing.T, name, node string, args ...string) {
	t.Helper()
	temporary(t, name)
	cli(t, append(append([]string{"create", name, "--on", node, "--ostemplate", "busybox"}, small...), args...)...)
}

func temporary(t *testing.T, name string) {
	t.Cleanup(func() {
		if r := try(t, "destroy", name, "--force"); r.Code != 0 && try(t, "show", name).Code == 0 {
			t.Error(r.Stderr)
		}
	})
}

func record(t *testing.T, name string) cluster.Container {
	t.Helper()
	ct, err := c.Container(t.Context(), name)
	harness.Check(t, err)
	return ct
}

func inGuest(t *testing.T, name, script string) string {
	t.Helper()
	return strings.TrimSpace(cli(t, "exec", name, "--", "sh", "-ec", script))
}

// hostRoot is a node's root directory, as this process reaches it.
func hostRoot(t *testing.T, node string) string {
	t.Helper()
	hosts, err := c.Lab.Hosts()
	harness.Check(t, err)
	return fmt.Sprintf("/proc/%d/root", hosts[slices.IndexFunc(hosts, func(h lab.Host) bool { return h.Name == node })].Pid)
}

// onNode runs a script in a node's mount namespace.
func onNode(t *testing.T, node, script string, args ...string) string {
	t.Helper()
	return sh(t, `ns=$0 script=$1; shift; exec nsenter --mount="$ns" sh -ec "$script" sh "$@"`, append([]string{hostRoot(t, node) + "/proc/1/ns/mnt", script}, args...)...)
}

// sh runs a script, whose arguments begin with $0.
func sh(t *testing.T, script string, args ...string) string {
	t.Helper()
	out, err := exec.Command("sh", append([]string{"-ec", script}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %.3000s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// unpacked returns a directory with BusyBox's root.
func unpacked(t *testing.T) string {
	dir := t.TempDir()
	t.Cleanup(func() { sh(t, `rm -rf "$0"`, dir) }) // of any depth
	sh(t, `tar -xpf "$0" -C "$1"`, busybox, dir)
	return dir
}
