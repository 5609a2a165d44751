package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

// compareSnapshots times snapshots of two running containers on XFS, whose files differ only in size.
func compareSnapshots(ctx context.Context, c *harness.Cluster, gib int) error {
	const files, runs, node = 1024, 5, "n2"
	sizes, ctids := []int{1, gib}, []string{"101", "102"}
	for i, ctid := range ctids {
		if _, err := c.Must(ctx, "create", ctid, "--ostemplate", "busybox", "--cpus", "0.1", "--diskspace", fmt.Sprint(sizes[i]+1, "G"), "--on", node, "--start"); err != nil {
			return err
		}
		data := make([]byte, sizes[i]<<30/files)
		_, _ = rand.Read(data) // never fails
		for n := range files {
			if err := errors.Join(ctx.Err(), os.WriteFile(c.Lab.DiskPath(node, fmt.Sprint("private/", ctid, "/data", n)), data, 0o644)); err != nil {
				return err
			}
		}
	}
	disk, err := os.Open(c.Lab.DiskPath(node, "private"))
	if err != nil {
		return err
	}
	if err := errors.Join(unix.Syncfs(int(disk.Fd())), disk.Close()); err != nil {
		return err
	}
	var took [2][]time.Duration
	for run := range runs {
		for i, ctid := range ctids {
			begin := time.Now()
			if _, err := c.Must(ctx, "snapshot", "create", ctid, fmt.Sprint("s", run)); err != nil {
				return err
			}
			took[i] = append(took[i], time.Since(begin).Round(time.Millisecond))
		}
	}
	for i := range took {
		fmt.Printf("snapshots of %d GiB in %d files on XFS: %v\n", sizes[i], files, took[i])
		slices.Sort(took[i])
	}
	fmt.Println("medians:", verdict(float64(took[1][runs/2])/float64(took[0][runs/2]), 2))
	return nil
}
