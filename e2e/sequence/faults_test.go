package sequence

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/vzcluster/vzcluster/e2e/internal/wallclock"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// fault is what is wrong with a host, by the name of its step.
type fault string

const (
	killed     fault = "kill"
	poweredOff fault = "poweroff"
	cutOff     fault = "cut"
	lost       fault = "lose" // it never returns
	lostDisk   fault = "lose-disk"
	lateDisk   fault = "late-disk"
	wrongClock fault = "clock"
)

func (f fault) off() bool    { return f == poweredOff || f == lost }
func (f fault) silent() bool { return f.off() || f == killed || f == cutOff }

// harm gives a host a fault, unless it has one. Two masters and two nodes stay without any.
func (w *world) harm(f fault, host string, operands []string) bool {
	peers := masters
	if slices.Contains(nodes, host) {
		peers = nodes
	}
	sound := slices.DeleteFunc(slices.Clone(peers), func(h string) bool { return w.faults[h] != "" })
	if len(sound) <= 2 || !slices.Contains(sound, host) {
		return false
	}
	w.logf("    %s %s", f, host)
	if w.faults[host], w.troubled = f, true; slices.Contains(nodes, host) {
		w.harmed = host
	}
	for _, g := range w.guests {
		if g.replica == host { // an older one may take its place
			g.replicated = time.Time{}
		}
		g.exposed = g.exposed || (f == lost || f == lostDisk) && slices.Contains(g.places, host)
	}
	switch f {
	case killed:
		w.check(w.Lab.KillNow(host))
	case poweredOff:
		w.check(w.Lab.Poweroff(host))
	case lost:
		w.check(w.Lab.Poweroff(host))
		locks, _ := filepath.Glob(filepath.Join(w.dir, "repository/locks", strings.Repeat("[0-9a-f]", 64)))
		for _, lock := range locks { // as `restic unlock --remove-all`, which the manual advises against a wait of 30 minutes
			w.check(os.RemoveAll(lock))
		}
	case cutOff:
		w.check(w.Lab.Cut(w.ctx, []string{host}, nil))
	case lostDisk:
		w.reboot(host, "mv /vz/private $(mktemp -d /vz/lost.XXXXXX); mkdir /vz/private")
	case lateDisk:
		w.reboot(host, "mv /vz/private /vz/late; mkdir /vz/private")
	case wrongClock:
		w.setClock(host, operands[0])
	}
	return true
}

// reboot cuts a node's power, and runs a script before its agent starts.
func (w *world) reboot(node, script string) {
	w.check(w.Lab.Poweroff(node))
	w.check(w.Lab.SetDaemons(node))
	w.check(w.Lab.Start(node))
	_, err := w.Lab.Exec(w.ctx, node, "sh", "-ec", script+"; sync -f /vz")
	w.check(err)
	w.start(node, w.daemons[node]...)
}

// join gives a node that was removed a new identity.
func (w *world) join(node string) {
	token, _, _ := strings.Cut(w.quietly("node", "token", "--name", node).Stdout, "\n")
	delete(w.faults, node)
	w.reboot(node, "echo "+token+" >/vz/join.token; rm -rf /vz/lib/identity /vz/lib/gossip.json")
	w.awaitNodes()
}

// start starts a host's daemons, and waits for the session of an agent.
func (w *world) start(host string, daemons ...lab.Daemon) {
	before, isNode := w.nodeRecords()[host]
	w.check(w.Lab.SetDaemons(host, daemons...))
	w.check(w.Lab.Start(host))
	if isNode && !w.persist(func() bool {
		n := w.nodeRecords()[host]
		return n.AgentStarts != before.AgentStarts || n.BootID != before.BootID
	}) {
		w.fail(deadEnd, "the agent of %s does not report", host)
	}
}

func (w *world) setClock(node, offset string) {
	by, err := time.ParseDuration(offset)
	w.check(err)
	file, agent := filepath.Join(w.dir, node+".clock"), w.daemons[node][0]
	agent.Argv, err = wallclock.Argv(file, agent.Argv)
	w.check(err)
	w.check(os.WriteFile(file, nil, 0o644))
	w.check(w.Lab.KillNow(node))
	w.start(node, agent)
	w.check(os.WriteFile(file, []byte(strconv.Itoa(int(by.Seconds()))), 0o644))
}

// mend ends every fault that can end, and waits until the masters know which nodes are there.
func (w *world) mend() {
	w.release()
	w.check(w.Lab.Heal(w.ctx))
	for _, host := range slices.Concat(masters, nodes) {
		switch w.faults[host] {
		case lost:
			continue
		case killed, poweredOff:
			w.start(host, w.daemons[host]...)
		case wrongClock: // what the agent has started has inherited the clock's filter
			w.reboot(host, "true")
		case lateDisk:
			for _, g := range w.guests { // the disk hides what has arrived without it
				_, err := os.Lstat(w.Lab.DiskPath(host, "private/"+g.ctid))
				g.exposed = g.exposed || err == nil
			}
			w.reboot(host, "mv /vz/private $(mktemp -d /vz/lost.XXXXXX); mv /vz/late /vz/private")
		}
		delete(w.faults, host)
	}
	w.awaitNodes()
}

func (w *world) awaitNodes() {
	var n cluster.Node
	if !w.persist(func() bool {
		for _, n = range w.nodeRecords() {
			if f := w.faults[n.Name]; f.silent() && n.State != cluster.NodeOffline || f == "" && n.State != cluster.NodeOnline {
				return false
			}
		}
		return true
	}) {
		w.fail(deadEnd, "node %s stays %s", n.Name, n.State)
	}
}

// awaitOffline lets an outage last until the masters have noticed it, and have had the time to act.
func (w *world) awaitOffline() {
	w.awaitNodes()
	w.pause(4 * time.Second)
}

// hold gives a command, and has the first agent that comes to a point with its container wait there until release.
// Released programs have no failpoints: they are only caught in the act by chance.
func (w *world) hold(p failpoint.Point, args []string) result {
	named := w.named(args)
	if len(named) == 0 {
		return skipped
	}
	w.troubled = true
	earlier := len(w.traps)
	for _, node := range nodes {
		if !w.faults[node].off() {
			dir, err := w.Lab.RunPath(node, "failpoints")
			w.check(err)
			trap, err := failpoint.Dir(dir).Arm(p, named[0].ctid, 1, failpoint.Hold)
			w.check(err)
			w.traps = append(w.traps, trap)
		}
	}
	reached := func() bool { return slices.ContainsFunc(w.traps[earlier:], (*failpoint.Trap).Reached) }
	a := w.command(args...)
	if a.Code == 0 && w.persist(func() bool {
		w.look()
		r := w.records[named[0].name]
		return reached() || a.detached && r.Migration == "" && !r.Task.Open || w.faults[r.Node] != ""
	}) && reached() {
		return done
	}
	return min(a.result(), unknown)
}

func (w *world) release() {
	for _, trap := range w.traps {
		w.check(trap.Release())
	}
	w.traps = nil
}

func (w *world) storeSnapshot() string { return filepath.Join(w.dir, "cluster.snap") }

// restoreMasters follows docs/masters.md.
func (w *world) restoreMasters() bool {
	if _, err := os.Stat(w.storeSnapshot()); err != nil || slices.ContainsFunc(masters, func(m string) bool { return w.faults[m] != "" }) {
		return false
	}
	for _, m := range masters {
		w.check(w.Lab.Kill(m, "", syscall.SIGKILL))
		w.check(os.RemoveAll(w.Lab.DiskPath(m, "master")))
	}
	_, err := w.Lab.Exec(w.ctx, "m1", w.Program(), "store", "snapshot", "restore", w.storeSnapshot(), "--data-dir", "/vz/master", "--id", "m1",
		"--raft-advertise", fmt.Sprint("10.77.0.11:", lab.MasterRaftPort))
	w.check(err)
	for _, m := range masters {
		w.check(w.Lab.Start(m))
		w.nodeRecords()
	}
	if !w.persist(func() bool {
		var all []cluster.MasterInfo
		return w.JSON(w.ctx, &all, "master", "list") == nil && len(all) == len(masters) &&
			!slices.ContainsFunc(all, func(m cluster.MasterInfo) bool {
				return !m.Voter || m.State == nil || len(m.State.Knows) < len(masters)
			})
	}) {
		w.fail(deadEnd, "the masters do not join the restored one")
	}
	w.troubled, w.restored = true, true
	guests, before := w.guests, w.records
	w.guests = map[string]*guest{}
	w.look()
	for name, g := range guests {
		if w.records[name].CTID == g.ctid { // a newer one is left alone, as the manual says
			w.guests[name] = g
		} else {
			w.ctids.Delete(g.ctid)
		}
		if w.faults[before[name].Node] != "" { // the last masters may have acted after the last look
			g.mayFailOver(before[name].Spec)
		}
	}
	return true
}
