package sequence

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// settle ends the faults that can end. Then commands must lead to every container running with its files, if a whole copy is left.
func (w *world) settle() {
	w.mend()
	for _, n := range w.nodeRecords() {
		if n.Cordoned && w.faults[n.Name] == "" {
			w.cli("restore", n.Name, "--skip")
		}
	}
	for _, g := range w.allGuests() {
		attempt := 0
		if !w.persist(func() bool { attempt++; return w.revive(g, attempt) }) {
			w.cli("show", g.name)
			w.cli("verify")
			r := w.records[g.name]
			w.fail(deadEnd, "%s stays %s on %s (%s); its whole copies: %v", g.name, r.State, r.Node, r.Reason, w.wholeCopies(g))
		}
	}
	w.troubled = false
}

// revive takes one step towards a running container, and tells whether none is needed any more.
func (w *world) revive(g *guest, attempt int) bool {
	w.look()
	r := w.records[g.name]
	if w.guests[g.name] == nil || r.Migration == "" && r.Want == cluster.WantRunning && w.read(g) != nil {
		return true
	}
	if g.exposed && len(w.wholeCopies(g)) == 0 {
		w.logf("    the faults have left no copy of %s", g.name)
		delete(w.guests, g.name)
		w.cli("drop-kept", g.name)
		w.cli("destroy", g.name, "--force", "--detach")
		return true
	}
	if attempt%4 != 1 {
		return false
	}
	gone := w.faults[r.Node] == lost
	if gone && w.command("node", "recover", r.Node).result() == done && attempt == 1 {
		return false
	}
	unsure := r.Untraced || r.Adopt && slices.ContainsFunc(nodes, func(n string) bool { return w.faults[n] == lost })
	if (gone || g.exposed || unsure) && attempt > 1 && w.takeOver(g, r.Node, attempt > 8) {
		return false
	}
	if r.Want != cluster.WantRunning || r.State != cluster.ContainerRunning && attempt > 4 {
		w.cli("start", g.name, "--detach")
	}
	if attempt%16 == 13 { // what does not end by itself may need what verify says
		for _, f := range w.findings() {
			if subject(f) == g.ctid || f.Object == "migration "+r.Migration {
				w.heed(slices.DeleteFunc(advice(f.Do), destructive), g.ctid, 0)
			}
		}
	}
	return false
}

// takeOver fails a container over: from the copy that the masters choose, or else from any.
func (w *world) takeOver(g *guest, node string, fromAny bool) bool {
	a := w.command("failover", g.name)
	if a.result() == done || !fromAny {
		return a.result() == done
	}
	return slices.ContainsFunc(w.sources(g), func(s source) bool { return w.command("failover", g.name, "--from", s.ID).result() == done }) ||
		w.faults[node] == lost && w.command("node", "recover", node, "--accept-older").result() == done
}

var (
	quoted      = regexp.MustCompile(`(?:^|[\s(])'([a-z][^']*)'|: (vzctl-cluster [a-z0-9 -]+)$`)
	placeholder = regexp.MustCompile(`[A-Z]{3}|\.\.\.`)
)

// advice returns the commands of the client that a message names.
func advice(text string) (commands [][]string) {
	for _, m := range quoted.FindAllStringSubmatch(text, -1) {
		if args := strings.Fields(strings.TrimPrefix(m[1]+m[2], "vzctl-cluster ")); !begins(args, "vznode", "vzmaster", "vzcluster-setup", "journalctl") {
			commands = append(commands, args)
		}
	}
	return commands
}

func destructive(args []string) bool { return begins(args, "destroy", "drop-kept", "volume delete") }

func readOnly(args []string) bool {
	return slices.ContainsFunc(args, func(arg string) bool {
		return slices.Contains([]string{"show", "list", "status", "console", "copies", "migrations", "verify", "wait", "--dry-run", "--help"}, arg)
	})
}

// complete fills in what advice leaves to the reader, and returns each way to do so.
func (w *world) complete(args []string, ctid string) (ways [][]string) {
	line, node := strings.Join(args, " "), ""
	for _, r := range w.records {
		if r.CTID == ctid {
			node = r.Node
		}
	}
	switch line {
	case "migrate", "show", "start", "copies", "failover", "drop-kept":
		line += " CTID"
	case "evacuate", "node show", "node remove", "node recover", "node uncordon", "restore":
		line += " " + cmp.Or(node, "UNKNOWN")
	case "volume delete", "volume attach", "set --volume", "migrate --storage": // names of commands, whose operands are the reader's choice
		return nil
	}
	for n := 1; n < len(nodes); n++ {
		filled := strings.NewReplacer("CTID", cmp.Or(ctid, "CTID"), "NODE", cmp.Or(w.after(node, n), "NODE"), "--repository NAME", "--repository vault").Replace(line)
		if way := strings.Fields(filled); !placeholder.MatchString(filled) {
			ways = append(ways, way)
		}
	}
	return slices.CompactFunc(ways, slices.Equal)
}

// heed runs advice, and the advice of its refusals. Every command that only reads must work, and one of the others.
func (w *world) heed(commands [][]string, ctid string, depth int) bool {
	var tried, changed, unreadable bool
	for _, command := range commands {
		for _, args := range w.complete(command, ctid) {
			if changed && !readOnly(args) {
				break
			}
			w.look()
			a := w.command(args...)
			if a.Code < 0 && !w.troubled {
				w.unended++
			}
			switch {
			case w.unended == 3:
				w.fail(badAdvice, "%q does not end", args)
			case a.is(cli.Usage):
				w.fail(badAdvice, "'%s' is wrong usage: %s", strings.Join(args, " "), a)
			case readOnly(args):
				unreadable = unreadable || a.is(cli.NotFound)
			case a.given:
				further := slices.DeleteFunc(advice(a.Stderr), readOnly)
				tried, changed = true, a.Code == 0 || depth > 0 && len(further) > 0 && w.heed(further, ctid, depth-1)
			}
		}
	}
	return tried == changed && !unreadable
}

// insist heeds a message until its advice works or is no longer given. During an outage the masters cannot know what will work.
func (w *world) insist(text, ctid string, again func() string) {
	w.unended = 0
	if !w.persist(func() bool {
		if w.heed(advice(text), ctid, 2) || w.troubled {
			return true
		}
		text = again()
		return false
	}) {
		w.fail(badAdvice, "%s", text)
	}
}

func (w *world) heedRefusal(args []string, a answer) {
	var ctid string
	if named := w.named(args); len(named) > 0 {
		ctid = named[0].ctid
	}
	w.insist(a.Stderr, ctid, func() string {
		if a := w.command(args...); a.Code > 0 {
			return a.Stderr
		}
		return ""
	})
}

func (w *world) findings() []cluster.Finding {
	var all []cluster.Finding
	if a := w.quietly("verify", "--settle", "500ms", "-j"); a.Code == 0 || a.is(cli.Findings) {
		w.check(json.Unmarshal([]byte(a.Stdout), &all))
	}
	return slices.DeleteFunc(all, func(f cluster.Finding) bool { return f.Severity == cluster.Note })
}

// subject is the CTID that a finding is about, if any.
func subject(f cluster.Finding) string {
	if object := strings.Fields(f.Object); object[0] == "container" {
		return object[1]
	}
	return ""
}

func (w *world) verify() {
	for _, f := range w.findings() {
		w.logf("    %s, %s: %s; %s", f.Object, f.Code, f.Text, f.Do)
		w.insist(f.Do, subject(f), func() string {
			for _, now := range w.findings() {
				if now.Code == f.Code && now.Object == f.Object {
					return now.Do
				}
			}
			return ""
		})
	}
}

func TestAdvice(t *testing.T) {
	got := advice("its node's disk isn't there ('vznode check'); 'vzctl-cluster start 101' or 'migrate'. If it is lost: vzctl-cluster node recover n1")
	if want := [][]string{{"start", "101"}, {"migrate"}, {"node", "recover", "n1"}}; !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("%q", got)
	}
}
