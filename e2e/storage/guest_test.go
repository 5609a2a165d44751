package storage

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// guest is a container that lives as long as its test.
type guest struct {
	*testing.T
	ctid, node, other string
	created           harness.Result
}

var lastCTID = 200

// newGuest creates a running container on n1, and checks at the end that no image stays behind.
func newGuest(t *testing.T, args ...string) *guest {
	t.Helper()
	lastCTID++
	g := &guest{T: t, ctid: fmt.Sprint(lastCTID), node: "n1", other: "n2"}
	t.Cleanup(func() {
		for _, args := range [][]string{{"stop", g.ctid, "--fast"}, {"destroy", g.ctid, "--yes"}} {
			if _, err := c.Must(context.Background(), args...); err != nil {
				t.Error(err)
			}
		}
		g.eventually("the images are gone", func() bool { return g.images("n1")+g.images("n2")+g.images("n3") == 0 })
	})
	g.created = g.cli(append([]string{"create", g.ctid, "--ostemplate=tools", "--on=n1", "--diskspace=64M", "--start"}, args...)...)
	if g.created.Code != 0 {
		t.Fatalf("create: %+v", g.created)
	}
	return g
}

func (g *guest) check(err error) {
	g.Helper()
	if err != nil {
		g.Fatal(err)
	}
}

func (g *guest) cli(args ...string) harness.Result {
	g.Helper()
	r, err := c.CLI(g.Context(), args...)
	g.check(err)
	return r
}

// do runs a command of the CLI on the container.
func (g *guest) do(command string, args ...string) string {
	g.Helper()
	out, err := c.Must(g.Context(), append([]string{command, g.ctid}, args...)...)
	g.check(err)
	return strings.TrimSpace(out)
}

// refused is do for a command that must fail and say why.
func (g *guest) refused(why, command string, args ...string) {
	g.Helper()
	if r := g.cli(append([]string{command, g.ctid}, args...)...); r.Code == 0 || !strings.Contains(r.Stdout+r.Stderr, why) {
		g.Fatalf("%s %v: %+v; want a failure with %q", command, args, r, why)
	}
}

func (g *guest) sh(script string) string {
	g.Helper()
	return g.do("exec", "--", "sh", "-ec", script)
}

// spawn starts a script that outlives the exec session.
func (g *guest) spawn(script string) {
	g.Helper()
	g.sh("setsid sh -c '" + script + "' </dev/null >/dev/null 2>&1 &")
}

func (g *guest) onHost(node, script string) string {
	g.Helper()
	out, err := c.Lab.Exec(context.Background(), node, "sh", "-ec", script)
	if err != nil {
		g.Fatalf("%s on %s: %v: %s", script, node, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (g *guest) images(node string) int {
	return strings.Count(g.onHost(node, "ls /vz/private/.images"), ".img")
}

func (g *guest) equal(what string, got, want any) {
	g.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		g.Fatalf("%s: %v, want %v", what, got, want)
	}
}

func (g *guest) contains(text, want string) {
	g.Helper()
	if !strings.Contains(strings.Join(strings.Fields(text), " "), want) {
		g.Fatalf("no %q in:\n%s", want, text)
	}
}

func (g *guest) eventually(what string, ok func() bool) {
	g.Helper()
	g.check(harness.Poll(context.Background(), what, 90*time.Second, func() error {
		if ok() {
			return nil
		}
		time.Sleep(100 * time.Millisecond)
		return context.DeadlineExceeded
	}))
}

func (g *guest) migrate(args ...string) {
	g.Helper()
	g.do("migrate", append([]string{"--to", g.other}, args...)...)
	g.node, g.other = g.other, lab.NextNode(g.other, 3)
}

// abort has a migration fail after the restore.
func (g *guest) abort() {
	g.Helper()
	trap := g.trap(g.other, failpoint.TargetRestore.After(), failpoint.Fail)
	g.refused("", "migrate", "--to", g.other)
	g.equal("the restore was reached", trap.Reached(), true)
	g.check(trap.Release())
}

func (g *guest) trap(node string, at failpoint.Point, action string) *failpoint.Trap {
	g.Helper()
	dir, err := c.Lab.RunPath(node, trapDir)
	g.check(err)
	trap, err := failpoint.Dir(dir).Arm(at, "", 1, action)
	g.check(err)
	return trap
}

func (g *guest) record() cluster.Container {
	g.Helper()
	ct, err := c.Container(g.Context(), g.ctid)
	g.check(err)
	return ct
}

// counters waits until the container's node reports.
func (g *guest) counters() (all cluster.Counters) {
	g.Helper()
	g.eventually("counters are reported", func() bool {
		return c.JSON(g.Context(), &all, "show", g.ctid, "--resources") == nil && all.DiskSpace.Held > 0
	})
	return all
}
