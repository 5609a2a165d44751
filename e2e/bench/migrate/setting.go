package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Setting is what a container and its links are like while it is moved.
type Setting struct {
	Rate      string        `json:"rate,omitempty"`      // cap of the hosts' links
	Dirty     float64       `json:"dirty,omitempty"`     // percent of the data's pages that are written to per second
	Processes int           `json:"processes,omitempty"` // beside Redis and its init
	Wake      time.Duration `json:"wake_ns,omitempty"`   // how long each of those sleeps at a time; 0: for good
	Clients   int           `json:"clients,omitempty"`   // that read all the time
	Limit     time.Duration `json:"limit_ns,omitempty"`  // of the time that our containers may stand still
	// These are for our containers only.
	Workload   string `json:"workload,omitempty"`     // one of workloads, beside Redis
	SharedMiB  int    `json:"shared_mib,omitempty"`   // of a workload with shared memory; 0: goalMiB
	Lean       bool   `json:"lean,omitempty"`         // files that nothing uses are removed, so that a move takes little time besides the gap
	BackToBack bool   `json:"back_to_back,omitempty"` // little time passes between two moves
	Standby    bool   `json:"standby,omitempty"`      // moves are ordered with --standby
	LowMemory  bool   `json:"low_memory,omitempty"`   // the target has no room for two copies of the memory
}

// part is a row of moves of each way, with so much data.
type part struct {
	Setting
	mib  int
	runs map[string]int // by way; one that is not there is left out
	// within is how long after the first move others may begin; 0: always.
	within time.Duration
}

// dataMiB is the data in Redis and in shared memory.
func (p part) dataMiB() int {
	if slices.Contains([]string{tmpfsWorkload, systemVWorkload, mappedWorkload, anonymousWorkload}, p.Workload) {
		return p.mib + cmp.Or(p.SharedMiB, goalMiB)
	}
	return p.mib
}

func (p part) String() string { return name(p.mib, p.Setting) }

// name is how the tables call a part. What is as usual is not mentioned.
func name(mib int, s Setting) string {
	words := []string{fmt.Sprintf("%d MiB", mib)}
	add := func(ok bool, format string, args ...any) {
		if ok {
			words = append(words, fmt.Sprintf(format, args...))
		}
	}
	add(s.Rate != "", "%s", s.Rate)
	add(s.Dirty > 0, "%v %%/s written", s.Dirty)
	add(s.Processes > 0, "%d more processes", s.Processes)
	add(s.Wake > 0, "waking every %v", s.Wake)
	add(s.Clients > 0, "%d readers", s.Clients)
	add(s.Limit > 0, "limit %v", s.Limit)
	add(s.Workload != "", "%s", s.Workload)
	add(s.SharedMiB > 0, "%d MiB shared", s.SharedMiB)
	add(s.Standby, "twins")
	add(s.Lean, "lean root")
	add(s.BackToBack, "back to back")
	add(s.LowMemory, "low memory")
	return strings.Join(words, ", ")
}
