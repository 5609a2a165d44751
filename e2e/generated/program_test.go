package generated

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

type outcome string

const (
	moved   outcome = "moved"
	refused outcome = "refused before the freeze"
	failed  outcome = "failed after the freeze"
	damaged outcome = "damaged"
)

// guest is a container on n1.
type guest struct {
	t    *testing.T
	name string
}

var guests atomic.Int32

func newGuest(t *testing.T, template string, args ...string) (g guest, remove func()) {
	n := guests.Add(1)
	g = guest{t, fmt.Sprint("guest", n)}
	g.must(append([]string{"create", g.name, "--ostemplate", template, "--on", "n1", "--ipadd", fmt.Sprintf("10.77.%d.%d/16", 1+n/250, 1+n%250), "--device", "tun", "--start"}, args...)...)
	return g, func() {
		for _, args := range [][]string{{"stop", g.name, "--fast"}, {"destroy", g.name, "--yes"}} {
			if _, err := c.Must(context.Background(), args...); err != nil {
				t.Error(err)
			}
		}
	}
}

func (g guest) must(args ...string) string {
	g.t.Helper()
	out, err := c.Must(g.t.Context(), args...)
	if err != nil {
		g.t.Fatal(err)
	}
	return out
}

func (g guest) sh(script string) string {
	g.t.Helper()
	return g.must("exec", g.name, "--", "sh", "-c", script)
}

const await = `i=0; until [ -e /g/%s ] || [ $((i += 1)) -gt 3000 ]; do usleep 20000; done; `

func (g guest) start(args string) {
	g.t.Helper()
	g.sh("rm -rf /g; mkdir -m 777 /g; : >/g/out; setsid generated " + args + " </dev/null >>/g/out 2>&1 & " + fmt.Sprintf(await, "ready"))
}

func (g guest) finish() string {
	g.t.Helper()
	return g.sh(": >/g/go; " + fmt.Sprintf(await, "done") + "cat /g/out; [ -e /g/done ] || echo the program hangs")
}

// travel makes the migrations, and stops at the first that fails.
func (g guest) travel(journey [][]string) (outcome, string) {
	g.t.Helper()
	for _, args := range journey {
		r, err := c.CLI(g.t.Context(), append([]string{"migrate", g.name, "--audit"}, args...)...)
		if err != nil {
			g.t.Fatal(err)
		}
		if r.Code == 0 {
			continue
		}
		var history []cluster.Migration
		if err := json.Unmarshal([]byte(g.must("-j", "history", g.name)), &history); err != nil || len(history) == 0 {
			g.t.Fatalf("%v: %s%s (%v)", args, r.Stdout, r.Stderr, err)
		}
		last := slices.MaxFunc(history, func(a, b cluster.Migration) int { return a.Created.Compare(b.Created) })
		if slices.ContainsFunc(last.From.Stages, func(s cluster.StageTime) bool { return s.Stage == "freeze" }) {
			return failed, fmt.Sprint(args, ": ", last.Reason)
		}
		return refused, last.Reason
	}
	return moved, ""
}

// journeys go there and back. A rehearsal takes the way of an abort.
var journeys = [][][]string{
	{{"--to", "n2"}, {"--to", "n1", "--mode", "stopcopy"}},
	{{"--to", "n2", "--rehearse"}, {"--to", "n2", "--mode", "stopcopy"}, {"--to", "n1", "--mode", "precopy"}},
	{{"--to", "n2", "--mode", "precopy"}, {"--to", "n1", "--mode", "precopy"}},
}

// observed has what each program prints without a move.
var observed sync.Map

// try runs a program in a new container with a journey, and without one unless that has been done.
func try(t *testing.T, args string, journey [][]string, create ...string) (outcome, string) {
	t.Helper()
	return tryWith(t, args, func(g guest) (outcome, string) { return g.travel(journey) }, create...)
}

// tryWith is try for anything else that is done to the container.
func tryWith(t *testing.T, args string, disturb func(guest) (outcome, string), create ...string) (outcome, string) {
	t.Helper()
	g, remove := newGuest(t, "generated", create...)
	defer remove()
	want, known := observed.Load(args)
	if !known {
		g.start(args)
		out := g.finish()
		if strings.Contains(out, "BROKEN") || strings.Contains(out, "hangs") || strings.Contains(out, "before its turn") {
			t.Fatalf("generated %s is wrong without a move:\n%s", args, out[max(0, len(out)-1500):])
		}
		want, _ = observed.LoadOrStore(args, out)
		g.must("stop", g.name, "--fast")
		g.must("start", g.name)
	}
	g.start(args)
	result, why := disturb(g)
	if result == failed {
		return result, why
	}
	if got := g.finish(); got != want {
		return damaged, why + "\n" + firstDifference(want.(string), got)
	}
	return result, why
}

// firstDifference shows it with the lines before it.
func firstDifference(want, got string) string {
	w, g := strings.Split(want+"\n(the end)", "\n"), strings.Split(got+"\n(the end)", "\n")
	i := 0
	for w[i] == g[i] {
		i++
	}
	return fmt.Sprintf("%s\nwant %s\ngot  %s", strings.Join(w[max(0, i-4):i], "\n"), w[i], g[i])
}
