package helper

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

var ours = "#!/bin/sh\nprintf '" + Version() + "'"

const another = "#!/bin/sh\necho vznode-helper version 0.1"

func write(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o755); err != nil {
		t.Fatal(err)
	}
}

func fallsBack(t *testing.T, p program) {
	t.Helper()
	if path, why := p.path(); path != self || why == nil {
		t.Errorf("the program is %s: %v", path, why)
	}
}

func TestUnusableHelper(t *testing.T) {
	for kind, content := range map[string]string{"missing": "", "another version": another, "damaged": "\x7fELF", "silent": "#!/bin/sh", "hung": "#!/bin/sh\nexec sleep 1000"} {
		t.Run(kind, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), name)
			if content != "" {
				write(t, path, content)
			}
			fallsBack(t, open(path, time.Second))
		})
	}
}

func TestUpgrade(t *testing.T) {
	install := func(t *testing.T) (program, string) {
		path := filepath.Join(t.TempDir(), name)
		write(t, path, ours)
		p := open(path, time.Minute)
		if p.err != nil {
			t.Fatal(p.err)
		}
		return p, path
	}
	t.Run("replaced", func(t *testing.T) {
		p, path := install(t)
		write(t, path+".new", another)
		if err := os.Rename(path+".new", path); err != nil {
			t.Fatal(err)
		}
		path, why := p.path()
		if why != nil {
			t.Fatal(why)
		}
		if said, err := exec.Command(path).Output(); string(said) != Version() {
			t.Errorf("%q, %v", said, err)
		}
	})
	t.Run("overwritten", func(t *testing.T) {
		p, path := install(t)
		write(t, path, another)
		fallsBack(t, p)
	})
}
