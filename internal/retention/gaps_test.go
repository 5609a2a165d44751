package retention

import (
	"slices"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestVolumeNameIsUsedAgain(t *testing.T) {
	for _, keep := range []policy{{Last: 1}, {Last: 1, Daily: 2}} {
		var stored backups
		for _, b := range every(6*time.Hour, 16) {
			if b.ID != "d" && b.ID != "e" {
				b.Volumes = []string{"data"}
			}
			stored = append(stored, b)
			v := Judge(stored, cluster.Expiry{CTID: "101", ResticID: b.ID, Keep: keep}, nil, nil)
			stored = slices.DeleteFunc(stored, func(b cluster.StoredBackup) bool { return slices.Contains(v.Remove, b.ID) })
		}
		last := cluster.Expiry{CTID: "101", ResticID: "p", Keep: keep}
		if got := Judge(stored, last, nil, nil).String(); got != " c:files" {
			t.Errorf("%+v: %q", keep, got)
		}
		if got := Judge(stored[1:], last, nil, nil).String(); got != "e" {
			t.Errorf("%+v, after the operator has removed it: %q", keep, got)
		}
	}
}
