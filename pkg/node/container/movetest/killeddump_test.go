package movetest

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// idleClient connects to Redis, and returns a function that asks it over that connection.
func idleClient(t *testing.T) (ping func() error) {
	dial(t, redis).close() // it listens
	conn, err := net.Dial("tcp", redis)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	in := bufio.NewReader(conn)
	ping = func() error {
		_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
		fmt.Fprint(conn, "PING\r\n") // the answer tells
		answer, err := in.ReadString('\n')
		if err == nil && answer != "+PONG\r\n" {
			err = fmt.Errorf("the answer is %q", answer)
		}
		return err
	}
	if err := ping(); err != nil {
		t.Fatal(err)
	}
	return ping
}

// TestKilledDump kills CRIU at each stage of a dump. The container has to be frozen afterwards, and a thaw has to end that. Its processes and
// its connection, which CRIU has put into repair mode, must survive unless CRIU dies while it runs code in them. Then it must start again.
func TestKilledDump(t *testing.T) {
	l := newLAN(t, "debian-redis")
	ping, root := idleClient(t), fmt.Sprintf("/proc/%d/root", l.a.pause.Process.Pid)
	for _, stage := range []struct {
		name     string
		image    string // CRIU is killed when it has begun this one
		survives bool
	}{
		{"before the dump", "", true},
		{"after the last process", "pstree.img", true},
		{"in a process", "pagemap-1.img", false},
		{"at a socket", "fdinfo-2.img", false},
		{"after the last process, again", "pstree.img", true},
	} {
		a := l.attempt()
		before := l.a.cgroupProcs("101")
		l.a.must("arm", a)
		l.a.must("freeze", a)
		victims := workers(t)
		for deadline := time.Now().Add(5 * time.Second); len(victims) != 1; victims = workers(t) { // one that is getting ready has children
			if time.Now().After(deadline) {
				t.Fatalf("workers: %v", victims)
			}
		}
		image := root + "/run/vzcluster/criu/" + a.ID + ".src/images/" + stage.image
		killed := make(chan bool, 1)
		go func() {
			for unix.Kill(victims[0], 0) == nil {
				if _, err := os.Stat(image); err == nil {
					killed <- unix.Kill(victims[0], unix.SIGKILL) == nil
					return
				}
			}
			killed <- false
		}()
		if stage.image == "" {
			noWorkers(t)
		}
		_, err := l.a.try(Order{Op: "dump", A: a, Dir: l.images(l.a, a), Limit: time.Minute})
		if left := l.a.cgroupProcs("101"); left > 0 && l.a.freezerState("101") == "THAWED" {
			t.Errorf("killed %s: %d processes run", stage.name, left)
		}
		l.a.must("thaw", a)
		noWorkers(t)
		if !<-killed { // it was faster than this test, which is no reason to demand less
			if _, serr := os.Stat(root + l.images(l.a, a) + "/" + stage.image); serr != nil {
				t.Fatalf("%s: CRIU has ended without that image (%v): %v", stage.name, serr, err)
			}
		}
		t.Logf("killed %s: %v", stage.name, err)

		if stage.survives {
			if err, now := ping(), l.a.cgroupProcs("101"); err != nil || now != before {
				t.Fatalf("killed %s: %d of %d processes are left, and the connection: %v", stage.name, now, before, err)
			}
			continue
		}
		a.Container.Force = true
		l.a.must("stop", a)
		l.a.must("start", a)
		ping = idleClient(t)
	}
	l.move(l.a, l.b)
	if err := ping(); err != nil {
		t.Errorf("after a move: %v", err)
	}
}
