package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

const smallList = `
needs:
  base: {setup: [everything]}
  tool: {setup: [tool], uses: [./tool], minutes: 30}
suites:
  - {name: rest, groups: [test], minutes: 0.01, load: computes, packages: [./...], guards: [doc]}
  - {name: b, minutes: 0.01, load: waits, packages: [./b], guards: [b]}
  - {name: b-long, minutes: 0.01, load: waits, packages: [./b], tests: [TestLong, TestShort/slow], guards: [b]}
  - {name: script, minutes: 0.01, load: waits, command: [sh, script], needs: [tool], guards: [script]}
`

var smallTree = map[string]string{
	listFile:                  smallList,
	".gitignore":              "/bin/\n/ran\n",
	"go.mod":                  "module example.org/m\n\ngo 1.27\n",
	"doc/page":                "text",
	"script":                  "echo script >>ran",
	"scripts/deps.sh":         "#!/bin/sh\necho deps:$* >>ran",
	"scripts/scratch-disk.sh": "#!/bin/sh\nexec \"$@\"",
	"tool/tool.go":            "package tool",
	"low/low.go": `package low
		import "os"
		func Ran(name string) { f, _ := os.OpenFile("../ran", os.O_APPEND|os.O_WRONLY|os.O_CREATE, 0o644); f.WriteString(name + "\n") }`,
	"a/a_test.go": testFile("a", `func TestA(t *testing.T) { low.Ran("A") }`),
	"b/b_test.go": testFile("b", `func TestLong(t *testing.T) { low.Ran("Long") }
func TestLonger(t *testing.T) { low.Ran("Longer") }
func TestShort(t *testing.T) {
	for _, name := range []string{"slow", "slower"} {
		t.Run(name, func(*testing.T) { low.Ran(name) })
	}
}`),
}

func testFile(pkg, body string) string {
	return fmt.Sprintf("package %s\nimport \"testing\"\nimport \"example.org/m/low\"\nvar _ = low.Ran\n%s\n", pkg, body)
}

// checkout is a small project in the current directory.
type checkout struct{ *testing.T }

func newCheckout(t *testing.T) checkout {
	t.Chdir(t.TempDir())
	t.Setenv("VZ_CACHE", t.TempDir())
	for _, name := range overriding {
		t.Setenv(name, "")
	}
	c := checkout{t}
	for name, text := range smallTree {
		c.write(name, text)
	}
	c.ok(exec.Command("git", "init").Run())
	return c
}

func (c checkout) ok(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c checkout) write(name, text string) {
	c.ok(os.MkdirAll(filepath.Dir(name), 0o755))
	c.ok(os.WriteFile(name, []byte(text), 0o755))
}

func (c checkout) runner() (*runner, *strings.Builder) {
	p, err := openProject()
	c.ok(err)
	out := &strings.Builder{}
	return &runner{project: p, out: out, cores: 2, root: true}, out
}

// runDue returns what has run, and what was printed.
func (c checkout) runDue(ctx context.Context, args ...string) (ran, printed string, err error) {
	c.write("ran", "")
	r, out := c.runner()
	err = r.runDue(ctx, args)
	text, _ := os.ReadFile("ran")
	return strings.Join(slices.Sorted(slices.Values(strings.Fields(string(text)))), " "), out.String(), err
}

// due checks which suites release-check names.
func (c checkout) due(want ...string) {
	c.Helper()
	r, out := c.runner()
	err := r.check(out)
	var named []string
	for line := range strings.Lines(out.String()) {
		if err != nil {
			named = append(named, strings.Fields(line)[0])
		}
	}
	if !slices.Equal(named, want) {
		c.Fatalf("due: %v, want %v\n%s", named, want, out)
	}
}

func TestEachTestRunsOnceUntilItsCodeChanges(t *testing.T) {
	c := newCheckout(t)
	c.due("rest", "b", "b-long", "script")
	ran, out, err := c.runDue(t.Context())
	if want := "A Long Longer deps:everything deps:tool script slow slower"; err != nil || ran != want {
		t.Fatalf("ran %q, want %q: %v\n%s", ran, want, err, out)
	}
	c.due()
	if ran, _, err := c.runDue(t.Context()); err != nil || ran != "" {
		t.Fatalf("the second time it ran %q: %v", ran, err)
	}
	for file, due := range map[string][]string{
		"README":           nil,
		"doc/new":          {"rest"},
		"a/testdata/input": {"rest"},
		"tool/embedded":    {"script"},
		"low/more.go":      {"rest", "b", "b-long"},
		"b/testdata/x.go":  {"b", "b-long"},
	} {
		c.write(file, "package low")
		c.due(due...)
		c.ok(os.Remove(file))
	}
	c.ok(os.Chmod("script", 0o644))
	c.due("script")
	c.write(listFile, strings.Replace(smallList, "TestLong, ", "", 1))
	c.due("b", "b-long", "script")
}

func TestWhatIsNoPass(t *testing.T) {
	for name, tc := range map[string]struct{ body, says string }{
		"a failure":     {`func TestA(t *testing.T) { t.Fatal("the reason") }`, "the reason"},
		"a skip":        {`func TestA(t *testing.T) { t.Skip("no root") }`, "no root"},
		"a panic":       {`func TestA(t *testing.T) { panic("the reason") }`, "FAIL"},
		"a build error": {`func TestA(t *testing.T) { missing() }`, "undefined: missing"},
		"no test":       {"func TestMain(m *testing.M) {}\nfunc TestA(t *testing.T) {}", "it has run no test"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCheckout(t)
			c.write("a/a_test.go", testFile("a", tc.body))
			if _, out, err := c.runDue(t.Context(), "rest", "script"); err == nil || !strings.Contains(out, tc.says) {
				t.Errorf("%v\n%s", err, out)
			}
			c.due("rest", "b", "b-long")
		})
	}
}

func TestRenamedSubtestFails(t *testing.T) {
	c := newCheckout(t)
	c.write(listFile, strings.Replace(smallList, "TestShort/slow", "TestShort/gone", 1))
	if _, out, err := c.runDue(t.Context(), "b-long"); err == nil || !strings.Contains(out, "TestShort/gone has not run") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestWhatIsNotRecorded(t *testing.T) {
	for name, change := range map[string]func(checkout, *runner){
		"arguments":  func(_ checkout, r *runner) { r.args = []string{"more"} },
		"no root":    func(_ checkout, r *runner) { r.root = false },
		"other CRIU": func(c checkout, _ *runner) { c.Setenv("VZCLUSTER_CRIU", "/mine") },
		"GOFLAGS":    func(c checkout, _ *runner) { c.Setenv("GOFLAGS", "-run=One") },
		"an edit":    func(c checkout, _ *runner) { c.write("tool/tool.go", "package tool // edited") },
	} {
		t.Run(name, func(t *testing.T) {
			c := newCheckout(t)
			r, out := c.runner()
			change(c, r)
			c.ok(r.runDue(t.Context(), []string{"script"}))
			if _, err := os.Stat(tableFile); err == nil || !strings.Contains(out.String(), "not recorded") {
				t.Errorf("it has a table: %v\n%s", err == nil, out)
			}
		})
	}
}

func TestStopAndGoOnElsewhere(t *testing.T) {
	c := newCheckout(t)
	c.write(listFile, strings.Replace(smallList, "load: waits, command", "load: alone, command", 1))
	c.write("script", "test -e bin/go-on && echo script >>ran || { touch bin/waits; sleep 600; }")
	ctx, stop := context.WithCancel(t.Context())
	go func() {
		for _, err := os.Stat("bin/waits"); err != nil && ctx.Err() == nil; _, err = os.Stat("bin/waits") {
			time.Sleep(10 * time.Millisecond)
		}
		stop()
	}()
	if _, out, err := c.runDue(ctx); err == nil || !strings.Contains(out, "left out: script") {
		t.Fatalf("%v\n%s", err, out)
	}
	elsewhere := t.TempDir()
	c.ok(os.CopyFS(elsewhere, os.DirFS(".")))
	t.Chdir(elsewhere)
	c.write("bin/go-on", "")
	if ran, out, err := c.runDue(t.Context()); err != nil || ran != "deps:everything deps:tool script" {
		t.Fatalf("ran %q: %v\n%s", ran, err, out)
	}
	c.due()
}

func TestTimeLimit(t *testing.T) {
	c := newCheckout(t)
	in := func(d time.Duration) string { return fmt.Sprint("-until=", time.Now().Add(d).Unix()) }
	if ran, out, err := c.runDue(t.Context(), in(20*time.Minute), "script"); err != nil || ran != "" || !strings.Contains(out, "left out: script") {
		t.Fatalf("with a set-up of 30 minutes it ran %q: %v\n%s", ran, err, out)
	}
	c.write(stampOf("tool"), "")
	c.write("script", "sleep 600")
	if _, out, err := c.runDue(t.Context(), in(3*time.Second), "script"); err != nil || !strings.Contains(out, "left out: script") {
		t.Fatalf("one that overruns: %v\n%s", err, out)
	}
	c.due("rest", "b", "b-long", "script")
}

// In .ci/run such a run follows make test, whose count a reader of the last line would take for zero.
func TestRunWithoutSuitesCountsNothing(t *testing.T) {
	_, out, err := newCheckout(t).runDue(t.Context(), "-until=1")
	if err != nil || !strings.HasSuffix(out, "no further suite has run\n") {
		t.Fatalf("%v\n%s", err, out)
	}
}

func TestMostUrgentFirst(t *testing.T) {
	c := newCheckout(t)
	r, _ := c.runner()
	at := func(i int, date string) row {
		return row{result: passed, date: date, hashes: hashes{own: r.hashes[r.Suites[i]].own}}
	}
	r.rows = map[string]row{"rest": at(0, "2026-02"), "b": at(1, "2026-01"), "b-long": {result: passed, date: "2026-03"}}
	var order []string
	for _, s := range r.mostUrgentFirst(slices.Clone(r.Suites)) {
		order = append(order, s.Name)
	}
	if got := strings.Join(order, " "); got != "script b-long b rest" {
		t.Error(got)
	}
}

func smallFiles() map[string][]byte {
	files := map[string][]byte{}
	for name, text := range smallTree {
		files[name] = []byte(text)
	}
	return files
}

func TestBadLists(t *testing.T) {
	for _, tc := range [][3]string{
		{"TestLong,", "TestGone,", "has no test TestGone"},
		{"guards: [doc]", "guards: [docs]", "docs, which does not exist"},
		{"guards: [doc]", "gaurds: [doc]", "gaurds"},
		{"packages: [./b], guards", "packages: [./c], guards", "no package ./c"},
		{"packages: [./b], guards", "packages: [./a], guards", "no suite runs TestLonger of b"},
		{"packages: [./b], guards", "packages: [./...], guards", "both run"},
		{"name: b,", "name: test,", "no other suite's or group's"},
		{"load: computes", "load: idles", "its load"},
		{"minutes: 30", "needs: [tool]", "needs itself"},
	} {
		if _, err := parseList([]byte(strings.Replace(smallList, tc[0], tc[1], 1)), newTree(smallFiles())); err == nil || !strings.Contains(err.Error(), tc[2]) {
			t.Errorf("%s: %v", tc[1], err)
		}
	}
}

// Whatever is started, a suite that needs the machine has it, two suites never share a lab, and an idle machine takes any suite.
func TestFits(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		cores := 1 + random.IntN(4)
		var running []*suite
		for range 12 {
			s := &suite{Load: []load{waits, computes, emulates, alone}[random.IntN(4)], dirs: []string{fmt.Sprint(random.IntN(8))}}
			if fits(s, running, cores) {
				running = append(running, s)
			}
		}
		loads, labs := map[load]int{}, map[string]bool{}
		for _, s := range running {
			loads[s.Load]++
			labs[s.dirs[0]] = true
		}
		vms := loads[emulates]
		if len(running) == 0 || loads[alone] > 0 && len(running) > 1 || vms > 0 && (vms < len(running) || vms > cores) || vms == 0 && len(labs) < len(running) {
			t.Fatalf("on %d cores: %v in %d labs", cores, loads, len(labs))
		}
	}
}

// The project's own list is in order.
func TestTheList(t *testing.T) {
	t.Chdir("../../..")
	p, err := openProject()
	if err != nil {
		t.Fatal(err)
	}
	deps, err := os.ReadFile("scripts/deps.sh")
	if err != nil {
		t.Fatal(err)
	}
	minutes := map[load]float64{}
	for _, s := range p.Suites {
		for _, name := range p.allNeeds(append([]string{baseNeed}, s.Needs...)) {
			for _, word := range p.need(name).Setup {
				if !strings.Contains(string(deps), "\n"+word+" ") && !strings.HasPrefix(word, "bin/") && !strings.HasPrefix(word, "release-") {
					t.Errorf("%s needs %s, which scripts/deps.sh does not know", s.Name, word)
				}
			}
		}
		if slices.Contains(s.Groups, "test") {
			minutes[s.Load] += s.Minutes
		}
	}
	if wall := (minutes[waits]+2*minutes[computes])/4 + minutes[emulates] + minutes[alone]; wall > 25 {
		t.Errorf("by its minutes, make test takes %.0f on two cores", wall)
	}
}

func FuzzParseList(f *testing.F) {
	f.Add(smallList)
	tree := newTree(smallFiles())
	f.Fuzz(func(t *testing.T, text string) {
		l, err := parseList([]byte(text), tree)
		if err != nil {
			return
		}
		for _, s := range l.Suites {
			if h := l.hash(s, tree); h.own == "" || h != l.hash(s, tree) {
				t.Errorf("%s: %v", s.Name, h)
			}
		}
	})
}

func FuzzTableAndEvents(f *testing.F) {
	f.Add("a passed 2026-01-01T00:00Z 8d99bff0 1 2 aa bb\n")
	f.Add("<<<<<<< HEAD\n")
	f.Add(`{"Action":"skip","Package":"p","Test":"TestA"}`)
	f.Fuzz(func(t *testing.T, text string) {
		(&report{counts: map[string]int{}}).read(t.Context(), strings.NewReader(text), io.Discard, &suite{})
		rows, err := parseTable(text)
		if r := rows["a"]; err == nil && r.result != "" {
			again, err := parseTable(string((&list{Suites: []*suite{{Name: "a"}}}).formatTable(rows)))
			if err != nil || again["a"].result == "" {
				t.Errorf("%v became %v: %v", r, again, err)
			}
		}
	})
}

// The sources are the same before and after, but the second suite has run a program that was built from others.
func TestAnotherBuildIsNotRecorded(t *testing.T) {
	c := newCheckout(t)
	c.write(listFile, `
needs:
  base: {setup: [everything]}
  tool: {setup: [bin/tool], uses: [./tool]}
suites:
  - {name: rest, minutes: 0.01, load: alone, packages: [./...], guards: [doc]}
  - {name: first, minutes: 0.03, load: alone, command: [sh, -c, echo mended >bin/tool], needs: [tool], guards: [doc]}
  - {name: second, minutes: 0.02, load: alone, command: [grep, mended, bin/tool], needs: [tool], guards: [doc]}
`)
	c.write("bin/tool", "broken")
	if _, out, err := c.runDue(t.Context(), "first", "second"); err != nil || !strings.Contains(out, "bin/tool was built anew") {
		t.Errorf("%v\n%s", err, out)
	}
	c.due("rest", "first", "second")
}
