package cluster

import (
	"errors"
	"maps"
	"slices"
	"testing"
)

func TestRules(t *testing.T) {
	spec := func(r Rules) Spec { return Spec{Template: "t", Rules: r}.WithDefaults() }
	for _, tc := range []struct {
		name string
		r    Rules
		ok   bool
	}{
		{"none", Rules{}, true},
		{"all", Rules{"db", []string{"disk=ssd", "rack!=r1"}, []string{"a"}, []string{"web", "web@rack"}, []string{"web@rack"}, []string{"disk=nvme"}}, true},
		{"no preference", Rules{Prefer: []string{"disk"}}, false},
		{"pool", Rules{Pool: "a b"}, false},
		{"no condition", Rules{Constraints: []string{"disk"}}, false},
		{"empty value", Rules{Constraints: []string{"disk="}}, false},
		{"empty key", Rules{Constraints: []string{"!=ssd"}}, false},
		{"empty label", Rules{Spread: []string{"web@"}}, false},
		{"two labels", Rules{Spread: []string{"web@a@b"}}, false},
		{"twice", Rules{AntiAffinity: []string{"web", "web"}}, false},
		{"together and apart", Rules{Affinity: []string{"web"}, AntiAffinity: []string{"web"}}, false},
		{"too many", Rules{Affinity: make([]string, maxRules+1)}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			err := spec(tc.r).Validate()
			var inv *InvalidError
			if (err == nil) != tc.ok || (err != nil && !errors.As(err, &inv)) {
				t.Errorf("got %v, want ok=%v", err, tc.ok)
			}
		})
	}
}

func TestConstraintHolds(t *testing.T) {
	labels := map[string]string{"disk": "ssd"}
	for s, want := range map[string]bool{"disk=ssd": true, "disk=hdd": false, "disk!=ssd": false, "disk!=hdd": true, "rack=r1": false, "rack!=r1": true} {
		c, err := ParseConstraint(s)
		if err != nil || c.Holds(labels) != want {
			t.Errorf("%s: %v, %v; want %v", s, c.Holds(labels), err, want)
		}
	}
}

func TestLabels(t *testing.T) {
	set, del, err := ParseLabels([]string{"rack=r1", "pool-"})
	if err != nil || !maps.Equal(set, map[string]string{"rack": "r1"}) || !slices.Equal(del, []string{"pool"}) {
		t.Fatalf("got %v, %v, %v", set, del, err)
	}
	was := map[string]string{"pool": "db", "disk": "ssd"}
	got, err := Relabel(was, set, del)
	if err != nil || !maps.Equal(got, map[string]string{"disk": "ssd", "rack": "r1"}) || len(was) != 2 {
		t.Errorf("got %v, %v; before it was %v", got, err, was)
	}
	if got, err := Relabel(was, nil, []string{"pool", "disk"}); err != nil || got != nil {
		t.Errorf("got %v, %v, want none", got, err)
	}
	for _, bad := range [][]string{{"rack"}, {"rack="}, {"=r1"}, {"rack=r1", "rack-"}, {"a b=c"}} {
		if _, _, err := ParseLabels(bad); err == nil {
			t.Errorf("%v was taken", bad)
		}
	}
}
