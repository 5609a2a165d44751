package ipc

import (
	"slices"
	"testing"
)

const segments = "key shmid perms size cpid\n  -5  32769  1600  4096  7\n"

func TestParseObjects(t *testing.T) {
	if got := parseObjects(segments); !slices.Equal(got, []object{{32769, segmentRemoved | 0o600, 4096}}) {
		t.Errorf("%v", got)
	}
}

func FuzzObjects(f *testing.F) {
	f.Add(segments)
	f.Fuzz(func(_ *testing.T, table string) { parseObjects(table) })
}
