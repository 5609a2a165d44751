package recovery

import (
	"strings"
	"testing"
)

func TestEveryPromiseHolds(t *testing.T) {
	explore(t, Bounds{Faults: 1, Orders: 1}, Bounds{Faults: 1, Orders: 1, Replica: true, HA: true})
}

func TestEveryPromiseHoldsWithMoreFaults(t *testing.T) {
	explore(t, Bounds{Faults: 2, Orders: 2}, Bounds{Faults: 1, Orders: 2, Replica: true}, Bounds{Faults: 2, Orders: 1, Replica: true, HA: true})
}

func explore(t *testing.T, all ...Bounds) {
	for _, b := range all {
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
		StopBelieved: {Bounds{Faults: 1, Orders: 2, Replica: true}, "W1"}, LackBelieved: {small, "W1"}, SourceTrusted: {Bounds{Orders: 1}, "W2"},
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
