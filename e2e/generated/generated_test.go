package generated

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// TestPrograms allows a refusal of one program in twenty.
func TestPrograms(t *testing.T) {
	var mu sync.Mutex
	count := map[outcome]int{}
	t.Run("seed", func(t *testing.T) {
		for seed := *first; seed < *first+*seeds; seed++ {
			t.Run(strconv.Itoa(seed), func(t *testing.T) {
				t.Parallel()
				result, why := try(t, strconv.Itoa(seed), journeys[seed%len(journeys)])
				mu.Lock()
				count[result]++
				mu.Unlock()
				report(t, result, why)
			})
		}
	})
	t.Logf("%d programs: %v", *seeds, count)
	if count[refused] > *seeds/20 {
		t.Errorf("%d of %d programs were refused", count[refused], *seeds)
	}
}

func report(t *testing.T, result outcome, why string) {
	t.Helper()
	switch result {
	case refused:
		t.Log(result, why)
	case failed, damaged:
		t.Error(result, why)
	}
}

// TestEveryKind moves one program that has all ordinary kinds of state.
func TestEveryKind(t *testing.T) {
	if result, why := try(t, "1 all", journeys[1]); result != moved {
		t.Error(result, why)
	}
}

func TestEveryKindResumes(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"1 all", "2 all"} {
		result, why := tryWith(t, args, func(g guest) (outcome, string) {
			g.must("suspend", g.name)
			g.must("resume", g.name)
			return moved, ""
		})
		report(t, result, why)
	}
}

func rareKinds(t *testing.T) []string {
	g, remove := newGuest(t, "generated")
	defer remove()
	return strings.Fields(g.sh("generated"))
}

// TestRareKinds has each moved or refused. Some refusals take five seconds.
func TestRareKinds(t *testing.T) {
	for i, name := range rareKinds(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			result, why := try(t, fmt.Sprint("1 rare=", i), journeys[0])
			report(t, result, why)
		})
	}
}
