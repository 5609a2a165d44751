package hostpath

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"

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
