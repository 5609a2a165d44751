package bounds

import (
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/multiply"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestTwinsAmongManyObjects(t *testing.T) {
	for _, tc := range []struct {
		kind  string
		count int
		flags []string
		twins bool
	}{
		{"mapped_files", 10000, []string{"--standby=true"}, true},
		{"tcp_sockets", 1000, nil, false}, // twins would lengthen the freeze
	} {
		t.Run(tc.kind, func(t *testing.T) {
			ctx, _ := guest(t)
			harness.Check(t, multiply.Make(ctx, c, "guest", tc.kind, tc.count))
			var m cluster.Migration
			harness.Check(t, c.JSON(ctx, &m, append([]string{"migrate", "guest", "--to", "n2"}, tc.flags...)...))
			if m.Stats.Twins > 0 != tc.twins {
				t.Errorf("%d twins (%s)", m.Stats.Twins, m.Stats.NoTwins)
			}
		})
	}
}
