package migrate

import (
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
)

func TestForecast(t *testing.T) {
	const mib = 1 << 20
	round := func(bytes int, took time.Duration) Round { return Round{Bytes: uint64(bytes), Took: took} }
	for name, c := range map[string]struct {
		rounds      []Round
		rate, dirty float64 // MiB per second
		frozen      time.Duration
	}{
		"nothing is known":   {nil, 0, 0, 50 * time.Millisecond},
		"no time passed":     {[]Round{round(mib, 0)}, 0, 0, 50 * time.Millisecond},
		"idle":               {[]Round{round(1000*mib, 10*time.Second), round(0, time.Millisecond)}, 100, 0, 50 * time.Millisecond},
		"writes as it goes":  {[]Round{round(1000*mib, 10*time.Second), round(400*mib, 4*time.Second), round(160*mib, 1600*time.Millisecond)}, 100, 40, 1650 * time.Millisecond},
		"mostly zeros first": {[]Round{{Bytes: 1000 * mib, Elided: 900 * mib, Took: time.Second}, round(50*mib, time.Second/2)}, 100, 50, 550 * time.Millisecond},
		"writes zeros":       {[]Round{round(100*mib, time.Second), {Bytes: 100 * mib, Elided: 100 * mib, Took: time.Second / 10}}, 100, 100, 150 * time.Millisecond},
		"had company first":  {[]Round{round(1000*mib, 20*time.Second), round(100*mib, time.Second)}, 100, 5, 1050 * time.Millisecond},
	} {
		rate, dirty := pace(c.rounds)
		if rate != c.rate*mib || dirty != c.dirty*mib {
			t.Errorf("%s: %.1f MiB/s go over and %.1f are written, want %v and %v", name, rate/mib, dirty/mib, c.rate, c.dirty)
		}
		if got := forecast(50*time.Millisecond, c.rounds); got != c.frozen {
			t.Errorf("%s: %v, want %v", name, got, c.frozen)
		}
	}
}

// What nobody can watch is looked at again under the freeze, and some of it is only then put into place, however long ago it was written.
func TestForecastOfUnwatched(t *testing.T) {
	m := cluster.Migration{Reserved: cluster.Resources{MemoryBytes: 10 << 30}, Predicted: cluster.Prediction{Base: 50 * time.Millisecond}}
	for name, c := range map[string]struct {
		sent memory.Sent
		want time.Duration
	}{
		"nothing":                   {memory.Sent{Bytes: 1 << 30}, 50 * time.Millisecond},
		"files in memory":           {memory.Sent{FileBytes: 1400 << 20}, (50 + 2000 + 350) * time.Millisecond},
		"shared, and made before":   {memory.Sent{SharedBytes: 4000 << 20}, (50 + 1000) * time.Millisecond},
		"shared, and no room for 2": {memory.Sent{SharedBytes: 7000 << 20}, (50 + 1750 + 10000) * time.Millisecond},
		"read directly, or locked":  {memory.Sent{DumpBytes: 6000 << 20}, (50 + 2000) * time.Millisecond},
	} {
		s := &Source{}
		s.mem.sent = c.sent
		if got := forecast(s.base(m), nil); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

// Memory that compressed well does not make the link look fast for changes that do not.
func TestForecastOfIncompressibleChanges(t *testing.T) {
	rounds := []Round{{Bytes: 1000 << 20, Wire: 100 << 20, Took: time.Second}, {Bytes: 100 << 20, Wire: 100 << 20, Took: time.Second}}
	if got := forecast(0, rounds); got != time.Second {
		t.Errorf("%v, want 1s", got)
	}
}

func TestForecastOfFiles(t *testing.T) {
	for wire, want := range map[uint64]time.Duration{budgetBytes: 0, 50 << 20: time.Second / 2} {
		s := &Source{rounds: []Round{{Wire: 100 << 20, Took: time.Second}, {Wire: wire, Took: time.Second}}}
		if got := s.filesLeft(); got != want {
			t.Errorf("%d bytes: %v, want %v", wire, got, want)
		}
	}
}

// The census replaces the masters' count, and the factor of a busy cluster scales memory less, and the transfer not at all.
func TestEstimateFromCensus(t *testing.T) {
	s := &Source{census: Census{Processes: 8, Threads: 12, MountNamespaces: 3, Mounts: 93}}
	s.mem.sent.DumpBytes = dumpRate
	s.expect(cluster.Migration{Predicted: cluster.Prediction{Base: time.Hour, Factor: 10}}, time.Minute)
	want := cluster.FreezeWork{Tasks: 12, State: s.census.cost(), Memory: time.Second, Transfer: time.Minute}
	if s.stats.Work != want || s.stats.Expected != 10*want.State+2*want.Memory+want.Transfer {
		t.Errorf("%v from %+v", s.stats.Expected, s.stats.Work)
	}
}
