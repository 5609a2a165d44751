package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	criustats "github.com/checkpoint-restore/go-criu/v7/stats"

	"github.com/vzcluster/vzcluster/e2e/bench/internal/stats"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

// Alone is what CRIU takes for itself, by its own count and as the agent runs it: most of a freeze when there are many processes. Medians.
type Alone struct {
	Processes int           `json:"processes"`  // that only sleep, outside of any container
	Frozen    time.Duration `json:"frozen_ns"`  // by a dump
	Restored  time.Duration `json:"restore_ns"` // until they can be let go
}

func (a Alone) String() string {
	return fmt.Sprintf("CRIU alone, with sleeping processes on one host (%d): %s frozen by the dump, %s to restore", a.Processes, millis(a.Frozen), millis(a.Restored))
}

const aloneRuns = 5

// alone measures CRIU with one process and so many more.
func alone(ctx context.Context, l *lab.Lab, more int) (Alone, error) {
	if err := putScript(l, hosts[0], "alone.sh"); err != nil {
		return Alone{}, err
	}
	const dir = "alone"
	if out, err := l.Exec(ctx, hosts[0], filepath.Join(scriptDir, "alone.sh"), strconv.Itoa(more), strconv.Itoa(aloneRuns), filepath.Join(scriptDir, dir)); err != nil {
		return Alone{}, fmt.Errorf("criu alone: %w: %s", err, out)
	}
	var frozen, restored []time.Duration
	for run := range aloneRuns {
		d, r, err := criuStats(l.DiskPath(hosts[0], filepath.Join(dir, strconv.Itoa(run+1))))
		if err != nil {
			return Alone{}, fmt.Errorf("criu alone: %w", err)
		}
		frozen, restored = append(frozen, d), append(restored, r)
	}
	return Alone{more + 1, stats.Median(frozen), stats.Median(restored)}, nil
}

func criuStats(path string) (frozen, restored time.Duration, err error) {
	dir, err := os.Open(path)
	if err != nil {
		return 0, 0, err
	}
	defer dir.Close()
	d, err := criustats.CriuGetDumpStats(dir)
	r, errRestore := criustats.CriuGetRestoreStats(dir)
	return time.Duration(d.GetFrozenTime()) * time.Microsecond, time.Duration(r.GetRestoreTime()) * time.Microsecond, errors.Join(err, errRestore)
}
