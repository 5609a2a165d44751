//go:build failpoints

package main

import (
	"archive/tar"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/e2e/sim"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

var worlds = flag.Uint64("worlds", 3, "how many random clusters TestWorldsAgree tries")

// either is one command, for the command line and for the REST API. $ROOT is an archive of files, and $LXC and $OPENVZ are configurations.
type either struct {
	line, request string
	body          map[string]any
}

// chance draws clusters and commands. Many of them are refused.
type chance struct {
	*rand.Rand
	made  int
	names []string // that exist, and one that does not
	lost  []string // of those, the ones on the dead node
}

func (c *chance) of(all ...string) string { return all[c.IntN(len(all))] }
func (c *chance) node() string            { return c.of("n1", "n2", "n3") }

func (c *chance) creation() either {
	name := fmt.Sprint(c.of("c", "c", "c", "c", "device", "not-"+c.node()+"-", "not-n2-not-n3-"), c.made)
	c.made++
	gib, on := 1+c.IntN(3), c.node()
	spec := map[string]any{"template": "t", "resources": map[string]any{"cpu_milli": 100, "memory_bytes": gib << 30, "disk_bytes": 1 << 30}}
	line := fmt.Sprintf("create %s --ostemplate t --cpus 0.1 --diskspace 1G --ram %dG --on %s", name, gib, on)
	switch c.IntN(7) {
	case 0:
		line, spec["rules"] = line+" --anti-affinity db", map[string]any{"anti_affinity": []string{"db"}}
	case 1:
		line, spec["rules"] = line+" --affinity shop", map[string]any{"affinity": []string{"shop"}}
	case 2:
		line, spec["protect"] = line+" --protect yes", true
	case 3, 4, 5:
		node := c.node()
		line, spec["replica"] = line+" --replica "+node, node
	}
	return either{line, "POST /v1/containers", map[string]any{"name": name, "on": on, "spec": spec}}
}

// commands draws one of each kind.
func (c *chance) commands() []either {
	type body = map[string]any
	name, node, to := c.of(c.names...), c.node(), c.node()
	several := []string{c.of(c.names...), c.of(c.names...), c.of(c.names...)}
	power, mode, fallback := c.of("start", "stop", "restart"), c.of("auto", "auto", "restart"), c.of("refuse", "restart", "stop", "leave")
	one, list := "POST /v1/containers/"+name+"/", strings.Join(several, ",")
	started, many := c.creation(), c.creation()
	started.line, started.body["start"] = started.line+" --start", true
	many.line, many.request, many.body["count"] = many.line+" --count 2", "POST /v1/batches", 2
	if c.made%3 > 0 {
		many.line, many.body["start"] = many.line+" --start", true
	}
	fresh, gib := c.of(name, fmt.Sprint("new", c.made), fmt.Sprint("new", c.made)), 1+c.IntN(6)
	sized, size := fmt.Sprintf(" --ram %dG", gib), body{"resources": body{"memory_bytes": gib << 30}}
	imported := " $ROOT --as " + fresh + " --on " + to + sized
	all := []either{
		c.creation(), started, many,
		{"set " + name + sized, "PATCH /v1/containers/" + name, body{"spec": size}},
		{"clone " + name + " " + fresh + " --on " + to, one + "clone", body{"clones": []string{fresh}, "on": to}},
		{"import --conf $LXC" + imported, "POST /v1/imports", body{"as": fresh, "on": to, "spec": size, "conf": configurations["LXC"]}},
		{"import-openvz --conf $OPENVZ" + imported, "POST /v1/imports", body{"as": fresh, "on": to, "spec": size, "conf": configurations["OPENVZ"]}},
		{"rebalance -l 1 -X", "POST /v1/rebalance", body{"max_moves": 1}},
		{line: "resume " + name},                  // over REST that is a start
		{line: "evacuate " + node + " --prepare"}, // and there the client waits for the replicas
		{"evacuate " + node + " --rehearse", "POST /v1/maintenance/rehearse", body{"nodes": []string{node}}},
		{power + " " + name, one + power, body{}},
		{power + " " + list, "POST /v1/batches/" + power, body{"names": several}},
		{power + " --node " + node, "POST /v1/batches/" + power, body{"node": node}},
		{"migrate " + name + " --to " + to + " --mode " + mode, one + "migrate", body{"to": to, "mode": mode}},
		{"migrate " + name + " --rehearse --to " + to, one + "rehearse", body{"to": to}},
		{"migrate " + list + " --to " + to, "POST /v1/batches/migrate", body{"names": several, "migrate": body{"to": to}}},
		{"migrate --node " + node + " --to " + to, "POST /v1/batches/migrate", body{"node": node, "migrate": body{"to": to}}},
		{"destroy " + name, "DELETE /v1/containers/" + name, body{}},
		{"evacuate " + node + " --fallback " + fallback, "POST /v1/nodes/" + node + "/evacuate", body{"options": body{"fallback": fallback}}},
		{"restore " + node, "POST /v1/nodes/" + node + "/restore", body{}},
		{"destroy " + name + " --force", "DELETE /v1/containers/" + name, body{"force": true}},
		{line: "rolling --exec true --min-healthy 1s --nodes n1,n2 --fallback " + fallback}, // over REST the client is the runner
	}
	if len(c.lost) > 0 && c.IntN(3) == 0 {
		name = c.of(c.lost...)
		all = []either{
			{"failover " + name + " --host-is-off", "POST /v1/containers/" + name + "/failover", body{"host_is_off": true}},
			{"node recover n3 --host-is-off", "POST /v1/nodes/n3/recover", body{"host_is_off": true}},
		}
	}
	return all
}

func (c either) is(commands ...string) bool {
	return slices.ContainsFunc(commands, func(name string) bool { return strings.HasPrefix(c.line, name+" ") })
}

// streams tells whether it ends with its call, and so cannot be repeated with a key.
func (c either) streams() bool { return c.is("clone", "import", "import-openvz") }

func TestEachDryRunIsPlayed(t *testing.T) {
	c := &chance{Rand: rand.New(rand.NewPCG(0, 0)), names: []string{"a"}, lost: []string{"a"}}
	var drawn []either
	for range 100 {
		drawn = append(drawn, c.commands()...)
	}
	for left := rootCommand(&app.Invocation{}).Commands(); len(left) > 0; left = append(left[1:], left[0].Commands()...) {
		_, name, _ := strings.Cut(left[0].CommandPath(), " ")
		if left[0].Flag("dry-run") != nil && !slices.ContainsFunc(drawn, func(c either) bool { return c.is(name) }) {
			t.Errorf("%s has --dry-run: add it to chance.commands", name)
		}
	}
}

var configurations = map[string]string{"LXC": "lxc.uts.name = old\nlxc.rootfs.path = dir:/old\n", "OPENVZ": "OSTEMPLATE=\"t\"\nHOSTNAME=\"old\"\n"}

// input writes one of the files that commands name, and returns its path.
func (w *world) input(name string) string {
	path := filepath.Join(w.home, name)
	w.must(os.WriteFile(path, []byte(cmp.Or(configurations[name], w.root())), 0o600))
	return path
}

func (w *world) root() string {
	var archive strings.Builder
	t := tar.NewWriter(&archive)
	w.must(errors.Join(t.AddFS(fstest.MapFS{"sbin/init": {Mode: 0o755}, "bin/sh": {Mode: 0o755}, "etc/passwd": {}}), t.Close()))
	return archive.String()
}

// previewSet is the dry run of set, which only the Go client has.
func (w *world) previewSet(c either) outcome {
	spec, err := json.Marshal(c.body["spec"])
	w.must(err)
	conn, err := w.Dial(w.Masters()[0], identitytest.Client())
	w.must(err)
	defer conn.Close()
	req := &vzpb.SetContainerRequest{OpKey: "dry", Name: strings.Fields(c.line)[1], SpecJson: spec, Fields: []string{cluster.FieldMemory}, DryRun: true}
	if _, err := vzpb.NewClusterClient(conn).SetContainer(context.Background(), req); err != nil {
		return outcome{string(cli.FromStatus(err).Code), err.Error()}
	}
	return outcome{}
}

// outcome is what a command has said: its error's code or "", and all of it.
type outcome struct{ code, text string }

func (w *world) byLine(line string) outcome {
	exit, out := w.within(10*time.Minute, line)
	i := slices.IndexFunc(cli.ExitCodes(), func(e cli.ExitCode) bool { return e.Exit == exit })
	return outcome{string(cli.ExitCodes()[i].Code), out}
}

func (w *world) viaCLI(c either, key string, dryRun bool) outcome {
	switch c.line = os.Expand(c.line, w.input); {
	case dryRun:
		return w.byLine(strings.TrimSuffix(c.line, " -X") + " --dry-run")
	case c.streams():
		return w.byLine(c.line)
	}
	return w.byLine(c.line + " --op-key " + key)
}

func (w *world) viaREST(c either, key string, dryRun bool) outcome {
	if c.request == "" {
		return w.viaCLI(c, key, dryRun)
	}
	if c.body = maps.Clone(c.body); dryRun {
		c.body["dry_run"] = true
	}
	status, answer := w.rest(c.request, key, c.body)
	switch said := fmt.Sprint(answer); {
	case status != 200:
		return outcome{fmt.Sprint(answer["code"]), said}
	case c.streams():
		return outcome{"", said}
	case !dryRun:
		return w.byLine("job wait " + key)
	case answer["state"] == "failed" || c.is("rebalance") && answer["state"] == "stopped" || answer["state"] == "planned" && answer["reason"] != nil || answer["incomplete"] != nil:
		return outcome{"CONFLICT", said}
	case strings.Contains(fmt.Sprint(answer["failover_plan"]), "code:"+cluster.CodeStartRefused):
		return outcome{"CONFLICT", said}
	default:
		return outcome{"", said}
	}
}

// state is all that the commands can change.
func (w *world) state() (text string) {
	for c := range w.Records().Containers().All() {
		text += fmt.Sprintf("%s:%s@%s#%d/%dM ", c.Name, c.State, c.Node, c.RunGen, c.Spec.Resources.MemoryBytes>>20)
	}
	for n := range w.Records().Nodes().All() {
		text += fmt.Sprintf("%s:%v ", n.Name, n.Cordoned)
	}
	return text
}

// play gives random commands, each as a dry run, really, and again with its key. It returns what has come of each.
func (w *world) play(seed uint64, via func(*world, either, string, bool) outcome) (log []string) {
	c := &chance{Rand: rand.New(rand.NewPCG(seed, 1))}
	for range 7 {
		w.byLine(c.creation().line + " --start")
	}
	for step := range 24 {
		if step == 16 {
			for _, node := range []string{"n1", "n2"} {
				w.byLine("create " + c.of("to-", "to-", "not-") + node + " --ostemplate t --cpus 0.1 --ram 64M --diskspace 1G --start --on n3 --replica " + node)
			}
			w.do("wait 5s; power-off n3; wait 25s")
		}
		c.names, c.lost = []string{"nobody"}, nil
		for one := range w.Records().Containers().All() {
			w.ByHand(one.Name)
			if c.names = append(c.names, one.Name, one.Name); step >= 16 && one.Node == "n3" {
				c.lost = append(c.lost, one.Name)
			}
		}
		all := c.commands()
		cmd := all[c.IntN(len(all))]
		if cmd.is("rebalance") && slices.ContainsFunc(log, func(line string) bool { return strings.HasPrefix(line, cmd.line) }) {
			continue // its search takes most of a second
		}
		if cmd.is("resume") {
			w.byLine("suspend " + strings.Fields(cmd.line)[1])
		}
		key, before := fmt.Sprint("K", step), w.state()
		if words := strings.Fields(cmd.line); words[0] == "destroy" && slices.Contains(c.lost, words[1]) {
			continue // that ends when the node returns
		}
		var dry outcome
		if cmd.is("set") {
			dry = w.previewSet(cmd)
		} else if !cmd.is("clone") { // which has none
			dry = via(w, cmd, key, true)
		}
		if now := w.state(); now != before {
			w.t.Fatalf("the dry run of %s has changed\n%s to\n%s", cmd.line, before, now)
		}
		if cmd.is("destroy") && dry.code == "" {
			w.MayDestroy(w.record(strings.Fields(cmd.line)[1]).CTID)
		}
		first := via(w, cmd, key, false)
		w.do("wait 1s")
		after := w.state()
		if (dry.code == "") != (first.code == "") && !cmd.is("clone") {
			w.t.Fatalf("%s in\n%s\ndry run: %v\nreally: %v", cmd.line, before, dry, first)
		}
		// What a batch was refused it asks for again, and its other moves may have made room.
		again := first
		if !cmd.streams() {
			again = via(w, cmd, key, false)
		}
		if retried := first.code != "" && strings.HasSuffix(cmd.request, "batches/migrate"); !retried && (again.code != first.code || w.state() != after) {
			w.t.Fatalf("%s: %v in\n%s\nrepeated: %v in\n%s", cmd.line, first, after, again, w.state())
		}
		log = append(log, fmt.Sprintf("%s: done %v: %s", cmd.line, first.code == "", w.state()))
	}
	return log
}

// TestWorldsAgree plays the same commands in two like clusters.
func TestWorldsAgree(t *testing.T) {
	for seed := range *worlds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			var logs [2][]string
			for i, via := range []func(*world, either, string, bool) outcome{(*world).viaCLI, (*world).viaREST} {
				inWorld(t, sim.Topology{Masters: 1, Nodes: 3, Tasks: true, Seed: seed}, func(w *world) { logs[i] = w.play(seed, via) })
			}
			for i, line := range logs[0] {
				if t.Log(line); line != logs[1][i] {
					t.Fatalf("over REST:\n%s", logs[1][i])
				}
			}
		})
	}
}
