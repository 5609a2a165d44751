package telemetry

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// TestShippedQueriesUseOurMetrics: promtool checks the syntax, but not that a metric exists.
func TestShippedQueriesUseOurMetrics(t *testing.T) {
	descs := make(chan *prometheus.Desc, 1000)
	newMetrics(follower).registry.Describe(descs)
	replicas{}.Describe(descs)
	outlooks{}.Describe(descs)
	close(descs)
	known := ""
	for d := range descs {
		known += d.String()
	}
	for _, file := range []string{"alerts.yml", "dashboard.json"} {
		text, err := os.ReadFile("../../packaging/monitoring/" + file)
		used := regexp.MustCompile(`\b(vzcluster_\w+?)(_bucket|_sum)?\b`).FindAllSubmatch(text, -1)
		if len(used) == 0 {
			t.Fatalf("%s has no queries: %v", file, err)
		}
		for _, m := range used {
			if !strings.Contains(known, `"`+string(m[1])+`"`) {
				t.Errorf("%s uses %s, which no master exports", file, m[0])
			}
		}
	}
}
