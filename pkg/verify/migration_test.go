package verify

import (
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestFailedCleanup(t *testing.T) {
	for _, tc := range []struct {
		step     cluster.SourceStep
		err      string
		findings int
	}{
		{"", "thaw: device busy", 1},
		{cluster.SourceThawed, "thaw: device busy", 0},
		{"", "copy: the cause of the abort", 0},
	} {
		s := healthy()
		s.Migrations = []cluster.Migration{{ID: "7", Source: "n1", Phase: cluster.PhaseAborting, From: cluster.Side[cluster.SourceStep]{Step: tc.step, Error: tc.err}}}
		if got := Check(s); len(got) != tc.findings || (len(got) > 0 && !strings.Contains(got[0].Text, "node n1: "+tc.err)) {
			t.Errorf("%+v: %v", tc, got)
		}
	}
}

func TestNodeWithoutLiveMigration(t *testing.T) {
	s := healthy()
	s.Nodes[1].Info.Features.NotLive = "probe criu: timeout"
	if got := Check(s); len(got) != 1 || got[0].Code != "no-live-migration" || got[0].Object != "node n2" {
		t.Errorf("findings: %v", got)
	}
}
