package migration

import (
	"testing"
)

func TestEveryPromiseHolds(t *testing.T) {
	for _, l := range []Limits{{3, 1, 0}, {2, 1, 2}, {1, 2, 2}} {
		r := Explore(l, NoMutant)
		t.Logf("%+v: %v", l, r)
		if r.Violation != "" {
			t.Fatalf("%s\n%s", r.Violation, r.Trace)
		}
	}
}

// Each rule is there for a reason: without it a promise is broken.
func TestEveryRuleIsNeeded(t *testing.T) {
	for m := NoMutant + 1; m < mutants; m++ {
		t.Run(m.String(), func(t *testing.T) {
			for _, l := range []Limits{{1, 0, 2}, {1, 1, 2}, {2, 0, 2}, {2, 1, 2}} {
				if r := Explore(l, m); r.Violation != "" {
					t.Logf("%+v: %v", l, r)
					return
				}
			}
			t.Error("nothing breaks without this rule")
		})
	}
}
