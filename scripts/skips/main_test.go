package main

import (
	"fmt"
	"strings"
	"testing"
)

func skipped(pkg, test, message string) string {
	event := func(action, output string) string {
		return fmt.Sprintf(`{"Action":%q,"Package":%q,"Test":%q,"Output":%q}`+"\n", action, module+pkg, test, output)
	}
	return event("output", "=== RUN   "+test+"\n") + event("output", "    x_test.go:1: "+message+"\n") +
		event("output", "--- SKIP: "+test+" (0.00s)\n") + event("skip", "")
}

func TestUnexpected(t *testing.T) {
	for _, tt := range []struct {
		pkg, test, message string
		want               int
	}{
		{"pkg/failpoint", "TestVictim", "started by the other tests", 0},
		{"e2e/vm", "TestPackages", "not in the short suite", 0},
		{"e2e/demo", "", "[no test files]", 0},
		{"e2e/vm", "TestCgroupV2", "not in the short suite", 1},
		{"pkg/failpoint", "TestVictim", "needs root", 1},
		{"pkg/failpoint", "TestVictim/part", "started by the other tests", 1},
		{"pkg/node", "TestVictim", "started by the other tests", 1},
	} {
		got, err := unexpected(strings.NewReader(skipped(tt.pkg, tt.test, tt.message)), allowed)
		if err != nil || len(got) != tt.want || tt.want > 0 && !strings.HasSuffix(got[0], tt.message) {
			t.Errorf("%+v: %q, %v", tt, got, err)
		}
	}
	if _, err := unexpected(strings.NewReader(`{"Action":`), allowed); err == nil {
		t.Error("truncated events pass")
	}
}

// A list is refused, or has a message in each rule: one without would allow every skip of its tests.
func FuzzRules(f *testing.F) {
	f.Add(allowed)
	f.Add("pkg Test")
	f.Add("pkg ( why")
	f.Fuzz(func(t *testing.T, list string) {
		rules, _ := parseRules(list)
		for _, r := range rules {
			if r.message == "" {
				t.Errorf("%+v has no message", r)
			}
		}
	})
}
