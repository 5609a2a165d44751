// Command backup compares the pause of a backup with that of the same container's migration, the memory that a backup and its restore take at
// two sizes, and the time of a snapshot at two sizes. It fails only if an operation does, never for being slow.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

func main() {
	runs := flag.Int("runs", 5, "backups and migrations of PostgreSQL; 0 skips them")
	gib := flag.Int("gib", 10, "GiB of files to compare with 1 GiB, with three times that free in /var/tmp; 0 skips that")
	snapshot := flag.Int("snapshot-gib", 10, "GiB of a snapshot on XFS to compare with 1 GiB; 0 skips that")
	flag.Parse()
	if flag.NArg() > 0 || *runs < 0 || *gib < 0 || *snapshot < 0 {
		flag.Usage()
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	var err error
	if *runs > 0 {
		err = inLab(ctx, "debian-postgres", false, func(c *harness.Cluster) error { return comparePauses(ctx, c, *runs) })
	}
	if err == nil && *gib > 0 {
		err = compareMemory(ctx, *gib)
	}
	if err == nil && *snapshot > 0 {
		err = inLab(ctx, "busybox", true, func(c *harness.Cluster) error { return compareSnapshots(ctx, c, *snapshot) })
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

// inLab runs f on a new cluster that has one template. With unlike, n2 has XFS.
func inLab(ctx context.Context, template string, unlike bool, f func(*harness.Cluster) error) (err error) {
	c, err := harness.Up(ctx, lab.Config{Name: "benchbackup", Masters: 1, Nodes: 2, Unlike: unlike, Ephemeral: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close(err != nil)) }()
	if _, err := c.Must(ctx, "template", "import", template, filepath.Join(harness.TemplateDir(), template+".tar")); err != nil {
		return err
	}
	return f(c)
}

func verdict(ratio, goal float64) string {
	if ratio <= goal {
		return fmt.Sprintf("ratio %.2f, goal %.1f: met", ratio, goal)
	}
	return fmt.Sprintf("ratio %.2f, goal %.1f: MISSED", ratio, goal)
}
