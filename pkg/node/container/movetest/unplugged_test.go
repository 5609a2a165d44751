package movetest

import (
	"testing"

	"golang.org/x/sys/unix"
)

// Held tasks whose bridge has gone after the vote are given up in the end, so that the migration can end.
func TestReleaseWithoutBridge(t *testing.T) {
	l, _, a, _ := held(t)
	l.b.in("ip link del $(ip -o link show type bridge | cut -d: -f2)")
	for try := 1; ; try++ {
		r, err := l.b.try(Order{Op: "release", A: a, Epoch: a.Epoch + 1})
		if err == nil || try > 20 || r.Lost && try == 1 {
			t.Fatalf("try %d: %+v, %v", try, r, err)
		}
		if r.Lost {
			break
		}
	}
	if n := l.b.cgroupProcs("101"); n != 0 {
		t.Errorf("%d processes are left", n)
	}
	l.a.must("destroy", a)
	noWorkers(t)
}

// A CRIU that hangs at the release still holds the tasks, although they live.
func TestReleaseWithAHungCRIU(t *testing.T) {
	l, _, a, _ := held(t)
	for _, pid := range workers(t) {
		if err := unix.Kill(pid, unix.SIGSTOP); err != nil {
			t.Fatal(err)
		}
	}
	if r, err := l.b.try(Order{Op: "release", A: a, Epoch: a.Epoch + 1}); !r.Lost {
		t.Errorf("the container is taken to run: %v", err)
	}
	if n := l.b.cgroupProcs("101"); n != 0 {
		t.Errorf("%d processes are left", n)
	}
	l.a.must("destroy", a)
	noWorkers(t)
}
