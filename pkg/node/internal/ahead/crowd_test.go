package ahead

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/opencontainers/cgroups"

	"github.com/vzcluster/vzcluster/pkg/node/internal/cglimit"
)

// A sleeper has to run to stop, and would wait for the turns of all that compute.
func TestNoneRestsAmongStarvedThreads(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	parent, file := filepath.Join(cglimit.Mount, "cpu"), "cpu.cfs_quota_us"
	if cgroups.IsCgroup2UnifiedMode() {
		parent, file = cglimit.Mount, "cpu.max"
	}
	dir := filepath.Join(parent, fmt.Sprint("vztest-ahead-", os.Getpid()))
	check(t, os.Mkdir(dir, 0o755))
	t.Cleanup(func() { check(t, os.Remove(dir)) })
	limit := func(quota int) { check(t, os.WriteFile(filepath.Join(dir, file), []byte(strconv.Itoa(quota)), 0)) }
	var pids []int
	start := func(args ...string) {
		cmd := exec.Command(args[0], args[1:]...)
		check(t, cmd.Start())
		t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
		check(t, cgroups.WriteCgroupProc(dir, cmd.Process.Pid))
		pids = append(pids, cmd.Process.Pid)
	}
	start("sleep", "1000")
	for end := time.Now().Add(time.Minute); len(Resting(pids)) == 0; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the sleeper does not rest")
		}
	}
	limit(2000)
	for range 30 {
		start("sh", "-c", "while :; do :; done")
	}
	if got := Resting(pids); len(got) > 0 {
		t.Errorf("with 2 %% of a CPU, %v may be stopped", got)
	}
	limit(20000)
	if got := Resting(pids); !slices.Contains(got, pids[0]) {
		t.Errorf("with 20 %% of a CPU, only %v may be stopped", got)
	}
}
