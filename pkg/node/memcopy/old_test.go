//go:build failpoints

package memcopy

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// On a kernel without PAGEMAP_SCAN neither the tracker nor CRIU can ask for it: all that the processes have is compared, and arrives just the same.
func TestCopyIsTheDumpOfAnOldKernel(t *testing.T) {
	const dontUsePagemapScan = 135 // of CRIU's own faults
	for name, build := range builds(t) {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "criu")
			if err := os.WriteFile(path, fmt.Appendf(nil, "#!/bin/sh\nCRIU_FAULT=%d exec %s \"$@\"\n", dontUsePagemapScan, build), 0o700); err != nil {
				t.Fatal(err)
			}
			dir := t.TempDir()
			t.Setenv(failpoint.Env, dir)
			trap, err := failpoint.Dir(dir).Arm(failpoint.HostWatch.Before(), "", 1, failpoint.Fail)
			if err != nil {
				t.Fatal(err)
			}
			testCopyIsTheDump(t, path)
			if !trap.Reached() {
				t.Error("the kernel was not an old one")
			}
		})
	}
}
