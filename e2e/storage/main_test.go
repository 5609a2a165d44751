package storage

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

const (
	trapDir     = "failpoints"
	metricsAddr = "127.0.0.1:7703" // on the master's host
)

var c *harness.Cluster

func TestMain(m *testing.M) {
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "e2e/storage:", err)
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
	dir, err := os.MkdirTemp("", "storage")
	if err != nil {
		return 1, err
	}
	defer os.RemoveAll(dir)
	if out, err := exec.CommandContext(ctx, "testdata/template.sh", filepath.Join(harness.TemplateDir(), "busybox.tar"), dir).CombinedOutput(); err != nil {
		return 1, fmt.Errorf("build the template: %w: %s", err, out)
	}
	// Small disks can be filled. Only that of n3 has quotas.
	c, err = harness.Up(ctx, lab.Config{
		Name: "e2estorage", Masters: 1, Nodes: 3, Unlike: true, DiskSize: 1 << 30, Ephemeral: true, Env: []string{failpoint.Env + "=/run/" + trapDir},
		BinDir: filepath.Join(bin, "failpoints"), KeeperArgv: []string{filepath.Join(bin, "vzlab"), "host-init"},
		MasterArgs: []string{"--metrics-listen", metricsAddr},
	})
	if err != nil {
		return 1, err
	}
	defer func() { err = errors.Join(err, c.Close(code != 0 || err != nil)) }()
	if _, err := c.Must(ctx, "template", "import", "tools", filepath.Join(dir, "tools.tar")); err != nil {
		return 1, err
	}
	return m.Run(), nil
}
