package sequence

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// answer is what a client was told.
type answer struct {
	harness.Result
	given, detached bool
}

func (a answer) result() result {
	switch {
	case !a.given:
		return skipped
	case a.Code == 0 && !a.detached:
		return done
	case a.is(cli.Usage) || a.is(cli.NotFound) || a.is(cli.Conflict):
		return refused
	}
	return unknown
}

func (a answer) is(code cli.Code) bool { return a.Code == code.Exit() }

// chatter is progress, timings and JSON, which the log does without.
var chatter = regexp.MustCompile(`(?m)^(migration \d+: \d+ from|copying |writing the).*\n|^(STAGE |\{)(?s:.*)`)

func (a answer) String() string {
	return fmt.Sprintf("exit %d: %s", a.Code, strings.TrimSpace(chatter.ReplaceAllString(a.Stderr+a.Stdout, "")))
}

// quietly runs the client. One that waits too long is ended, and its outcome is unknown: that is no verdict.
func (w *world) quietly(args ...string) answer {
	limit := time.Minute
	if w.troubled && args[0] != "failover" && args[0] != "node" {
		limit = 8 * time.Second
	}
	ctx, cancel := context.WithTimeout(w.ctx, limit)
	defer cancel()
	addrs, err := w.Lab.Masters()
	w.check(err)
	if w.faults[masters[0]] == cutOff { // the client stays with the majority
		addrs = addrs[1:]
	}
	r, err := w.CLI(ctx, append([]string{"--masters", strings.Join(addrs, ",")}, args...)...)
	if w.check(w.ctx.Err()); ctx.Err() == nil {
		w.check(err)
	}
	return answer{r, true, slices.Contains(args, "--detach")}
}

func (w *world) cli(args ...string) answer {
	a := w.quietly(args...)
	w.logf("    $ %s: %s", strings.Join(args, " "), a)
	return a
}

// ask gives a command past the model. Its answer must match the pattern after "=>", or else be a success.
func (w *world) ask(args []string) bool {
	line, pattern, _ := strings.Cut(strings.Join(args, " "), " => ")
	a := w.cli(strings.Fields(strings.NewReplacer("DIR", w.dir, "SMALL", small).Replace(line))...)
	w.said = fmt.Sprintf("exit %d: %s%s", a.Code, a.Stderr, a.Stdout)
	return regexp.MustCompile(cmp.Or(pattern, "^exit 0")).MatchString(w.said)
}

const small = "--ostemplate scribe --cpus 0.5 --ram 64M --diskspace 128M"

// named returns the guests that a command names.
func (w *world) named(args []string) (named []*guest) {
	for _, arg := range args {
		for _, g := range w.guests {
			if arg == g.name || arg == g.ctid {
				named = append(named, g)
			}
		}
	}
	return named
}

// listed names the volumes that a container's record has.
func (w *world) listed(g *guest) []string {
	names := []string{"root"}
	for _, v := range w.records[g.name].Spec.Volumes {
		names = append(names, v.Name)
	}
	return names
}

func begins(args []string, commands ...string) bool {
	return slices.ContainsFunc(commands, func(c string) bool { return strings.HasPrefix(strings.Join(args, " ")+" ", c+" ") })
}

// command gives a command as a careful operator does, and tells the model what its answer means.
func (w *world) command(args ...string) answer {
	named := w.named(args)
	switch {
	case slices.Contains(args, "--dry-run"):
		return w.cli(args...)
	case begins(args, "create"):
		return w.create(args[1], nil, append(args, strings.Fields(small)...))
	case begins(args, "node recover"):
		return w.recoverNode(args)
	case begins(args, "node remove"):
		return w.removeNode(args)
	case len(named) == 0 && slices.ContainsFunc(args, func(arg string) bool { return slices.Contains(names, arg) }):
		return answer{}
	case len(named) == 0:
		return w.cli(args...)
	}
	g := named[0]
	switch {
	case begins(args, "clone"):
		return w.create(args[2], g.save(w.listed(g)), args)
	case begins(args, "failover"):
		return w.failover(g, args)
	case begins(args, "volume move") && len(named) < 2:
		return answer{}
	case begins(args, "start", "stop", "restart", "migrate", "backup", "snapshot create", "snapshot restore", "destroy") && !begins(args, "backup list") &&
		(g.exposed || w.faults[w.records[g.name].Node].silent() || w.faults[w.records[g.name].Node] == lateDisk):
		args = append(slices.Clip(args), "--detach")
	}
	a := w.cli(args...)
	if a.result() != refused {
		w.apply(args, named, a.result() == done)
	}
	return a
}

// apply has what a command does to the model.
func (w *world) apply(args []string, named []*guest, certain bool) {
	g := named[0]
	g.doomed = g.doomed || begins(args, "destroy")
	w.look()
	switch {
	case begins(args, "snapshot create"):
		g.snapshots[args[3]] = g.save(w.listed(g))
	case begins(args, "snapshot restore"):
		g.restore(certain, w.listed(g), g.snapshots[args[3]])
	case begins(args, "backup") && args[1] != "list":
		if certain {
			g.backups, g.backedUp = nil, true
		}
		g.backups = append(g.backups, g.save(w.listed(g)))
	case begins(args, "restore-backup"):
		g.restore(certain, w.listed(g), g.backups...)
	case begins(args, "volume delete"):
		g.volumes[args[3]].become(certain, nil)
	case begins(args, "volume move"):
		from, to := g.volumes[args[3]], named[1].volumes[args[3]]
		if certain { // the volume brings its past along: only a warning permits it to be empty again
			*to = slices.DeleteFunc(*to, func(v version) bool { return len(v.files) == 0 })
			to.become(true)
		}
		*to = append(*to, *from...)
		from.become(certain, nil)
	}
}

// create makes a container, in the place of one of that name that the model has given up.
func (w *world) create(name string, content saved, args []string) answer {
	if w.guests[name] != nil {
		return answer{}
	}
	if r, ok := w.records[name]; ok {
		w.cli("drop-kept", name)
		w.cli("destroy", name, "--force", "--wait", "2s")
		w.command("node", "remove", r.Node, "--force") // the name is taken until then, if the host is lost
		if w.look(); w.records[name].CTID != "" {
			return answer{}
		}
	}
	a := w.cli(append(args, "--start")...)
	if w.look(); a.result() == done {
		g := newGuest(name, w.records[name].CTID)
		for v, contents := range content {
			g.volumes[v] = &history{}
			g.volumes[v].become(true, contents...)
		}
		w.guests[name] = g
		w.ctids.Store(g.ctid, nil)
	}
	return a
}

// source is a line of `copies`.
type source struct{ ID, Kind, Problem string }

func (w *world) sources(g *guest) []source {
	var doc struct{ Copies []source }
	if a := w.quietly("copies", g.name, "-j"); a.Code == 0 {
		w.check(json.Unmarshal([]byte(a.Stdout), &doc))
		w.logf("    copies of %s: %v", g.name, doc.Copies)
	}
	return slices.DeleteFunc(doc.Copies, func(s source) bool { return s.Problem != "" })
}

// failover reads the plan first, and says that the host is off only if that is true. --from also takes a kind of copy.
func (w *world) failover(g *guest, args []string) answer {
	args = slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return arg == "--host-is-off" })
	if from := slices.Index(args, "--from") + 1; from > 0 && from < len(args) {
		all := w.sources(g)
		i := slices.IndexFunc(all, func(s source) bool { return args[from] == s.ID || args[from] == s.Kind || args[from] == "ID" })
		if i < 0 {
			return answer{}
		}
		args[from] = all[i].ID
	}
	asked := time.Now()
	a := w.cli(append(args, "--dry-run", "-j")...)
	if a.Code != 0 {
		return a
	}
	var doc struct {
		Plan cluster.FailoverPlan `json:"failover_plan"`
	}
	w.check(json.Unmarshal([]byte(a.Stdout), &doc))
	// With restored records that word is about every node that has not reported.
	unreachable := slices.ContainsFunc(nodes, func(n string) bool { return w.faults[n].silent() && !w.faults[n].off() })
	if adopt := w.records[g.name].Adopt || w.records[g.name].Untraced; adopt && !unreachable || !adopt && w.faults[doc.Plan.From].off() {
		args = append(args, "--host-is-off")
	}
	if a = w.cli(args...); a.result() != refused {
		w.accept(g, doc.Plan, asked)
	}
	return a
}

func (w *world) recoverNode(args []string) answer {
	asked := time.Now()
	a := w.cli(append(slices.Clip(args), "--dry-run", "-j")...)
	var doc struct {
		cluster.RecoveryPlan
		Details cluster.RecoveryPlan
	}
	if json.Unmarshal([]byte(a.Stdout), &doc) != nil || len(doc.Steps)+len(doc.Details.Steps) == 0 {
		return a
	}
	args = slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return arg == "--host-is-off" })
	if w.faults[args[2]].off() {
		args = append(args, "--host-is-off")
	}
	// The command plans again, and may find more than the dry run has. It prints that plan before it acts.
	steps := slices.Concat(doc.Steps, doc.Details.Steps)
	doc.Steps, doc.Details.Steps = nil, nil
	if a = w.cli(append(args, "-j")...); a.result() == refused {
		return a
	}
	_ = json.Unmarshal([]byte(a.Stdout), &doc) // a client that was ended has printed none
	for _, s := range slices.Concat(steps, doc.Steps, doc.Details.Steps) {
		if g := w.guests[s.Name]; g != nil && s.Source != "" {
			w.accept(g, s.FailoverPlan, asked)
		}
	}
	return a
}

// accept permits the loss that a plan has announced.
func (w *world) accept(g *guest, p cluster.FailoverPlan, asked time.Time) {
	w.logf("    %s accepts %+v", g.name, p)
	if strings.HasPrefix(p.Copy, cluster.FromFound) && !g.exposed && slices.Contains(g.places, p.To) { // the masters cannot know that these files are current
		return
	}
	if p.Age < 0 {
		g.rewind(time.Time{})
	} else if p.Source != cluster.FromStorage {
		g.rewind(asked.Add(-p.Age))
	}
	for v, h := range g.volumes {
		if v != "root" && strings.Contains(strings.Join(p.Warnings, " "), v) {
			h.become(false, nil)
		}
	}
	g.regain(strings.Join(p.Warnings, " "))
}

// regain permits the former contents of a volume that was moved away, if a failover says that it brings it back.
func (g *guest) regain(said string) {
	for v, h := range g.volumes {
		if strings.Contains(said, v+" comes back") {
			h.rewind(time.Time{})
		}
	}
}

// removeNode removes only a host that is lost. That gives up the containers whose files were there, and no others.
func (w *world) removeNode(args []string) answer {
	if len(args) < 3 || w.faults[args[2]] != lost {
		return answer{}
	}
	a := w.cli(args...)
	for _, g := range w.guests {
		g.doomed = g.doomed || a.result() != refused && g.exposed && w.records[g.name].Node == args[2]
	}
	return a
}
