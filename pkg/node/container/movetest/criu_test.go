package movetest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/node/criu/criutest"
)

// TestCRIUWasReplaced: under running agents CRIU loses what it knows of the kernel, then other builds are installed. A broken one is found before the freeze.
func TestCRIUWasReplaced(t *testing.T) {
	own, stock := criutest.Own(t), criutest.Stock(t)
	a, b := filepath.Join(t.TempDir(), "criu"), filepath.Join(t.TempDir(), "criu")
	install := func(build, path string) { shell(t, "ln -sf %s %s", build, path) }
	install(own, a)
	install(own, b)
	l := newLANWith(t, "debian-redis", a, b)
	c := dial(t, redis)
	thereAndBack := func() {
		t.Helper()
		l.move(l.a, l.b)
		c.alive()
		l.move(l.b, l.a)
		c.alive()
	}
	l.a.in("rm /run/criu.kdat")
	l.b.in("rm /run/criu.kdat")
	thereAndBack()
	install(stock, b)
	thereAndBack()

	// This one answers questions, but ends where it is to restore: in a cgroup namespace.
	broken := filepath.Join(t.TempDir(), "broken")
	script := fmt.Sprintf("#!/bin/sh\ntest $(readlink /proc/$$/ns/cgroup) = $(readlink /proc/%d/ns/cgroup) && exec %s \"$@\"\nsleep 0.2\n", os.Getpid(), stock)
	if err := os.WriteFile(broken, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	install(broken, b)
	at := l.attempt()
	l.stageTo(l.a, l.b, at)
	if _, err := l.b.try(Order{Op: "prepare", A: at}); err == nil || !strings.Contains(err.Error(), "does not get ready") {
		t.Errorf("prepare: %v", err)
	}
	l.b.must("discard", at)
	l.nothingOnTarget(at)
}
