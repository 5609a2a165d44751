package mappings

import (
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

func TestKinds(t *testing.T) {
	for _, c := range []struct{ permissions, path, flags, ours, stock string }{
		{"rw-p", "[anon:heap]", "rd wr mr mw me ac wf dp", "", ""},
		{"r--p", "[vvar]", "rd mr pf io de dd sl", "", ""},
		{"r--p", "/lib/libc.so", "rd mr sl", "", "sealed"},
		{"rw-p", "[stack]", "rd wr gd lo", "", "mlockall"},
		{"r-xs", "/dev/zero (deleted)", "rd ex sh", "", "lowest executable"},
		{"rw-p", "", "rd wr zz", "unknown flag", "unknown flag"},
		{"rw-s", "/secretmem (deleted)", "rd wr sh", "secretmem", "secretmem"},
		{"rw-s", "anon_inode:[io_uring]", "rd wr sh", "io_uring", "io_uring"},
	} {
		for patched, want := range map[bool]string{true: c.ours, false: c.stock} {
			s := survey{process: &carry.Process{}, settings: patched, anyCode: patched}
			s.check(proc.Mapping{Permissions: c.permissions, Path: c.path, Details: "VmFlags: " + c.flags + " \n"})
			if (len(s.found) == 0) != (want == "") || want != "" && !strings.Contains(s.found[0].Reason, want) {
				t.Errorf("%+v, patched %t: %v", c, patched, s.found)
			}
		}
	}
}
