package movetest

import (
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// An abort, as by a deadline or an operator, may come at any moment of the dump.
func TestCancelledDump(t *testing.T) {
	l := newLAN(t, "debian-redis")
	c := dial(t, redis)
	for i := range 12 {
		a := l.attempt()
		l.a.must("arm", a)
		l.a.must("freeze", a)
		_, err := l.a.try(Order{Op: "dump", A: a, Dir: l.images(l.a, a), Limit: time.Duration(1+3*i) * time.Millisecond})
		if i == 0 && err == nil {
			t.Fatal("the dump was not cancelled")
		}
		l.a.must("thaw", a)
		noWorkers(t)
		c.alive()
	}
}

func TestStalledDump(t *testing.T) {
	l := newLAN(t, "debian-redis")
	c := dial(t, redis)
	a := l.attempt()
	l.a.must("arm", a)
	l.a.must("freeze", a)
	for _, pid := range workers(t) {
		_ = unix.Kill(pid, unix.SIGSTOP)
	}
	if _, err := l.a.try(Order{Op: "dump", A: a, Dir: l.images(l.a, a), Limit: time.Minute}); err == nil || !strings.Contains(err.Error(), "no progress") {
		t.Errorf("dump: %v", err)
	}
	l.a.must("thaw", a)
	c.alive()
}
