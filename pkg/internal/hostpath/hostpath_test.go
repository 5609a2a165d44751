package hostpath

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestInspect(t *testing.T) {
	var in Inspector
	dir := t.TempDir() + "/nas"
	file := dir + "/" + markName
	after := func(errs ...error) cluster.HostPath {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
		return in.Inspect(t.Context(), []string{dir}, true)[0]
	}
	if got := in.Inspect(t.Context(), []string{dir, os.DevNull}, false); got[0].ID != cluster.PathMissing || got[1].ID != cluster.PathDevice {
		t.Errorf("%+v", got)
	}
	empty := after(os.Mkdir(dir, 0o700))
	for _, used := range []cluster.HostPath{after(unix.Mkfifo(file, 0o600)), after(os.Remove(file), os.Symlink(os.Args[0], file))} {
		if !empty.Bare || used.Bare || used.ID != empty.ID {
			t.Errorf("%+v has become %+v", empty, used)
		}
	}
	marked := after(os.Remove(file), os.WriteFile(file, []byte("films"), 0o600))
	replaced := after(os.Rename(dir, dir+".old"), os.Mkdir(dir, 0o700))
	copied := after(os.WriteFile(file, []byte("films"), 0o600))
	if empty.UnmetBy(marked) != "" || marked.UnmetBy(replaced) == "" || marked.UnmetBy(copied) != "" {
		t.Errorf("%+v, marked %+v, replaced %+v, copied %+v", empty, marked, replaced, copied)
	}
}

// As on two hosts with new disks, the directories get the same inode number within one tick of the clock.
func TestDirectoriesOfOneInstantDiffer(t *testing.T) {
	var in Inspector
	dir := t.TempDir() + "/nas"
	var last cluster.HostPath
	for range 200 {
		if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
			t.Fatal(err)
		}
		now := in.inspect(dir, true)
		if last.ID != "" && last.UnmetBy(now) == "" {
			t.Fatalf("%+v is taken for %+v", now, last)
		}
		last = now
	}
}

func TestLinks(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.MkdirAll(dir+"/real/sub", 0o700), os.Symlink("real", dir+"/link"), os.Symlink(os.DevNull, dir+"/null")); err != nil {
		t.Fatal(err)
	}
	var in Inspector
	for _, p := range in.Inspect(t.Context(), []string{dir + "/link", dir + "/link/sub", dir + "/null"}, true) {
		if p.ID != cluster.PathLink {
			t.Errorf("%+v", p)
		}
	}
	for _, p := range in.Inspect(t.Context(), []string{dir + "/real/sub", "/var/run", "/var/lock", "/bin"}, true) {
		if !p.IsDirectory() {
			t.Errorf("%+v", p)
		}
	}
}

func TestLimit(t *testing.T) {
	limittest.Try(t, "directories and devices that nodes report on", func(t *testing.T, n int64) error {
		if got := new(Inspector).Inspect(t.Context(), slices.Repeat([]string{"/"}, int(n)), false); len(got) < int(n) {
			return fmt.Errorf("%d are reported", len(got))
		}
		return nil
	})
}
