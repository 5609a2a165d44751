package migration

import (
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Each side's figures come into the record as soon as they are known, and a report without them takes none away.
func TestMergeStats(t *testing.T) {
	const expected = 60 * time.Millisecond
	for _, tc := range []struct {
		name      string
		had, says cluster.MigrationStats
		want      cluster.MigrationStats
	}{
		{"a post-copy needs no rate to know what to expect", cluster.MigrationStats{}, cluster.MigrationStats{Way: cluster.ModePostCopy, Expected: expected},
			cluster.MigrationStats{Way: cluster.ModePostCopy, Expected: expected}},
		{"the last round counts", cluster.MigrationStats{MemoryRate: 9, MemoryDirty: 5, Expected: time.Second}, cluster.MigrationStats{MemoryRate: 7, Expected: expected},
			cluster.MigrationStats{MemoryRate: 7, Expected: expected}},
		{"the target says what was lost", cluster.MigrationStats{Expected: expected}, cluster.MigrationStats{Lost: "why", MemoryLost: 4096},
			cluster.MigrationStats{Expected: expected, Lost: "why", MemoryLost: 4096}},
		{"the source does not know", cluster.MigrationStats{Lost: "why", MemoryLost: 4096}, cluster.MigrationStats{Rounds: 2},
			cluster.MigrationStats{Rounds: 2, Lost: "why", MemoryLost: 4096}},
	} {
		got := tc.had
		if mergeStats(&got, tc.says); got != tc.want {
			t.Errorf("%s: %+v", tc.name, got)
		}
	}
}
