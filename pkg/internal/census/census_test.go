package census

import (
	"errors"
	"math"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

var stated = []string{
	"processes", "threads", "zombies", "queued signals", "POSIX timers", "seccomp filters", "instructions in seccomp filters",
	"mappings", "objects of shared memory", "descriptors", "shared descriptors", "sockets", "UDP and listening sockets", "bytes in attributes, filters and groups",
	"bytes in sockets other than TCP", "pipes", "open FIFOs", "bytes in pipes", "pseudo-terminals", "deleted files",
	"epoll entries", "epoll entries under another number", "steps through epoll sets",
	"inotify watches", "file locks", "mount namespaces", "UTS and IPC namespaces", "mounts",
	"mounts in one namespace", "tmpfs file systems", "files in tmpfs", "extended attributes", "bytes in the names of a file's attributes",
	"bytes in paths", "cgroups", "IPC objects",
	"System V messages", "network devices", "addresses", "routes and neighbours", "routing rules", "firewall tables, chains and sets",
	"firewall rules", "elements of nftables sets", "elements of ipsets", "tracked connections",
}

func TestLimits(t *testing.T) {
	left := stated
	for k := range Kinds {
		if k.Most() == 0 {
			continue
		}
		if len(left) == 0 || left[0] != k.String() {
			t.Fatalf("the manual is not asked about %q", k)
		}
		left = left[1:]
		limittest.Try(t, k.String(), func(_ *testing.T, n int64) error {
			var c Counts
			return errors.Join(c.Add(k, int(n-1)), c.Add(k, 1))
		})
	}
}

func TestImagesFitAManifest(t *testing.T) {
	if n := 6*Processes.Most() + Threads.Most() + Zombies.Most() + 2*SharedMemory.Most(); n > 28000 {
		t.Errorf("%d images", n)
	}
}

func TestCostlyNamesTheCause(t *testing.T) {
	var c Counts
	if err := errors.Join(c.Add(Processes, 2), c.Add(Watches, 90000), c.Add(Routes, 3)); err != nil {
		t.Fatal(err)
	}
	if got := c.Costly(Processes); got != "2 processes and 90000 inotify watches" {
		t.Error(got)
	}
}

// No sequence of counts gets past a limit, or makes the cost fall.
func FuzzCounts(f *testing.F) {
	f.Add(uint8(Mounts), 5000, 1, false)
	f.Add(uint8(Queued), math.MaxInt, math.MaxInt, true)
	f.Add(uint8(Zombies), -5, 2200, true)
	f.Fuzz(func(t *testing.T, kind uint8, first, second int, lenient bool) {
		k, c := Kind(kind)%Kinds, Counts{Lenient: lenient}
		most := k.Most()
		if lenient {
			most += most / 10
		}
		_ = c.Add(k, first)
		before := c.Cost()
		err := c.Add(k, second)
		if over := most > 0 && float64(max(first, 0))+float64(max(second, 0)) > float64(most); over != (err != nil) || c.Cost() < before {
			t.Errorf("%v; the cost went from %v to %v", err, before, c.Cost())
		}
	})
}

// A sleeper costs about 0.1 ms, and its sockets as much as those of others.
func TestCostWithTwins(t *testing.T) {
	var all, none Counts
	if err := errors.Join(all.Add(Processes, 1000), all.Add(Threads, 1000), all.Add(Mappings, 25000)); err != nil {
		t.Fatal(err)
	}
	sleepers := all.CostWithTwins(&none)
	if awake := all.CostWithTwins(&all); sleepers < 70000*µs || sleepers > 130000*µs || awake != all.Cost()*3/4 {
		t.Errorf("%v asleep and %v awake, of %v", sleepers, awake, all.Cost())
	}
	if _ = all.Add(Sockets, 1000); all.CostWithTwins(&none)-sleepers != all.cost(Sockets)*3/4 {
		t.Errorf("%v with sockets", all.CostWithTwins(&none))
	}
}
