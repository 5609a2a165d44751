// Package tasks has the units for processes and threads: the allow-list of their state, and the settings that the agent carries.
package tasks

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/blocked"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

const endIt = "end it, or " + carry.RestartRemedy

// Kinds is the unit that refuses every state of a process or thread which is not known to be carried.
type Kinds struct{}

// Name implements [carry.Unit].
func (*Kinds) Name() string { return "task-kinds" }

// Detect implements [carry.Detector].
func (*Kinds) Detect(g *carry.Guest) ([]cluster.Blocker, error) {
	found, err := silentlyLost(g)
	if err != nil {
		return nil, err
	}
	all, err := g.Processes()
	unchecked := slices.Collect(g.Unchecked(all))
	for p := range carry.While(g, unchecked) {
		threads := g.Threads(p)
		for _, tid := range threads {
			found = append(found, checkThread(g, p, tid)...)
		}
		found = append(found, checkTimers(g, p, threads)...)
		found = append(found, checkMarks(g, p)...)
	}
	found = slices.Concat(found, checkSharing(unchecked), checkLimits(g, unchecked), checkRegisters(g, unchecked))
	return append(found, checkSessions(g, all)...), err
}

// Busy implements [carry.Waiter]: a process that was killed just before the freeze would end during the dump, and a close would not wait. See also [faults].
func (*Kinds) Busy(g *carry.Guest) (found []cluster.Blocker, err error) {
	all, err := g.Processes()
	for p := range carry.While(g, all) {
		if p.Asleep() {
			continue
		}
		if proc.Mask(p.Status, "SigPnd")&(1<<(unix.SIGKILL-1)) != 0 {
			found = append(found, p.Blocker("process", "was killed and has not ended", "try again when it has"))
		}
		if g.Running() && slices.ContainsFunc(g.Threads(p), blocked.Lingers) {
			found = append(found, Lingering(p.Host))
		}
		if sig := pendingFault(g, p); sig != 0 {
			found = append(found, p.Blocker("process", "has "+unix.SignalName(sig)+" pending, which CRIU would take for its own trap", endIt))
		}
	}
	return append(found, polling(g, all)...), err
}

// Lingering is the blocker of a thread for which [blocked.Lingers] holds.
func Lingering(tid int) cluster.Blocker {
	var p carry.Process
	p.Status, _ = proc.Read(tid, "status") // it has just ended
	if ids := strings.Fields(proc.Field(p.Status, "NStgid")); len(ids) > 1 {
		p.PID, _ = strconv.Atoi(ids[len(ids)-1])
	}
	return passing(p.Blocker("tcp-busy", "has closed a socket and waits until its peer has the data (SO_LINGER), which a freeze would cut short", "try again later"))
}

// Save implements [carry.Saver].
func (*Kinds) Save(g *carry.Guest) error { return carry.Refuse(silentlyLost(g)) }

// silentlyLost finds what CRIU would drop without an error.
func silentlyLost(g *carry.Guest) (found []cluster.Blocker, err error) {
	all, err := g.Processes()
	if err != nil {
		return nil, err
	}
	spaces := newNamespaces(g)
	type key struct { // all else that the answer depends on
		init               string
		nested, semaphores bool
	}
	init, nested := fmt.Sprint(spaces.init), g.CRIUHas("nested-namespaces")
	for p := range carry.While(g, all) {
		threads := g.Threads(p)
		found = append(found, carry.Remember(p, key{init, nested, p.Asleep() && len(threads) > 1 && hasSemaphores(g)}, func() []cluster.Blocker {
			return append(spaces.checkProcess(p, threads), checkExitSignal(p)...)
		})...)
	}
	return found, nil
}

// passing marks a blocker that a process which is starting or exiting can resemble for a while.
func passing(b cluster.Blocker) cluster.Blocker {
	b.Transient = true
	return b
}
