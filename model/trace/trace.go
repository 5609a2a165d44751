package trace

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/model/migration"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
)

// Run is what was logged in a run.
type Run struct {
	masters []line
	agents  []line
}

// line is one that says something of a migration or a fail-over.
type line struct {
	node   string // whose agent or guard has logged it
	msg    string
	fields map[string]string
	text   string
	term   uint64
	booted bool // the first line of a boot
}

// Read takes a log in. name tells people where its lines come from. The lines of one process have to be in one log or in logs that are read in order.
func (r *Run) Read(name string, log io.Reader) error {
	boots, host := map[string]string{}, ""
	in := bufio.NewScanner(log)
	in.Buffer(nil, 16<<20)
	for in.Scan() {
		msg, fields, ok := parse(in.Text())
		if !ok {
			continue
		}
		l := line{msg: msg, fields: fields, text: name + ": " + in.Text()}
		switch msg {
		case "migration phase", "migration closed", "node state", "fail-over":
			term, err := strconv.ParseUint(fields["term"], 10, 64)
			if err != nil {
				return fmt.Errorf("%s: no term", l.text)
			}
			l.term = term
			r.masters = append(r.masters, l)
		default:
			if msg == "agent runs" {
				host = fields["node"]
			}
			l.node = cmp.Or(fields["node"], host)
			if boot := fields["boot"]; boot != "" {
				l.booted = boots[fields["node"]] != "" && boots[fields["node"]] != boot
				boots[fields["node"]] = boot
			}
			r.agents = append(r.agents, l)
		}
	}
	if err := in.Err(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// ReadDir takes all logs in a directory in, each of which is one host's process.
func (r *Run) ReadDir(dir string) error {
	paths, err := filepath.Glob(filepath.Join(dir, "*.log"))
	if err != nil {
		return err
	}
	for _, p := range paths {
		f, err := os.Open(p)
		if err != nil {
			return err
		}
		err = r.Read(filepath.Base(p), f)
		f.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

// attempt is a migration as the logs tell of it.
type attempt struct {
	id     string
	ctid   string
	nodes  map[string]migration.Party
	trace  migration.Trace
	closed bool
	// overtaken: the target died after the commit, and the container was started elsewhere. From then on it is the other model's.
	overtaken bool
}

// end takes away what the agents have logged since the attempt was overtaken: that they have cleaned up.
func (a *attempt) end() {
	after := []string{migration.Restarted, migration.Booted, string(cluster.SourceDestroyed), string(cluster.TargetDiscarded)}
	for _, who := range []migration.Party{migration.Source, migration.Target} {
		events := a.trace[who]
		for len(events) > 0 && slices.Contains(after, events[len(events)-1].What) {
			events = events[:len(events)-1]
		}
		a.trace[who] = events
	}
}

// attempts sorts the lines by migration.
func (r *Run) attempts() []*attempt {
	var all []*attempt
	byID := map[string]*attempt{}
	of := func(l line) *attempt {
		id := l.fields["migration"]
		if byID[id] == nil {
			byID[id] = &attempt{id: id, nodes: map[string]migration.Party{}}
			all = append(all, byID[id])
		}
		return byID[id]
	}
	terms := map[*attempt]uint64{}
	stored := func(a *attempt, what string, l line) {
		if a.overtaken {
			return
		}
		if terms[a] == 0 && l.fields["from"] != string(cluster.PhasePending) {
			terms[a] = r.masters[0].term // only an earlier leader can have stored its first steps without logging them
		}
		e := migration.Event{What: what, Line: l.text, Gap: terms[a] != 0 && terms[a] != l.term}
		terms[a] = l.term
		a.trace[migration.Masters] = append(a.trace[migration.Masters], e)
	}
	for _, l := range r.masters {
		switch l.msg {
		case "migration phase":
			a := of(l)
			a.ctid = l.fields["ctid"]
			a.nodes[l.fields["source"]], a.nodes[l.fields["target"]] = migration.Source, migration.Target
			stored(a, l.fields["to"], l)
		case "migration closed":
			a := of(l)
			a.closed = true
			stored(a, migration.Closed, l)
		case "fail-over":
			for _, a := range all {
				a.overtaken = a.overtaken || !a.closed && a.ctid == l.fields["ctid"]
			}
		case "node state":
			for _, a := range all {
				if who, ok := a.nodes[l.fields["node"]]; ok && !a.closed && l.fields["to"] == string(cluster.NodeOffline) {
					stored(a, migration.Offline+who.String(), l)
				}
			}
		}
	}
	for _, l := range r.agents {
		if l.fields["migration"] == "" {
			continue
		}
		a, who := of(l), migration.Source
		if l.fields["role"] == migrate.RoleTarget {
			who = migration.Target
		}
		e := migration.Event{What: l.fields["step"], Line: l.text}
		if l.msg == "migration goes on" {
			e.What, e.Gap = migration.Restarted, true
			if l.booted {
				e.What = migration.Booted
			}
		}
		a.trace[who] = append(a.trace[who], e)
	}
	for _, a := range all {
		if a.overtaken {
			a.end()
		}
	}
	return all
}

// Looked is what there was to look at.
type Looked struct{ Migrations, Failovers int }

func (l Looked) String() string {
	return fmt.Sprintf("%d migrations and %d fail-overs: the model allows all that happened", l.Migrations, l.Failovers)
}

// Check has the models look at every migration and every fail-over of the run. An error names the lines that they do not allow.
func (r *Run) Check() (all Looked, err error) {
	slices.SortStableFunc(r.masters, func(a, b line) int { return cmp.Compare(a.term, b.term) })
	for _, a := range r.attempts() {
		if err := migration.Replay(a.trace); err != nil {
			return all, fmt.Errorf("migration %s: %w", a.id, err)
		}
		all.Migrations++
	}
	all.Failovers, err = r.failovers()
	return all, err
}

// messages are those of the lines that count.
var messages = []string{"migration phase", "migration closed", "node state", "fail-over", "migration step", "migration goes on", "agent runs",
	"container started", "container ended", "guard"}

// parse finds out whether a line counts, and what it says.
func parse(text string) (msg string, fields map[string]string, ok bool) {
	if !slices.ContainsFunc(messages, func(m string) bool { return strings.Contains(text, m) }) {
		return "", nil, false
	}
	if strings.HasPrefix(text, "{") {
		fields = fromJSON(text)
	} else {
		fields = fromText(text)
	}
	msg = fields["msg"]
	return msg, fields, slices.Contains(messages, msg)
}
