package lxcfs

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestStartOutlastsADyingDaemon(t *testing.T) {
	d := &Daemon{program: filepath.Join(t.TempDir(), "lxcfs"), dir: t.TempDir()}
	if err := os.WriteFile(d.program, []byte("#!/bin/sh\nmkdir \"$6/proc\"; sleep 2\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	dying, err := os.Create(d.pidFile())
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.FcntlFlock(dying.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}); err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(100*time.Millisecond, func() { dying.Close() })
	if _, err := d.Start(t.Context()); err != nil {
		t.Error(err)
	}
}
