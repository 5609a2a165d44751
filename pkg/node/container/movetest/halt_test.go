package movetest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

// witnessSource has 8 processes with 4 threads each, which end if a call is interrupted. With an argument it makes so many mounts.
const witnessSource = `
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

static void *wait_for_ever(void *unused) {
	epoll_wait(epoll_create1(0), &(struct epoll_event){0}, 1, -1);
	exit(1);
}

int main(int argc, char **argv) {
	char name[32];
	for (int i = 0; argc > 1 && i < atoi(argv[1]); i++) {
		sprintf(name, "/mnt/%d", i);
		if (mkdir(name, 0755) || mount("/opt", name, 0, MS_BIND, 0))
			return 1;
	}
	if (argc > 1 || daemon(0, 0))
		return 0;
	fork(), fork(), fork();
	for (int i = 0; i < 3; i++)
		pthread_create(&(pthread_t){0}, 0, wait_for_ever, 0);
	wait_for_ever(0);
}`

// witness starts those processes, and returns a check that they run and have nothing of CRIU's.
func (l *lan) witness() (unharmed func(when string)) {
	t := l.t
	gcc := exec.Command("gcc", "-static", "-pthread", "-xc", "-o", l.a.dir+"/vz/private/101/witness", "-")
	gcc.Stdin = strings.NewReader(witnessSource)
	if out, err := gcc.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	l.a.must("exec", l.attempt(), argv("/witness"))
	signals := regexp.MustCompile(`(?m)^(State|TracerPid|Sig(Blk|Ign|Cgt)):.*\n`)
	describe := func() (all string) {
		for _, pid := range l.a.pids("101") {
			if name, _ := os.ReadFile("/proc/" + pid + "/comm"); string(name) != "witness\n" {
				continue
			}
			maps, _ := os.ReadFile("/proc/" + pid + "/maps")
			descriptors, _ := filepath.Glob("/proc/" + pid + "/fd/*")
			threads, _ := filepath.Glob("/proc/" + pid + "/task/*")
			all += fmt.Sprintln(string(maps), descriptors)
			for _, thread := range threads {
				status, _ := os.ReadFile(thread + "/status")
				call, _ := os.ReadFile(thread + "/syscall")
				all += strings.Join(signals.FindAllString(string(status), -1), "") + "call " + string(call)
			}
		}
		return all
	}
	wait(t, func() bool { return strings.Count(describe(), fmt.Sprint("call ", unix.SYS_EPOLL_WAIT, " ")) == 32 }, "32 waiting threads")
	before := describe() // the look that saw the last thread wait may have read its descriptors too early
	return func(when string) {
		t.Helper()
		for end := time.Now().Add(10 * time.Second); describe() != before; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("%s: the processes have changed (-before +now):\n%s", when, cmp.Diff(before, describe()))
			}
		}
	}
}

// abortLimit bounds an order that has been cancelled. The limit is far beyond what it takes, and far below what CRIU would.
func abortLimit(t *testing.T) time.Duration {
	return time.Duration(limittest.Value(t, "time from an abort to the thaw"))
}

// The abort comes later each time, until the dump is faster.
func TestAbortHarmsNoProcess(t *testing.T) {
	l := newLAN(t, "debian-redis")
	ping, unharmed := idleClient(t), l.witness()
	for limit, aborted := time.Millisecond, 0; ; limit += limit/2 + time.Millisecond {
		a := l.attempt()
		l.a.must("arm", a)
		l.a.must("freeze", a)
		_, err := l.a.try(Order{Op: "dump", A: a, Dir: l.images(l.a, a), Limit: limit})
		l.a.must("thaw", a)
		noWorkers(t)
		if unharmed(fmt.Sprint("aborted after ", limit)); ping() != nil {
			t.Fatalf("aborted after %v: the connection is broken", limit)
		}
		if aborted++; err == nil {
			t.Logf("%d dumps were aborted", aborted-1)
			break
		}
		if limit > time.Minute {
			t.Fatal(err)
		}
	}
	a := l.attempt()
	l.a.must("copy memory", a) // then CRIU begins with the freeze
	l.a.must("arm", a)
	l.a.must("freeze", a)
	wait(t, func() bool { return l.a.freezerState("101") == "THAWED" }, "CRIU's hold on the processes")
	l.a.must("thaw", a)
	unharmed("aborted before the dump")
}

// With so many mounts CRIU compares for a minute, and writes nothing. They appear after the last count.
func TestGrownContainerIsThawed(t *testing.T) {
	l := newLAN(t, "debian-redis")
	ping, unharmed := idleClient(t), l.witness()
	a := l.attempt()
	l.a.must("arm", a)
	l.a.must("exec", a, argv("/witness", "10000"))
	frozen, err := l.a.try(Order{Op: "freeze", A: a, Limit: time.Minute})
	var dumped Reply
	if err == nil {
		dumped, err = l.a.try(Order{Op: "dump", A: a, Dir: l.images(l.a, a), Limit: time.Second + abortLimit(t)})
	}
	took := dumped.Took + l.a.must("thaw", a).Took
	if took > time.Second+2*abortLimit(t) { // the order has ended one abortLimit before that
		t.Errorf("the thaw has waited for CRIU: %v", took)
	}
	took += frozen.Took
	if t.Log(took, err); err == nil || !strings.Contains(err.Error(), "mounts") || !strings.Contains(err.Error(), "it has more than") {
		t.Errorf("after %v: %v", took, err)
	}
	noWorkers(t)
	if unharmed("after the abort"); ping() != nil {
		t.Error("the connection is broken")
	}
}
