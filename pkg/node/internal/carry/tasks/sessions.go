package tasks

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// member is a process or zombie in the tree that CRIU restores. Its ids are those of this host.
type member struct {
	stat
	pid      int
	process  *carry.Process // of a zombie, its parent
	above    *member
	children []*member
	born     int  // the session that a leader has to be born in; 0: any
	adopter  bool // it is a subreaper during the restore
}

// tree decides whether CRIU can arrange sessions and groups, by the rules of criu/vz/sessions.c in third_party/criu.
type tree struct {
	root    *member
	members map[int]*member
	stock   bool
	adopted [][2]*member // a living session leader, and who adopts from it
	found   []cluster.Blocker
}

func checkSessions(g *carry.Guest, all []*carry.Process) []cluster.Blocker {
	t := &tree{members: map[int]*member{}, stock: !g.CRIUHas("sessions")}
	var order []*member
	add := func(pid int, p *carry.Process, zombie bool) {
		st, ok := stat{}, false
		if zombie {
			st, ok = readStat(pid)
		} else {
			st, ok = statOf(p)
		}
		if ok && st.zombie == zombie && t.members[pid] == nil {
			t.members[pid] = &member{stat: st, pid: pid, process: p}
			order = append(order, t.members[pid])
		}
	}
	for _, p := range all {
		add(p.Host, p, false)
	}
	for _, p := range all {
		if p.Childless() {
			continue
		}
		for _, tid := range g.Threads(p) {
			children, _ := proc.Read(p.Host, fmt.Sprintf("task/%d/children", tid))
			for field := range strings.FieldsSeq(children) {
				if pid, _ := strconv.Atoi(field); t.members[pid] == nil {
					add(pid, p, true)
				}
			}
		}
	}
	if t.root = t.members[g.Init]; t.root == nil {
		return nil
	}
	t.check(order)
	if !g.CRIUHas("child-reports") {
		t.checkReports(order)
	}
	return t.found
}

func (t *tree) check(order []*member) {
	for _, m := range order {
		if above := t.members[m.parent]; above != nil && m != t.root {
			m.above, above.children = above, append(above.children, m)
		}
	}
	t.plan(t.root)
	for _, pair := range t.adopted {
		for m := pair[0]; m != nil && m != pair[1]; m = m.above {
			if m.adopter {
				t.refuse(m, "has children from another session, and would take the orphans of a session below it", false)
			}
		}
	}
	moved := func(group int) *member { // a leader that is in another group now
		if leader := t.members[group]; leader != nil && leader.group != group {
			return leader
		}
		return nil
	}
	for _, m := range order {
		if leader := moved(m.group); leader != nil && (t.stock || moved(leader.group) != nil) {
			t.refuse(m, "is in a process group that its leader has left", moved(leader.group) == nil)
		}
	}
}

func (t *tree) refuse(m *member, reason string, onlyStock bool) {
	remedy := endIt
	if onlyStock {
		reason, remedy = reason+", which a stock CRIU cannot restore", carry.NeedsCRIU
	}
	t.found = append(t.found, passing(m.process.Blocker("process-group", reason, remedy)))
}

func (m *member) below(top *member) bool {
	for range 1 << 16 { // a reused pid could close a circle
		if m == nil || m == top {
			break
		}
		m = m.above
	}
	return m == top
}

func (t *tree) hasWholeSession(top *member, session int) bool {
	if top == t.root {
		return true
	}
	if leader := t.members[session]; leader != nil {
		return leader.below(top)
	}
	for _, m := range t.members {
		if m.session == session && !m.below(top) {
			return false
		}
	}
	return true
}

func (t *tree) plan(parent *member) {
	for _, child := range parent.children {
		t.plan(child)
	}
	for _, child := range parent.children {
		born := child.session
		if born == child.pid {
			born = child.born
		}
		switch {
		case born == 0 || born == parent.session:
		case t.hasWholeSession(parent, born):
			parent.adopter = true
			if leader := t.members[born]; leader != nil {
				t.adopted = append(t.adopted, [2]*member{leader, parent})
			}
			if t.stock && (parent != t.root || born != child.session) {
				t.refuse(child, "is an orphan of another session than its parent's", true)
			}
		case parent.session == parent.pid && (parent.born == 0 || parent.born == born):
			parent.born = born
		default:
			t.refuse(child, "is in a session that it cannot get into again from its parent's", false)
		}
	}
}

// checkReports finds the children whose status a stock CRIU changes or reports again.
func (t *tree) checkReports(order []*member) {
	const firstRealtime = 32
	for _, m := range order {
		if !m.zombie && strings.HasPrefix(proc.Field(m.process.Status, "State"), "T") {
			t.found = append(t.found, m.process.Blocker("process", "is stopped, which a stock CRIU would report to its parent again", "continue it, or "+carry.NeedsCRIU))
		}
	}
	if i := slices.IndexFunc(order, func(m *member) bool {
		status := unix.WaitStatus(m.exitCode)
		return m.zombie && (status.ExitStatus() > 127 || status.Signal() >= firstRealtime)
	}); i >= 0 {
		t.found = append(t.found, passing(order[i].process.Blocker("process", "has yet to collect an exit status that a stock CRIU would change", carry.NeedsCRIU)))
	}
}
