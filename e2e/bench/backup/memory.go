package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

var programs = []string{"vznode", "vzmaster", "vzctl-cluster"}

// compareMemory measures each size on a new cluster, since a process's peak never falls.
func compareMemory(ctx context.Context, gib int) error {
	var peaks [2]map[string]int
	for i, size := range []int{1, gib} {
		err := inLab(ctx, "busybox", false, func(c *harness.Cluster) (err error) {
			if err = populate(ctx, c, size); err == nil {
				peaks[i], err = backUpAndRestore(ctx, c, size)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	for _, p := range programs {
		small, large := peaks[0][p], peaks[1][p]
		fmt.Printf("peak memory of %s: %d MiB at 1 GiB, %d MiB at %d GiB; %s\n", p, small>>10, large>>10, gib, verdict(float64(large)/float64(small), 1.5))
	}
	return nil
}

// populate gives a running container files of 64 MiB that zstd cannot compress.
func populate(ctx context.Context, c *harness.Cluster, gib int) error {
	if _, err := c.Must(ctx, "create", "101", "--ostemplate", "busybox", "--diskspace", fmt.Sprint(gib+1, "G"), "--on", "n1", "--start"); err != nil {
		return err
	}
	data := make([]byte, 64<<20)
	_, _ = rand.Read(data) // never fails
	for i := range gib * 16 {
		if err := errors.Join(ctx.Err(), os.WriteFile(c.Lab.DiskPath("n1", fmt.Sprint("private/101/data", i)), data, 0o644)); err != nil {
			return err
		}
	}
	return nil
}

// backUpAndRestore pipes a backup into a restore on the other node, and returns each program's highest resident memory in KiB.
func backUpAndRestore(ctx context.Context, c *harness.Cluster, gib int) (map[string]int, error) {
	env, err := c.Lab.Environ()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", `"$0" backup 101 --output - | "$0" restore-backup - --as 102 --on n2`, c.Program())
	cmd.Env = append(os.Environ(), env...)
	begin, done := time.Now(), make(chan error, 1)
	go func() {
		out, err := cmd.CombinedOutput()
		if err != nil {
			err = fmt.Errorf("%w: %s", err, out)
		}
		done <- err
	}()
	peaks := map[string]int{}
	for {
		select {
		case err := <-done:
			fmt.Printf("%d GiB backed up and restored in %v\n", gib, time.Since(begin).Round(time.Second))
			return peaks, err
		case <-time.After(200 * time.Millisecond):
			samplePeaks(c, peaks)
		}
	}
}

// samplePeaks reads VmHWM of the cluster's daemons and clients. Other labs may run the same programs.
func samplePeaks(c *harness.Cluster, peaks map[string]int) {
	ours := func(env string) bool { return env == "VZLAB_NAME="+c.Lab.Name() || env == "VZLAB_DIR="+c.Lab.Dir() }
	all, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, proc := range all {
		exe, _ := os.Readlink(proc + "/exe") // it may have ended
		if filepath.Dir(exe) != filepath.Dir(c.Program()) {
			continue
		}
		if environ, _ := os.ReadFile(proc + "/environ"); !slices.ContainsFunc(strings.Split(string(environ), "\x00"), ours) {
			continue
		}
		status, _ := os.ReadFile(proc + "/status")
		_, value, _ := strings.Cut(string(status), "VmHWM:")
		var kib int
		if _, err := fmt.Sscan(value, &kib); err == nil {
			peaks[filepath.Base(exe)] = max(peaks[filepath.Base(exe)], kib)
		}
	}
}
