package files

import (
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

func FuzzParseLocks(f *testing.F) {
	const info = "pos:\t0\nlock:\t1: POSIX  ADVISORY  WRITE 38 fe:00:12 10 14\nlock:\t2: LEASE  ACTIVE    READ 38 fe:00:12 0 EOF\n"
	want := []lock{{Kind: "POSIX", Mode: "WRITE", Start: 10, Len: 5, owner: "38", file: "fe:00:12"}, {Kind: "LEASE", Mode: "READ", owner: "38", file: "fe:00:12"}}
	if got := parseLocks(carry.Ref{}, info); !slices.Equal(got, want) {
		f.Errorf("got %v, want %v", got, want)
	}
	f.Add(info)
	f.Fuzz(func(t *testing.T, info string) {
		if got := parseLocks(carry.Ref{}, info); len(got) > strings.Count(info, "lock:") {
			t.Errorf("%q has the locks %v", info, got)
		}
	})
}
