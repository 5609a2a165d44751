package recovery

import (
	"strings"
	"testing"
)

var (
	plain      = Bounds{Faults: 2, Orders: 1}
	replicated = Bounds{Faults: 1, Orders: 2, Replica: true}
	guarded    = Bounds{Faults: 2, Orders: 1, Replica: true, HA: true}
)

func TestEveryStateHasAWayOut(t *testing.T) {
	for _, b := range []Bounds{plain, replicated, guarded} {
		r := Explore(b, NoMutant)
		if t.Logf("%+v: %v", b, r); r.Violation != "" {
			t.Error(r.Trace)
		}
	}
}

func TestEveryRuleIsNeeded(t *testing.T) {
	small := Bounds{Faults: 1, Replica: true, HA: true}
	for m, c := range map[Mutant]struct {
		Bounds
		promise string
	}{
		StopBelieved: {replicated, "W1"}, LackBelieved: {small, "W1"}, SourceTrusted: {plain, "W2"},
		OnlyOffline: {small, "L"}, OnlyReplicas: {small, "L"}, AwaitsAll: {small, "L"},
	} {
		t.Run(string(m), func(t *testing.T) {
			r := Explore(c.Bounds, m)
			if t.Log(r); !strings.HasPrefix(r.Violation, c.promise) {
				t.Errorf("%s holds without this rule\n%s", c.promise, r.Trace)
			}
		})
	}
}
