//go:build failpoints

package sim

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
)

var (
	seeds   = flag.Int("seeds", 400, "how many random scenarios; with -short a twentieth of them")
	oneSeed = flag.Uint64("seed", 0, "play this random scenario alone, and show its log")
)

// playSeed runs a random scenario and returns its log.
func playSeed(t *testing.T, seed uint64) *events { return playRandom(t, seed, randomScript(seed)) }

func playRandom(t *testing.T, seed uint64, text string) (log *events) {
	dir := scratch(t)
	synctest.Test(t, func(t *testing.T) {
		w, err := play(t, dir, text)
		if w == nil {
			t.Fatal(err)
		}
		log = w.events
		w.Close()
		if err != nil {
			t.Errorf("%v\nplay it again: go test ./e2e/sim -run Random -seed %d\n%s\n%s", err, seed, text, log)
		}
	})
	return log
}

func TestRandom(t *testing.T) {
	if *oneSeed != 0 {
		t.Logf("%s\n%s", randomScript(*oneSeed), playSeed(t, *oneSeed).exact())
		return
	}
	n := *seeds
	if testing.Short() {
		n /= 20
	}
	for i := range n {
		t.Run(fmt.Sprint(i+1), func(t *testing.T) {
			t.Parallel()
			playSeed(t, uint64(i+1))
		})
	}
}

func TestRandomReplicas(t *testing.T) {
	if *oneSeed != 0 {
		t.Log(playRandom(t, *oneSeed, replicaScript(*oneSeed)).exact())
		return
	}
	for i := range uint64(*seeds / 10) {
		t.Run(fmt.Sprint(i+1), func(t *testing.T) {
			t.Parallel()
			log := playRandom(t, i+1, replicaScript(i+1)).String()
			t.Logf("%d promotions", strings.Count(log, "is made from its replica"))
		})
	}
}

// A seed is worth something only if it plays the same again.
func TestSeedPlaysTheSame(t *testing.T) {
	for seed := range uint64(13) {
		if seed+1 == 2 {
			continue // two aborts end at one instant there, and Go's scheduler decides whether the leader closes them in one transaction or in two
		}
		t.Run(fmt.Sprint(seed+1), func(t *testing.T) {
			t.Parallel()
			first, again := playSeed(t, seed+1), playSeed(t, seed+1)
			if first.digest() != again.digest() {
				t.Errorf("two runs of seed %d differ:\n%s\n%s", seed+1, first.exact(), again.exact())
			}
		})
	}
}
