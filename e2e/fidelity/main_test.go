package fidelity

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

const trapDir = "failpoints"

var c *harness.Cluster

func TestMain(m *testing.M) {
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "e2e/fidelity:", err)
		code = max(code, 1)
	}
	os.Exit(code)
}

func run(m *testing.M) (code int, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	bin, err := harness.BinDir()
	if err != nil {
		return 1, err
	}
	dir, err := os.MkdirTemp("", "fidelity")
	if err != nil {
		return 1, err
	}
	defer os.RemoveAll(dir)
	if out, err := exec.CommandContext(ctx, "testdata/template.sh", filepath.Join(harness.TemplateDir(), "busybox.tar"), dir).CombinedOutput(); err != nil {
		return 1, fmt.Errorf("build the template: %w: %s", err, out)
	}
	c, err = harness.Up(ctx, lab.Config{
		Name: "e2efidelity", Masters: 1, Nodes: 3, Unlike: true, Ephemeral: true, Env: []string{failpoint.Env + "=/run/" + trapDir},
		BinDir: filepath.Join(bin, "failpoints"), KeeperArgv: []string{filepath.Join(bin, "vzlab"), "host-init"},
	})
	if err != nil {
		return 1, err
	}
	defer func() { err = errors.Join(err, c.Close(code != 0 || err != nil)) }()
	if _, err := c.Must(ctx, "template", "import", "cases", filepath.Join(dir, "cases.tar")); err != nil {
		return 1, err
	}
	return m.Run(), nil
}
