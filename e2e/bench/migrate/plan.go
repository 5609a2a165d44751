package main

import (
	"fmt"
	"slices"
	"time"
)

// The settings of the plan. Those of the goals are among them.
var (
	idle        = Setting{}
	slowLink    = Setting{Rate: "1gbit"}
	writing     = Setting{Dirty: 5}
	slowWriting = Setting{Rate: "1gbit", Dirty: 5}
	reading     = Setting{Clients: 16}
	crowded     = Setting{Processes: 20}
	limited     = Setting{Limit: 200 * time.Millisecond}
	backToBack  = Setting{BackToBack: true, Workload: bareWorkload}
	lowMemory   = Setting{LowMemory: true}
)

const (
	tailMoves    = 200
	lowMemoryMiB = 400
)

var allSizes = []int{0, 64, 256, 1024, 4096}

// The plans.
const (
	planQuick     = "quick"     // real guests: see quick.go
	planEstimates = "estimates" // see estimates.go
	planShort     = "short"     // what there is time for while somebody waits
	planFull      = "full"
)

var planNames = []string{planQuick, planEstimates, planShort, planFull}

// planned is the whole matrix of a plan, as far as sizes and ways have it, and with no more than most moves of each way, or 20 times as
// many back to back.
func planned(plan string, sizes []int, most int, ways []string) ([]part, error) {
	var out []part
	add := func(s Setting, mib int, compared bool) {
		p := part{Setting: s, mib: mib, runs: map[string]int{}}
		if plan == planShort && mib > goalMiB {
			p.within = partTime
		}
		for _, way := range ways {
			if !compared && way != oursName {
				continue
			}
			n := most
			if plan == planShort {
				n = min(n, shortRuns(way, mib, s))
			}
			if n > 0 {
				p.runs[way] = n
			}
		}
		if len(p.runs) > 0 && slices.Contains(sizes, mib) {
			out = append(out, p)
		}
	}
	for _, s := range []Setting{idle, slowLink, writing, slowWriting} {
		for _, mib := range allSizes {
			if mib > 0 || s.Dirty == 0 { // else there is nothing to write to
				add(s, mib, true)
			}
		}
	}
	add(crowded, 0, true)
	add(reading, goalMiB, false)
	add(limited, 256, false)
	if slices.Contains(ways, oursName) && slices.Contains(sizes, 0) {
		out = append(out, oursOnly(backToBack, 0, min(tailMoves, 20*most)), oursOnly(lowMemory, lowMemoryMiB, 1))
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("the plan has nothing of the kind for %v: its sizes are %v", ways, allSizes)
	}
	return out, nil
}

// partTime keeps the short plan to about an hour.
const partTime = 4 * time.Minute

const shortPlan = `short plan: 10 moves of ours with each setting, with 4096 MiB as many as begin within 4 minutes; 2 of the classic way, 1 from 1024 MiB on; 1 of podman, idle,
without a cap, up to 1024 MiB. -plan full has 10 of each everywhere, and takes hours.`

// shortRuns is how many moves of a way are in the short plan.
func shortRuns(way string, mib int, s Setting) int {
	switch {
	case way == oursName:
		return 10
	case way == classicName && mib < goalMiB:
		return 2
	case way == classicName, way == podmanName && mib <= goalMiB && s == idle:
		return 1
	}
	return 0
}

// processes are the numbers of more processes that the parts have.
func processes(parts []part) []int {
	var out []int
	for _, p := range parts {
		if !slices.Contains(out, p.Processes) {
			out = append(out, p.Processes)
		}
	}
	return out
}
