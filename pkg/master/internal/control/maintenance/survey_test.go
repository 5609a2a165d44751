package maintenance

import (
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// An open session hides other findings, but not this one: closing it does not make a live move possible.
func TestNestedContainersMoveByRestart(t *testing.T) {
	s := Survey{Blockers: map[string]cluster.Blockers{"101": {{Code: cluster.BlockerSession}, {Code: "namespace"}, {Code: cluster.BlockerNesting}}}}
	if why, _ := s.blocker(cluster.Container{CTID: "101"}, false); !strings.Contains(why, "by restart") {
		t.Errorf("the plan says %q", why)
	}
}
