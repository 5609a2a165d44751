package criu

import (
	"os"
	"slices"
	"strings"
	"testing"
)

func TestEachPatchHasAKind(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile("../../../third_party/criu/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	unmarked := strings.Fields(strings.ReplaceAll(read("patches/series"), ".patch", ""))
	for line := range strings.Lines(read("kinds.txt")) {
		kind, name, _ := strings.Cut(strings.TrimSpace(line), " ")
		if i := slices.Index(unmarked, name); i >= 0 && (kind == "fix" || kind == "own") {
			unmarked = slices.Delete(unmarked, i, i+1)
		} else if kind != "#" {
			t.Errorf("kinds.txt: %q is not fix or own, and a patch of the series that has no other line", line)
		}
	}
	for _, name := range unmarked {
		t.Errorf("third_party/criu/kinds.txt lacks the line 'fix %s', or 'own %[1]s'", name)
	}
}
