package ha

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// trapped gives a node an agent that can be harmed at exact places, until undo has its usual one started at the next Start.
func trapped(t *testing.T, node string) (traps failpoint.Dir, undo func() error) {
	t.Helper()
	bin, err := harness.BinDir()
	if err != nil {
		t.Fatal(err)
	}
	usual := c.Host(t, node).Daemons
	d := usual[0]
	traps = failpoint.Dir(t.TempDir())
	d.Argv = append([]string{filepath.Join(bin, "failpoints", "vznode")}, d.Argv[1:]...)
	d.Env = append(d.Env[:len(d.Env):len(d.Env)], failpoint.Env+"="+string(traps))
	c.Replace(t, node, d)
	return traps, func() error { return c.Lab.SetDaemons(node, usual...) }
}

// The node that is to start a dead node's container can't. Another one does.
func TestStartFails(t *testing.T) {
	ctx := harness.Context(t, 2*time.Minute)
	online(t, ctx)
	l := newLedger(t, ctx, "unlucky", "n1", true)
	traps, undo := trapped(t, "n2")
	online(t, ctx)
	if _, err := traps.Arm(failpoint.Order("start").Before(), l.ctid, 1, failpoint.Fail); err != nil {
		t.Fatal(err)
	}
	for _, n := range []string{"n3", "n4"} { // so that only n2 is left
		c.Run(t, ctx, "node", "cordon", n)
	}
	if err := c.Lab.Poweroff("n1"); err != nil {
		t.Fatal(err)
	}
	harness.Await(t, ctx, "the start on n2 fails", func() error {
		r, err := c.Container(ctx, l.name)
		if err == nil && !strings.Contains(r.Reason, "could not be started on n2") {
			err = fmt.Errorf("it is at %s: %s", r.Node, r.Reason)
		}
		return err
	})
	failed := uptime()
	for _, n := range []string{"n3", "n4"} {
		c.Run(t, ctx, "node", "uncordon", n)
	}
	all := l.await(t, ctx, "another one starts it", func(all []line) bool { return all[len(all)-1].epoch > 1 })
	first := all[len(all)-1]
	t.Logf("started on %s with epoch %d, %v after n2 had failed", first.node, first.epoch, (first.at - failed).Round(10*time.Millisecond))
	if first.node != "n3" && first.node != "n4" {
		t.Errorf("it was started on %s", first.node)
	}
	if err := errors.Join(c.Lab.Start("n1"), undo(), c.Lab.Kill("n2", lab.RoleNode, unix.SIGTERM), c.Lab.Start("n2")); err != nil {
		t.Fatal(err)
	}
	online(t, ctx)
	if at, err := c.OneCopy(ctx, l.name, 30*time.Second); err != nil || at != first.node {
		t.Errorf("it runs on %s, want %s: %v", at, first.node, err)
	}
	l.goesOn(t, ctx)
	l.check(t)
}
