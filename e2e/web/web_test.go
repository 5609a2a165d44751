// Package web tests the REST API and the web page against a lab: with curl, and with Chromium.
package web

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// c is the lab's cluster, shared by all tests.
var c *harness.Cluster

// scratch has what fixtures.sh makes. It goes with the lab.
var scratch = filepath.Join(lab.DefaultDir("web"), "scratch")

func TestMain(m *testing.M) {
	harness.Suite{
		Lab: lab.Config{Name: "web", Masters: 3, Nodes: 3, Web: true,
			MasterArgs: []string{"--load-window", "18s"}, NodeArgs: []string{"--capacity-memory", fmt.Sprint(3 << 30), "--restic-dir", scratch}},
		Templates: []string{"busybox"},
	}.Main(m, &c)
}

// script runs a program in dir, with vzctl-cluster in its PATH and pointed at the lab.
func script(t *testing.T, dir string, env []string, argv ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	labEnv, err := c.Lab.Environ()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir, cmd.WaitDelay = dir, 5*time.Second
	cmd.Env = slices.Concat(os.Environ(), labEnv, env, []string{"PATH=" + filepath.Dir(c.Program()) + ":" + os.Getenv("PATH"), "no_proxy=*"})
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
}

// TestManual runs the examples of docs/api.md against a master that does not lead.
func TestManual(t *testing.T) {
	page, err := os.ReadFile("../../docs/api.md")
	if err != nil {
		t.Fatal(err)
	}
	examples := ""
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllSubmatch(page, -1) {
		examples += string(block[1])
	}
	if strings.Count(examples, "/v1/") < 15 {
		t.Fatalf("too few examples:\n%s", examples)
	}
	var masters []cluster.MasterInfo
	if err := c.JSON(t.Context(), &masters, "master", "list"); err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(masters, func(m cluster.MasterInfo) bool { return !m.Leader && m.State != nil })
	dir := t.TempDir()
	if err := os.Symlink(filepath.Join(harness.TemplateDir(), "busybox.tar"), filepath.Join(dir, "busybox.tar")); err != nil || i < 0 {
		t.Fatal(err, masters)
	}
	script(t, dir, []string{"URL=" + masters[i].State.URL}, "bash", "-euxo", "pipefail", "-c", examples)
}

// TestBrowser runs the files of web/test. Each has its own browser, and removes what it has made.
func TestBrowser(t *testing.T) {
	env := []string{"SCRATCH=" + scratch, "TEMPLATES=" + harness.TemplateDir()}
	script(t, ".", env, "./fixtures.sh")
	suite := func(t *testing.T, name string, parallel bool) {
		t.Run(name, func(t *testing.T) {
			if parallel {
				t.Parallel()
			}
			script(t, ".", append([]string{"SUITE=" + name + ".test"}, env...), "../../scripts/web.sh", "test")
		})
	}
	suite(t, "moves", false)
	t.Run("together", func(t *testing.T) {
		for _, name := range []string{"backups", "containers", "cluster", "applications"} {
			suite(t, name, true)
		}
	})
	suite(t, "outages", false)
	suite(t, "recovery", false)
}

func TestFormatting(t *testing.T) {
	script(t, ".", []string{"SUITE=format.test"}, "../../scripts/web.sh", "test")
}
