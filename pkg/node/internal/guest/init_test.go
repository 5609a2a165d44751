package guest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSystemdVersion(t *testing.T) {
	for _, c := range []struct {
		program, library string
		want             int
	}{
		{"\x00systemd 219 running in %ssystem mode.", "", 219},
		{"systemd 231 running in system mode.", "lib/systemd/libsystemd-shared-231.so", 231},
		{"systemd %s running in system mode.", "usr/lib64/systemd/libsystemd-shared-257.9-2.fc42.so", 257},
		{"", "usr/lib/x86_64-linux-gnu/systemd/libsystemd-shared-262.so", 262},
		{"systemd %s running in system mode.", "", 0},
	} {
		root := t.TempDir()
		for name, text := range map[string]string{"lib/systemd/systemd": c.program, c.library: ""} {
			if err := writeFile(filepath.Join(root, name), text); err != nil && name != "" {
				t.Fatal(err)
			}
		}
		if err := os.Symlink("/lib/systemd/systemd", root+"/init"); err != nil {
			t.Fatal(err)
		}
		if s, ok := FindInit(root, "/init").(*Systemd); !ok || s.Version != c.want {
			t.Errorf("%+v: found %+v", c, s)
		}
	}
}

func TestGettyOnConsole(t *testing.T) {
	for text, want := range map[string]bool{
		"::respawn:/sbin/getty 38400 console\r\n":            true,
		"x1:12345:respawn:/sbin/agetty 38400 /dev/console":   true,
		" #x1:12345:respawn:/sbin/agetty 38400 console vt10": false,
		"1:2345:respawn:/sbin/getty 38400 tty1":              false,
		"::respawn:/bin/app console":                         false,
		"::respawn:":                                         false,
	} {
		if parseInittab(text).gettyOnConsole() != want {
			t.Errorf("%q: want %t", text, want)
		}
	}
}

func FuzzInittab(f *testing.F) {
	f.Add("id:2:initdefault:\n#::x:y\n::respawn:/sbin/getty 38400 console")
	f.Fuzz(func(t *testing.T, text string) {
		if parseInittab(text).gettyOnConsole() && !strings.Contains(text, "console") {
			t.Error("it found a getty")
		}
		if !parseInittab(text + "\nid:2:initdefault:").has("initdefault") {
			t.Error("a line has hidden the next")
		}
	})
}
