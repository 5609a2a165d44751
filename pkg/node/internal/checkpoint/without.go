package checkpoint

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// In a build with failpoints a test can turn off units and features of CRIU, to prove that their loss is noticed. It names them in the
// file "without" among the failpoints, one in a line. The agent then writes the names of the units that carry state to "units" beside it.

// sameVDSO is among those names. Without it CRIU restores as if the kernel were another.
const sameVDSO = "same-vdso"

func turnedOff() []string {
	dir := os.Getenv(failpoint.Env)
	if !failpoint.Enabled || dir == "" {
		return nil
	}
	names, err := os.ReadFile(filepath.Join(dir, "without"))
	if err != nil {
		return nil
	}
	return strings.Split(string(names), "\n")
}

func withoutTurnedOff(units []carry.Unit) []carry.Unit {
	off := turnedOff()
	if off == nil {
		return units
	}
	carrying := slices.DeleteFunc(slices.Clone(units), func(u carry.Unit) bool {
		_, restores := u.(carry.Restorer)
		_, edits := u.(carry.Editor)
		return !restores && !edits
	})
	_ = os.WriteFile(filepath.Join(os.Getenv(failpoint.Env), "units"), []byte(strings.Join(carry.Names(carrying), "\n")), 0o600) // the test misses it
	return slices.DeleteFunc(units, func(u carry.Unit) bool { return slices.Contains(off, u.Name()) })
}
