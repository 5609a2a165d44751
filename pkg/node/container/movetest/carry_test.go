package movetest

import (
	"strings"
	"testing"
	"time"
)

func TestOldTargetGetsOnlyUnmodifiedNetworks(t *testing.T) {
	l := newLAN(t, "debian-redis")
	dial(t, redis).alive()
	a := l.attempt()
	l.a.must("old target", a)
	l.a.must("arm", a)
	l.a.must("thaw", a)

	l.a.must("exec", a, argv("truncate", "-s", "400M", "/dev/shm/hole"))
	l.a.must("old target", a)
	if _, err := l.a.try(Order{Op: "arm", A: a, Limit: time.Minute}); err == nil || !strings.Contains(err.Error(), "too old to restore more than 64 MiB") {
		t.Errorf("with a large hole: %v", err)
	}
	l.a.must("exec", a, argv("rm", "/dev/shm/hole"))

	l.a.must("exec", a, argv("ip", "route", "add", "blackhole", "192.0.2.0/24"))
	l.a.must("old target", a)
	if _, err := l.a.try(Order{Op: "arm", A: a, Limit: time.Minute}); err == nil || !strings.Contains(err.Error(), "too old") {
		t.Errorf("with a route of its own: %v", err)
	}
}
