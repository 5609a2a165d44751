package account

import (
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestCountsOutlastAgentsAndRuns(t *testing.T) {
	file, now := t.TempDir()+"/101/counters.json", time.Now()
	a := Open(file)
	refused := func(r *Reading, want uint64) {
		t.Helper()
		if got := a.Update(cluster.Counters{}, r, now).NumProc.Failures; got != want {
			t.Errorf("%d failures, want %d", got, want)
		}
	}
	refused(&Reading{RefusedForks: 3}, 3)
	refused(&Reading{RefusedForks: 5}, 5) // not saved yet
	refused(&Reading{}, 5)                // the file could not be read
	a = Open(file)
	refused(&Reading{RefusedForks: 6}, 6)
	late := &Reading{Run: a.Run(), RefusedForks: 6}
	a.Stop(&Reading{RefusedForks: 7})
	refused(late, 7)
	a = Open(file)
	refused(nil, 7)
	refused(&Reading{RefusedForks: 1}, 8)
}

func TestSampledFailures(t *testing.T) {
	a, now := Open(""), time.Now()
	var r Reading
	var got *cluster.Counters
	for _, step := range []struct{ held, written uint64 }{{10, 0}, {99, 1000}, {100, 900}, {50, 100}, {100, 0}} {
		r.IO.WriteBytes += step.written
		now = now.Add(time.Second)
		got = a.Update(cluster.Counters{DiskSpace: cluster.Counter{Held: step.held, Limit: 100}, IOBytes: cluster.Counter{Limit: 1000}}, &r, now)
	}
	if want := (cluster.Counter{Held: 100, Peak: 100, Limit: 100, Failures: 2}); got.DiskSpace != want {
		t.Errorf("disk space: %+v", got.DiskSpace)
	}
	if want := (cluster.Counter{Peak: 1000, Limit: 1000, Failures: 2}); got.IOBytes != want {
		t.Errorf("I/O: %+v", got.IOBytes)
	}
}
