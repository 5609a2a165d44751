package replica

import (
	"strings"
	"testing"
)

func TestEveryPromiseHolds(t *testing.T) {
	r := Explore(2, 2, NoMutant)
	t.Logf("2 faults, 2 orders: %v", r)
	if r.Violation != "" {
		t.Fatal(r.Trace)
	}
}

func TestEveryRuleIsNeeded(t *testing.T) {
	for m, promise := range map[Mutant]string{NoFence: "P1", NothingKept: "P2", OnlyOwnerKept: "P2", PassedNotKept: "P2", OnlyNamedKept: "P2", AnyAge: "P3", DropUnsettled: "P2"} {
		t.Run(string(m), func(t *testing.T) {
			r := Explore(2, 2, m)
			if t.Log(r); !strings.HasPrefix(r.Violation, promise) {
				t.Errorf("%s holds without this rule\n%s", promise, r.Trace)
			}
		})
	}
}
