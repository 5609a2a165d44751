package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// script runs the commands of a scenario. See doc.go for what there is.
type script struct {
	w *World
}

// run carries out a command, or several with "; " between them. What stands behind "at" or "after" waits as a whole.
func (s *script) run(line string) error {
	for rest := strings.TrimSpace(line); rest != ""; {
		one := rest
		if rest = ""; !strings.HasPrefix(one, "at ") && !strings.HasPrefix(one, "after ") {
			one, rest, _ = strings.Cut(one, "; ")
		}
		if err := s.one(one); err != nil {
			return fmt.Errorf("%s: %w", one, err)
		}
	}
	return nil
}

func (s *script) one(line string) error {
	words := strings.Fields(line)
	if len(words) == 0 || words[0][0] == '#' {
		return nil
	}
	name, args := words[0], words[1:]
	switch name {
	case "at", "after": // what follows the colon waits
		head, rest, ok := strings.Cut(line, ": ")
		if !ok {
			return fmt.Errorf("%s: a colon is missing", name)
		}
		return s.later(strings.Fields(head)[1:], name, rest)
	}
	c, ok := commands[name]
	if !ok {
		return fmt.Errorf("no command %q", name)
	}
	if len(args) < c.args {
		return fmt.Errorf("%s: %d words are needed behind it", name, c.args)
	}
	if c.fault {
		s.w.events.add("-- %s", line)
	}
	for i, a := range args {
		if a == "leader" {
			args[i] = s.w.leader()
		} else if name, ok := strings.CutPrefix(a, "@"); ok {
			c, _ := s.w.records.View().FindContainer(name)
			args[i] = cmp.Or(c.Node, "n1")
		}
	}
	return c.do(s.w, args)
}

// later has a line run when a host comes to a point, or when some time has gone by.
func (s *script) later(args []string, kind, line string) error {
	run := func() {
		if err := s.run(line); err != nil {
			s.w.broken("the script: %v", err)
		}
	}
	if kind == "after" {
		d, err := time.ParseDuration(args[0])
		if err == nil {
			s.w.later(d, run)
		}
		return err
	}
	if len(args) != 2 {
		return fmt.Errorf("at HOST POINT: ..., not %q", args)
	}
	host, point := args[0], args[1]
	s.w.at(host, point, func() error {
		s.w.events.add("-- at %s %s", host, point)
		if why, ok := strings.CutPrefix(line, "fail "); ok {
			return fmt.Errorf("%s", why)
		}
		run()
		return nil
	})
	return nil
}

// command is one of the language.
type command struct {
	args  int
	fault bool // shown in the log
	do    func(w *World, args []string) error
}

var commands = map[string]command{
	"run": {3, false, func(w *World, a []string) error { // run NAME on NODE [ha] [replica]
		return w.begin(a[0], a[2], a[3:])
	}},
	"migrate": {3, true, func(w *World, a []string) error { // migrate NAME to NODE [MODE]
		_, err := w.client.migrate(a[0], a[2], strings.Join(a[3:], ""))
		return w.answer(err)
	}},
	"start":   {1, true, func(w *World, a []string) error { return w.order(a, vzpb.ClusterClient.StartContainer) }},
	"stop":    {1, true, func(w *World, a []string) error { return w.order(a, vzpb.ClusterClient.StopContainer) }},
	"destroy": {1, true, func(w *World, a []string) error { return w.order(a, vzpb.ClusterClient.DestroyContainer) }},
	"create": {3, true, func(w *World, a []string) error {
		return w.answer(w.client.create(a[0], a[2], a[3:]))
	}},

	"replicate": {3, true, func(w *World, a []string) error { return w.answer(w.client.setReplica(a[0], a[2])) }}, // replicate NAME to NODE
	"failover": {1, true, func(w *World, a []string) error {
		_, err := w.client.failover(&vzpb.FailoverRequest{Name: a[0]})
		return w.answer(err)
	}},
	"take": {3, true, func(w *World, a []string) error { // take NAME from COPY
		c, _ := w.records.View().FindContainer(a[0])
		return w.answer(w.goingBack(c.CTID, func() error {
			_, err := w.client.failover(&vzpb.FailoverRequest{Name: a[0], From: a[2], HostIsOff: true})
			return err
		}))
	}},
	"gateway": {1, true, func(w *World, a []string) error { // gateway NODE [force]
		return w.answer(w.client.setGateway(a[0], slices.Contains(a, "force")))
	}},
	"connect": {0, false, func(w *World, _ []string) error { return w.overlay.connect() }},
	"terminate": {1, true, func(w *World, a []string) error {
		return w.each(a, func(m *machine) { w.terminate(m, false) }, w.killMaster)
	}},
	"shut-down": {1, true, func(w *World, a []string) error {
		return w.each(a, func(m *machine) { w.terminate(m, true) }, w.killMaster)
	}},

	"kill": {1, true, func(w *World, a []string) error { return w.each(a, w.kill, w.killMaster) }},
	"boot": {1, true, func(w *World, a []string) error { return w.each(a, w.boot, w.bootMaster) }},
	"crash": {2, true, func(w *World, a []string) error { // and back after a while
		return w.forAWhile(a, w.kill, w.killMaster)
	}},
	"outage":    {2, true, func(w *World, a []string) error { return w.forAWhile(a, w.powerOff, w.killMaster) }},
	"power-off": {1, true, func(w *World, a []string) error { return w.each(a, w.powerOff, w.killMaster) }},
	"pause":     {1, true, func(w *World, a []string) error { return w.pause(a, true) }},
	"resume":    {1, true, func(w *World, a []string) error { return w.pause(a, false) }},
	"nap": {2, true, func(w *World, a []string) error { // a host sleeps and wakes up: its boot clock has gone on
		d, err := time.ParseDuration(a[1])
		if err == nil {
			w.machine(a[0]).nap(d)
		}
		return err
	}},
	"clock": {2, true, func(w *World, a []string) error { // clock m1 1h: its wall clock is set an hour ahead
		d, err := time.ParseDuration(a[1])
		w.setClock(a[0], d)
		return err
	}},
	"slow": {3, true, func(w *World, a []string) error { // slow A B 300ms: both ways
		d, err := time.ParseDuration(a[2])
		w.net.setSlow(a[0], w.named(a[1]), d)
		return err
	}},
	"twice":   {2, true, func(w *World, a []string) error { w.net.setTwice(a[0], w.named(a[1]), true); return nil }}, // see twice.go
	"once":    {2, true, func(w *World, a []string) error { w.net.setTwice(a[0], w.named(a[1]), false); return nil }},
	"cut":     {2, true, func(w *World, a []string) error { return w.cutAll(a, true) }}, // cut A B | cut A -> B
	"heal":    {0, true, func(w *World, a []string) error { return w.cutAll(a, false) }},
	"depose":  {0, true, func(w *World, _ []string) error { w.log.Elect((w.log.Leader() + 1) % len(w.masters)); return nil }},
	"halt":    {0, true, func(w *World, _ []string) error { w.log.Halt(); return nil }}, // no leader until elect
	"elect":   {1, true, func(w *World, a []string) error { w.log.Elect(w.master(a[0]).index); return nil }},
	"wait":    {1, false, func(_ *World, a []string) error { d, err := time.ParseDuration(a[0]); time.Sleep(d); return err }},
	"settle":  {0, false, func(w *World, _ []string) error { return w.settle() }},
	"restore": {0, true, func(w *World, _ []string) error { w.restoreAll(); return nil }}, // end every fault
}

// leader is the host of the one that leads, or will.
func (w *World) leader() string {
	if i := w.log.Leader(); i >= 0 {
		return w.masters[i].name
	}
	return w.masters[0].name
}

// answer notes what an operator was told.
func (w *World) answer(err error) error {
	if err != nil {
		w.events.add("operator: %v", err)
	}
	return nil
}

func (w *World) order(a []string, f order) error {
	return w.answer(w.client.order(a[0], slices.Contains(a, "force"), f))
}

// begin makes a container, and returns when it runs.
func (w *World) begin(name, on string, words []string) error {
	if err := w.client.create(name, on, words); err != nil {
		return err
	}
	if err := w.client.order(name, false, vzpb.ClusterClient.StartContainer); err != nil {
		return err
	}
	return w.settle()
}

func (w *World) each(names []string, agent func(*machine), master func(*masterHost)) error {
	for _, name := range names {
		if m := w.machine(name); m != nil {
			agent(m)
		} else if h := w.master(name); h != nil {
			master(h)
		} else {
			return fmt.Errorf("no host %s", name)
		}
	}
	return nil
}

// forAWhile is each for something that takes a host's process down until the last word of a has gone by.
func (w *World) forAWhile(a []string, agent func(*machine), master func(*masterHost)) error {
	hosts, last := a[:len(a)-1], a[len(a)-1]
	d, err := time.ParseDuration(last)
	if err != nil {
		return err
	}
	w.later(d, func() {
		w.events.add("-- boot %s", strings.Join(hosts, " "))
		w.must(w.each(hosts, w.boot, w.bootMaster))
	})
	return w.each(hosts, agent, master)
}

func (w *World) pause(names []string, yes bool) error {
	return w.each(names, func(m *machine) { w.stall(m.proc(), yes) }, func(h *masterHost) { w.stall(h.proc(), yes) })
}

func (w *World) stall(p *process, yes bool) {
	p.pause(yes)
	if !yes {
		w.net.resumed(p)
	}
}

// cutAll cuts or heals the links between the named hosts; nobody named: all links.
func (w *World) cutAll(names []string, yes bool) error {
	if len(names) == 0 {
		names = w.hosts()
	}
	oneWay := slices.Contains(names, "->")
	names = slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == "->" })
	var all []string
	for _, n := range names {
		all = append(all, w.named(n)...)
	}
	for i, a := range all {
		for _, b := range all[i+1:] {
			if slices.Contains(names, "masters") && w.master(a) != nil && w.master(b) != nil {
				continue // between them all is well
			}
			w.cut(a, b, yes)
			if !oneWay {
				w.cut(b, a, yes)
			}
		}
	}
	return nil
}

// named resolves a name: "masters" are all of them.
func (w *World) named(name string) []string {
	if name != "masters" {
		return []string{name}
	}
	var all []string
	for _, h := range w.masters {
		all = append(all, h.name)
	}
	return all
}

// restoreAll ends every fault: what is down comes up, what is paused goes on, what is cut is joined.
func (w *World) restoreAll() {
	_ = w.cutAll(nil, false)
	for _, h := range w.hosts() {
		w.net.setSlow(h, w.hosts(), 0)
		w.net.setTwice(h, w.hosts(), false)
	}
	for _, h := range w.masters {
		w.setClock(h.name, 0)
		if h.proc().isPaused() {
			w.stall(h.proc(), false)
		}
		if h.proc().isDead() {
			w.bootMaster(h)
		}
	}
	for _, m := range w.machines {
		if m.proc().isPaused() {
			w.stall(m.proc(), false)
		}
		if m.proc().isDead() {
			w.boot(m)
		}
	}
	if w.log.Leader() < 0 {
		w.log.Elect(0)
	}
}

// nap is a host that has slept.
func (m *machine) nap(d time.Duration) {
	m.mu.Lock()
	m.clock += d
	g := m.guard
	m.mu.Unlock()
	g.look()
}
