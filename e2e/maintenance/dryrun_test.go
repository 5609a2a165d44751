package maintenance

import (
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

func TestDryRunsAskTheTargets(t *testing.T) {
	s := newSite(t, "dryruns")
	s.run(t, 0, "create a --on n1 --dry-run --volume data,mp=/data,size=16M --ipadd 10.77.1.5/16"+tiny)
	harness.Check(t, s.Residue("n1"))
	s.run(t, 0, "create a --on n1"+tiny)
	harness.Check(t, s.Memcheck(s.ctx, "a", 16))
	for _, node := range []string{"n2", "n3"} {
		_, err := s.LimitAvailable(s.ctx, node, 8)
		harness.Check(t, err)
	}
	s.await(t, "the report of its memory", func() bool { _, err := s.Must(s.ctx, "migrate", "a", "--dry-run"); return err != nil })
	for _, line := range []string{"migrate a --dry-run", "migrate a", "evacuate n1 --dry-run"} {
		contains(t, s.run(t, 4, line), "no room for its")
	}
	contains(t, s.run(t, 0, "evacuate n1 --fallback restart --dry-run"), "no room for its", "(restart)")
	s.run(t, 0, "evacuate n1 --fallback restart")
}
