package audit

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

func TestOnlyWhatNobodyHasSetMayFollowTheHost(t *testing.T) {
	const slice, line = "sched_getattr/runtime", "status/OfTheFuture"
	with := func(name, field, value string) Facts {
		f := Facts{name: {"stat/state": "S"}}
		if value != absent {
			f[name][field] = value
		}
		return f
	}
	for _, c := range []struct {
		field, was, is, usualWas, usualIs, kernel string
		allowed                                   bool
	}{
		{slice, "1400000", "2800000", "1400000", "2800000", "6.1", true},
		{slice, "5000000", "2800000", "1400000", "2800000", "6.1", false},
		{slice, "1400000", "5000000", "1400000", "2800000", "6.1", false},
		{"status/Umask", "0022", "0077", "0022", "0077", "6.12", false},
		{line, absent, "0", absent, "0", "6.12", true},
		{line, "0", absent, "0", absent, "6.12", true},
		{line, absent, "0", absent, "0", "6.1", false},
		{line, absent, "1", absent, "0", "6.12", false},
		{line, "1", absent, "0", absent, "6.12", false},
		{line, "0", absent, "0", "0", "6.12", false},
		{"fdinfo/new", absent, "0", absent, absent, "6.12", true},
		{"fdinfo/new", absent, "0", absent, absent, "6.1", false},
		{"fdinfo/old", "0", absent, absent, absent, "6.12", false},
	} {
		usual := [2]Usual{{Kernel: "6.1", New: with(ofThreads, c.field, c.usualWas)}, {Kernel: c.kernel, New: with(ofThreads, c.field, c.usualIs)}}
		if found := compare(with("thread 1", c.field, c.was), with("thread 1", c.field, c.is), usual); (len(found) == 0) != c.allowed {
			t.Errorf("%+v: %v", c, found)
		}
	}
}

func TestUsualHasEachKind(t *testing.T) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	r := newReader(&carry.Guest{Init: os.Getpid(), Here: true}, Host{})
	r.readSocket(r.subject("socket"), fd)
	usual := r.readUsual()
	for _, kind := range []string{ofThreads, ofMappings, kindOf(r.facts["socket"])} {
		if kind == "" || kindOf(usual.New[kind]) != kind {
			t.Errorf("%q: %v", kind, usual.New[kind])
		}
	}
}
