package migrate_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"golang.org/x/sys/unix"
)

// mountTmpfs mounts one, with little room, in a host's directory.
func mountTmpfs(t *testing.T, dir, options string) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root: mounts")
	}
	must(t, os.MkdirAll(dir, 0o700))
	must(t, unix.Mount("none", dir, "tmpfs", 0, options))
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
}

// refused: the migration ends for that reason, and the container has run all the time.
func (s *stage) refused(reason string) {
	s.t.Helper()
	m := s.until("the end", over)
	if m.Phase != cluster.PhaseFailed || !strings.Contains(m.Reason, reason) {
		s.t.Errorf("ended in %s: %s", m.Phase, m.Reason)
	}
	if calls := s.src.Calls(); slices.Contains(calls, "Freeze "+ctid) {
		s.t.Errorf("it was frozen: %v", calls)
	}
	s.expect(s.src, 4)
}

// A target that is full, or has no inodes left, ends the migration while the container runs: it is not even frozen, and its files stay as they
// are.
func TestNoRoomEndsItBeforeTheFreeze(t *testing.T) {
	for what, room := range map[string]string{"bytes": "size=1m", "inodes": "nr_inodes=40"} {
		t.Run(what, func(t *testing.T) {
			s := newStage(t)
			s.fillRoot(100)
			for i := range 8 {
				must(t, os.WriteFile(filepath.Join(s.src.Root(s.attempt), fmt.Sprint("more", i)), make([]byte, 200_000+i), 0o600))
				must(t, os.WriteFile(filepath.Join(s.src.Root(s.attempt), fmt.Sprint("text", i)), []byte(strings.Repeat("no hole\n", 25_000)), 0o600))
			}
			before := listing(t, s.src.Root(s.attempt))
			mountTmpfs(t, filepath.Join(s.dst.Dir, "staging"), room)
			s.refused("no space left")
			if after := listing(t, s.src.Root(s.attempt)); !slices.Equal(before, after) {
				t.Errorf("the source's files have changed:\n%v\n%v", before, after)
			}
		})
	}
}

// Memory needs room at the target, and at the source only if it is not copied beforehand.
func TestRoomForMemory(t *testing.T) {
	const used, little, enough = 200 << 20, "size=100m", "size=300m"
	for _, tc := range []struct{ name, mode, source, target, refused string }{
		{"copied beforehand", cluster.ModeAuto, little, enough, ""},
		{"copied under the freeze", cluster.ModeStopCopy, enough, enough, ""},
		{"no room for it at the source", cluster.ModeStopCopy, little, enough, "no room for images with all of its memory"},
		{"no room at the target", cluster.ModeAuto, enough, little, "no room for its 200 MiB of memory"},
		{"no room at the source", cluster.ModeAuto, "size=10m", enough, "no room for images: 64 MiB are needed"},
		{"started anew", cluster.ModeRestart, "size=10m", "size=10m", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := newStage(t)
			s.rec.Mode = tc.mode
			s.src.Used.Store(used)
			mountTmpfs(t, filepath.Join(s.src.Dir, "run"), tc.source)
			mountTmpfs(t, filepath.Join(s.dst.Dir, "run"), tc.target)
			if tc.refused != "" {
				s.refused(tc.refused)
			} else if m := s.until("the end", over); m.Phase != cluster.PhaseDone {
				t.Errorf("ended in %s: %s", m.Phase, m.Reason)
			}
		})
	}
}

// What was swapped out at the source comes into the target's memory, or into its swap.
func TestMemoryHasToFitItsLimitAtTheTarget(t *testing.T) {
	var host unix.Sysinfo_t
	must(t, unix.Sysinfo(&host))
	for reason, swap := range map[string]uint64{"--ram and --swap allow": 0, "free swap": cluster.MaxBytes} {
		t.Run(reason, func(t *testing.T) {
			s := newStage(t, func(s *stage) {
				spec := &s.attempt.Container.Spec
				spec.Resources.MemoryBytes, spec.SwapBytes = 16<<20, swap
			})
			s.src.Used.Store(32<<20 + min(swap, host.Totalswap*uint64(host.Unit)))
			s.refused(reason)
		})
	}
}
