package origin

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/limittest"
)

// The host's script runs here, with the real find and tar.
func TestLimitOfPaths(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("the host's script needs root")
	}
	limittest.Try(t, "path in a volume that `--from` copies", func(t *testing.T, n int64) error {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		bin, dir := t.TempDir(), t.TempDir()
		must(os.WriteFile(bin+"/ssh", []byte("#!/bin/sh\nfor command; do :; done\nexec sh -c \"$command\"\n"), 0o700))
		must(os.WriteFile(bin+"/sync", []byte("#!/bin/sh\n"), 0o700)) // it would wait for all that this machine writes
		t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
		root, err := os.OpenRoot(dir)
		must(err)
		defer root.Close()
		parent := strings.Repeat(strings.Repeat("d", 199)+"/", 20)
		name := parent + strings.Repeat("f", int(n)-len("/"+parent))
		must(errors.Join(root.MkdirAll(parent, 0o700), root.WriteFile(name, []byte("x"), 0o600)))

		s, err := dial(t.Context(), Address{Host: "old", Name: "web"}, "")
		must(err)
		defer s.close()
		s.write(words("export", fmt.Sprint("pid=", os.Getpid())))
		_, err = s.call(1, "hold", dir)
		must(err)
		o, tr := &Original{session: s, Container: new(foreign.Container)}, &tree{mount: mount{point: "/"}, have: map[string]file{}}
		files, err := o.list(tr, nil)
		if err == nil {
			err = o.fetch(tr, files, func(*fstree.Entry) error { return nil })
		}
		if _, came := tr.have[name]; err == nil && !came {
			t.Error("the file is left out without an error")
		}
		if err != nil && !(strings.HasPrefix(err.Error(), "its files cannot be read") && strings.Contains(err.Error(), "name too long")) {
			t.Errorf("it does not say why: %v", err)
		}
		return err
	})
}
