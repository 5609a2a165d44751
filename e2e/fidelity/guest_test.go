package fidelity

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// guest is a container that lives as long as its test.
type guest struct {
	t                 *testing.T
	name, ip          string
	node, destination string
}

var guests int

// newGuest passes args to create.
func newGuest(t *testing.T, args ...string) *guest {
	guests++
	g := &guest{t, fmt.Sprint("guest", guests), fmt.Sprintf("10.77.%d.%d", 1+guests/250, 1+guests%250), "n1", "n2"}
	t.Cleanup(func() {
		for _, args := range [][]string{{"stop", g.name, "--fast"}, {"destroy", g.name, "--yes"}} {
			if _, err := c.Must(context.Background(), args...); err != nil {
				t.Error(err)
			}
		}
	})
	g.must(append([]string{"create", g.name, "--ostemplate", "cases", "--on", g.node, "--ipadd", g.ip + "/16", "--start"}, args...)...)
	return g
}

func (g *guest) must(args ...string) string {
	g.t.Helper()
	out, err := c.Must(g.t.Context(), args...)
	if err != nil {
		g.t.Fatal(err)
	}
	return out
}

// fails returns all output of a command that must fail.
func (g *guest) fails(args ...string) string {
	g.t.Helper()
	r, err := c.CLI(g.t.Context(), args...)
	if err != nil || r.Code == 0 {
		g.t.Fatalf("%v: %+v, %v; want a failure", args, r, err)
	}
	return r.Stdout + r.Stderr
}

func (g *guest) sh(script string) string {
	g.t.Helper()
	const preferTools = `PATH=/tools:$PATH; ip() { /tools/ip "$@"; }; tc() { /tools/tc "$@"; }; `
	return g.must("exec", g.name, "--", "sh", "-ec", preferTools+script)
}

// start runs cases up to their call of migration().
func (g *guest) start(cases ...string) {
	g.t.Helper()
	g.sh("for c in " + strings.Join(cases, " ") + "; do mkdir -p /cases/$c; cd /cases/$c; : >../$c.out; setsid cases $c </dev/null >>../$c.out 2>&1 & done")
	if !g.await(cases, "ready") {
		g.t.FailNow()
	}
}

// finish lets cases check themselves.
func (g *guest) finish(cases ...string) {
	g.t.Helper()
	g.sh(": >/migrated")
	g.await(cases, "ok")
}

func (g *guest) await(cases []string, word string) bool {
	g.t.Helper()
	var out string
	err := harness.Poll(g.t.Context(), "wait for "+word, time.Minute, func() (err error) {
		out = g.sh("grep -H . /cases/*.out || true")
		for _, name := range cases {
			if !strings.Contains(out, "/"+name+".out:"+word) && !strings.Contains(out, "/"+name+".out:failed") {
				err = errors.Join(err, fmt.Errorf("%s hangs or has died", name))
			}
		}
		return err
	})
	for line := range strings.Lines(out) {
		if line = strings.TrimSpace(line); !strings.HasSuffix(line, ":ready") && !strings.HasSuffix(line, ":ok") {
			err = errors.Join(err, errors.New(line))
		}
	}
	if err != nil {
		g.t.Error(err)
	}
	return err == nil
}

func (g *guest) migrate(args ...string) {
	g.t.Helper()
	g.must(append([]string{"migrate", g.name, "--to", g.destination}, args...)...)
	g.node, g.destination = g.destination, lab.NextNode(g.destination, 3)
}

func (g *guest) trap(node string, at failpoint.Point, action string) *failpoint.Trap {
	g.t.Helper()
	dir, err := c.Lab.RunPath(node, trapDir)
	if err != nil {
		g.t.Fatal(err)
	}
	trap, err := failpoint.Dir(dir).Arm(at, "", 1, action)
	if err != nil {
		g.t.Fatal(err)
	}
	return trap
}

// abort has a migration fail at the last moment, after the restore.
func (g *guest) abort() {
	g.t.Helper()
	trap := g.trap(g.destination, failpoint.TargetRestore.After(), failpoint.Fail)
	out := g.fails("migrate", g.name, "--to", g.destination)
	reached := trap.Reached()
	if err := trap.Release(); err != nil || !reached {
		g.t.Fatalf("the migration failed too early: %s (%v)", out, err)
	}
}

// journey is an abort, a migration with pre-copy, and one without. State that any of them damages stays damaged.
func (g *guest) journey() {
	g.t.Helper()
	g.abort()
	g.migrate()
	g.migrate("--mode", "stopcopy")
}
