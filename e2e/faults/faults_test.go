//go:build failpoints

package faults

import (
	"context"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// role is a side of a migration, or the masters' leader.
type role int

const (
	source role = iota
	target
	leading
)

// How a migration can end.
const (
	commit = "commit"
	abort  = "abort"
	either = "either" // by who is quicker
)

// memory says what becomes of the container's processes.
type memory int

const (
	kept   memory = iota // with their connections
	lost                 // they died with their host, or with the agent that held them after the commit: it starts anew from its disk
	unsure               // by who is quicker
)

// placement is a fault at a point.
type placement struct {
	at     failpoint.Point
	by     role // who comes there
	harm   harm
	end    string
	memory memory
	forced bool // the migration is made to fail in any case
}

func (p placement) String() string { return fmt.Sprintf("%s, %s", p.at, p.harm.name) }

var (
	sourceBegin     = failpoint.Journal("source", "begin")
	sourceFreezing  = failpoint.Journal("source", "freezing")
	sourceShipped   = failpoint.Journal("source", "shipped")
	sourceDestroyed = failpoint.Journal("source", "destroyed")
	sourceThawed    = failpoint.Journal("source", "thawed")
	targetBegin     = failpoint.Journal("target", "begin")
	targetStaged    = failpoint.Journal("target", "staged")
	targetReleasing = failpoint.Journal("target", "releasing")
	targetRunning   = failpoint.Journal("target", "running")
	targetDiscarded = failpoint.Journal("target", "discarded")
)

// votesAgain tells whether a restarted target has to restore before the commit. The source waits only 5 s for that, so the test holds it.
func (p placement) votesAgain() bool { return p.at == targetStaged.After() && p.end == commit }

func phase(p cluster.Phase) failpoint.Step { return failpoint.Phase("", p) }

// placements are taken by all lanes side by side. How each has to end follows from the table "What happens when" in docs/migration.md.
var placements = []placement{
	// The source's agent dies: before the freeze it goes on, until its vote it asks for an abort, then it only waits.
	{sourceBegin.Before(), source, killed, commit, kept, false},
	{sourceBegin.After(), source, killed, commit, kept, false},
	{failpoint.SourceRound.Before(), source, killed, commit, kept, false},
	{failpoint.SourceRound.After(), source, killed, commit, kept, false},
	{failpoint.SourceArm.Before(), source, killed, commit, kept, false},
	{sourceFreezing.Before(), source, killed, commit, kept, false},
	{sourceFreezing.After(), source, killed, abort, kept, false},
	{failpoint.HostFence.After(), source, killed, abort, kept, false},
	{failpoint.HostFreeze.After(), source, killed, abort, kept, false},
	{failpoint.HostUnplug.After(), source, killed, abort, kept, false},
	{failpoint.SourceDump.Before(), source, killed, abort, kept, false},
	{failpoint.SourceDump.After(), source, killed, abort, kept, false},
	{failpoint.SourceFinal.After(), source, killed, abort, kept, false},
	{failpoint.SourceShip.Before(), source, killed, abort, kept, false},
	{failpoint.SourceShip.After(), source, killed, abort, kept, false},
	{sourceShipped.After(), source, killed, either, kept, false}, // what its connection had not yet sent is lost with it
	{failpoint.SourceForward.Before(), source, killed, commit, kept, false},
	{failpoint.SourceDestroy.Before(), source, killed, commit, kept, false},
	{failpoint.HostKill.After(), source, killed, commit, kept, false},
	{failpoint.HostRetire.After(), source, killed, commit, kept, false},
	{sourceDestroyed.Before(), source, killed, commit, kept, false},
	{sourceDestroyed.After(), source, killed, commit, kept, false},
	{failpoint.SourceThaw.Before(), source, killed, abort, kept, true},
	{failpoint.HostThaw.Before(), source, killed, abort, kept, true},
	{failpoint.SourceThaw.After(), source, killed, abort, kept, true},
	{sourceThawed.After(), source, killed, abort, kept, true},

	// The target's agent dies: what it held dies with it, and can be restored again until the journal says "releasing".
	{targetBegin.Before(), target, killed, commit, kept, false},
	{targetBegin.After(), target, killed, commit, kept, false},
	{failpoint.TargetReserve.After(), target, killed, commit, kept, false},
	{failpoint.TargetArm.After(), target, killed, either, kept, false},
	{failpoint.TargetRestore.Before(), target, killed, either, kept, false},
	{failpoint.TargetSync.Before(), target, killed, abort, kept, false},
	{targetStaged.Before(), target, killed, abort, kept, false},
	{targetStaged.After(), target, killed, commit, kept, false},
	{targetReleasing.Before(), target, killed, commit, kept, false},
	{targetReleasing.After(), target, killed, commit, lost, false},
	{failpoint.HostRecord.After(), target, killed, commit, lost, false},
	{failpoint.HostLive.After(), target, killed, commit, lost, false},
	{failpoint.HostPlug.After(), target, killed, commit, lost, false},
	{failpoint.HostRun.After(), target, killed, commit, unsure, false},
	{failpoint.HostAnnounce.After(), target, killed, commit, unsure, false},
	{failpoint.HostAdopt.Before(), target, killed, commit, kept, false},
	{failpoint.HostAdopt.After(), target, killed, commit, kept, false},
	{failpoint.TargetRelease.After(), target, killed, commit, kept, false},
	{targetRunning.Before(), target, killed, commit, kept, false},
	{failpoint.TargetDiscard.Before(), target, killed, abort, kept, true},
	{targetDiscarded.After(), target, killed, abort, kept, true},

	// What comes is compared with what was sent before anything is restored.
	{failpoint.SourceBlock.Before(), source, damaged, abort, kept, false},

	// A host loses its power, and all that it had not synced.
	{failpoint.SourceRound.Before(), source, unplugged, abort, lost, false},
	{failpoint.SourceDump.After(), source, unplugged, abort, lost, false},
	{failpoint.SourceDestroy.Before(), source, unplugged, commit, kept, false},
	{failpoint.HostRetire.After(), source, unplugged, commit, kept, false},
	{failpoint.TargetReserve.After(), target, unplugged, abort, kept, false},
	{targetStaged.After(), target, unplugged, abort, kept, false},
	{targetReleasing.Before(), target, unplugged, commit, lost, false},
	{targetReleasing.After(), target, unplugged, commit, lost, false},
	{failpoint.HostLive.Before(), target, unplugged, commit, lost, false},
	{failpoint.HostLive.After(), target, unplugged, commit, lost, false},
	{failpoint.HostAdopt.Before(), target, unplugged, commit, lost, false}, // it has run in a root whose new name was not durable
	{failpoint.TargetRelease.After(), target, unplugged, commit, lost, false},

	// An agent stands still for two leases.
	{failpoint.SourceRound.Before(), source, paused, abort, kept, false},
	{sourceFreezing.After(), source, paused, abort, kept, false},
	{sourceShipped.After(), source, paused, either, kept, false},
	{failpoint.SourceDestroy.Before(), source, paused, commit, kept, false},
	{failpoint.TargetRestore.Before(), target, paused, abort, kept, false},
	{targetReleasing.Before(), target, paused, commit, kept, false},

	// Links are cut for longer than a lease.
	{failpoint.SourceRound.Before(), source, cutPair, commit, kept, false},
	{failpoint.SourceShip.Before(), source, cutPair, either, kept, false},
	{sourceShipped.After(), source, cutPair, either, kept, false},
	{failpoint.SourceRound.Before(), source, cutSource, abort, kept, false},
	{failpoint.SourceDump.Before(), source, cutSource, abort, kept, false},
	{failpoint.SourceDestroy.Before(), source, cutSource, commit, kept, false},
	{failpoint.TargetReserve.After(), target, cutTarget, abort, kept, false},
	{failpoint.TargetRestore.After(), target, cutTarget, abort, kept, false},
	{targetReleasing.Before(), target, cutTarget, commit, kept, false},
}

// leaderPlacements take a master away. They come one after the other, since all lanes would notice.
var leaderPlacements = []placement{
	{phase(cluster.PhaseCopy).Before(), leading, suicide, commit, kept, false},
	{phase(cluster.PhaseSwitch).After(), leading, suicide, commit, kept, false},
	{phase(cluster.PhaseCommitted).Before(), leading, suicide, commit, kept, false},
	{phase(cluster.PhaseCommitted).After(), leading, suicide, commit, kept, false},
	{phase(cluster.PhaseDone).Before(), leading, suicide, commit, kept, false},
	{phase(cluster.PhaseAborting).Before(), leading, suicide, abort, kept, true},
	{phase(cluster.PhaseAborting).After(), leading, suicide, abort, kept, true},
	{phase(cluster.PhaseFailed).After(), leading, suicide, abort, kept, true},
	{failpoint.SourceFreeze.After(), source, deposed, commit, kept, false},
	{targetReleasing.Before(), target, deposed, commit, kept, false},
}

var only = flag.String("only", "", "take just the placements that this regular expression finds, as in the table: POINT, FAULT")

func selected(all []placement) []placement {
	re := regexp.MustCompile(*only)
	return slices.DeleteFunc(slices.Clone(all), func(p placement) bool { return !re.MatchString(p.String()) })
}

// TestPlacements has every lane take what is next until nothing is left.
func TestPlacements(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	start := time.Now()
	all := make([]*lane, lanes)
	for i := range all {
		var err error
		if all[i], err = newLane(ctx, i); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("%d lanes after %v", lanes, time.Since(start).Round(time.Second))

	var mu sync.Mutex
	var table []result
	anybody, alone := selected(placements), selected(leaderPlacements)
	next := make(chan placement, len(anybody))
	for _, p := range anybody {
		next <- p
	}
	close(next)
	run := func(l *lane, p placement) bool {
		r := l.take(ctx, p)
		mu.Lock()
		defer mu.Unlock()
		table = append(table, r)
		if r.err != nil {
			t.Errorf("%s: %s: %v", l.name, p, r.err)
		}
		return r.err == nil // else the lane is in a state that nobody knows
	}
	var running sync.WaitGroup
	for _, l := range all {
		running.Go(func() {
			for p := range next {
				if !run(l, p) {
					return
				}
			}
		})
	}
	running.Wait()
	for i, p := range alone {
		if t.Failed() || !run(all[i%lanes], p) {
			break
		}
	}
	report(t, table)
	if want := len(anybody) + len(alone); !t.Failed() && len(table) != want {
		t.Errorf("%d of %d placements were taken", len(table), want)
	}
	if err := api.Findings(ctx); err != nil && !t.Failed() {
		t.Error(err)
	}
	t.Logf("%d placements in %v", len(table), time.Since(start).Round(time.Second))
}

// report prints the table, and the slowest.
func report(t *testing.T, table []result) {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "POINT\tFAULT\tOUTCOME\tPROCESSES\tLONGEST GAP\tTOOK\tLANE")
	for _, r := range table {
		end, processes := r.end, "kept"
		if r.err != nil {
			end = "FAILED"
		}
		if r.lost {
			processes = "new"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%v\t%v\t%s\n", r.p.at, r.p.harm.name, end, processes, r.longest.Round(time.Millisecond), r.took.Round(100*time.Millisecond), r.lane)
	}
	w.Flush()
	slices.SortFunc(table, func(a, b result) int { return int(b.took - a.took) })
	b.WriteString("slowest: ")
	for _, r := range table[:min(5, len(table))] {
		fmt.Fprintf(&b, "%s (%v)  ", r.p, r.took.Round(100*time.Millisecond))
	}
	t.Log("\n" + b.String())
}
