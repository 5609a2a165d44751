package cgroup

import (
	"testing"
)

func TestOwnMemory(t *testing.T) {
	for name, tc := range map[string]struct {
		stat string
		want uint64
	}{
		"v1":      {"cache 9000\nrss 1\nshmem 2\nswap 4\ntotal_cache 9000\ntotal_rss 100\ntotal_shmem 20\ntotal_swap 3\n", 123},
		"v2":      {"anon 100\nfile 9000\nkernel 7\nshmem 20\n", 120},
		"nothing": {"", 0},
	} {
		if got := ownMemory(tc.stat); got != tc.want {
			t.Errorf("%s: %d, want %d", name, got, tc.want)
		}
	}
}
