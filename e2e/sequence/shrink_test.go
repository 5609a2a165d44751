package sequence

import (
	"slices"
	"testing"
)

// shrink drops ever shorter runs of steps while the sequence still fails. try returns how many steps led to the failure, or 0.
func shrink(steps []string, try func([]string) int) []string {
	for size := len(steps); size > 1; {
		size = (min(size, len(steps)) + 1) / 2
		for end := len(steps); end > 0; end = min(end-size, len(steps)) {
			fewer := slices.Concat(steps[:max(end-size, 0)], steps[end:])
			if n := try(fewer); n > 0 {
				steps = fewer[:n]
			}
		}
	}
	return steps
}

func TestShrink(t *testing.T) {
	steps := slices.Insert(slices.Insert(draw(1, 50), 30, "effect"), 7, "cause")
	got := shrink(steps, func(s []string) int {
		if !slices.Contains(s, "cause") {
			return 0
		}
		return slices.Index(s, "effect") + 1
	})
	if !slices.Equal(got, []string{"cause", "effect"}) {
		t.Errorf("%q", got)
	}
}
