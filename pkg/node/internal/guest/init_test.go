package guest

import (
	"errors"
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

func TestSystemdBehindAScript(t *testing.T) {
	for script, want := range map[string]int{
		"#!/bin/sh\nexec /lib/systemd/systemd\n":                                                 255,
		"#!/bin/sh\r\nexec 1>/dev/null\r\n  exec env -i A=b \"/lib/systemd/systemd\" \"$@\"\r\n": 255,
		"#!/bin/sh\nexec /second\n":                                                              255,
		"#!/bin/sh\nexec /run/current-system/systemd/lib/systemd/systemd \"$@\"\n":               255,
		"#!/bin/sh\n# exec /lib/systemd/systemd\nexec runit\n":                                   -1,
		"#!/bin/sh\nexec /sbin/init\n":                                                           -1,
	} {
		root := t.TempDir()
		err := errors.Join(writeFile(root+"/nix/system/init", script), writeFile(root+"/second", "#!/bin/sh\nexec systemd"), os.Mkdir(root+"/sbin", 0o755),
			writeFile(root+"/nix/sd/lib/systemd/libsystemd-shared-255.so", ""), os.Symlink("/nix/sd", root+"/nix/system/systemd"), os.Symlink("/nix/system/init", root+"/sbin/init"))
		if s, ok := FindInit(root, "/sbin/init").(*Systemd); err != nil || ok != (want > 0) || ok && s.Version != want {
			t.Errorf("%q: found %+v, %v", script, s, err)
		}
	}
}

func FuzzInitScript(f *testing.F) {
	f.Add("#!/bin/sh\nexec env -i A=b /init\n")
	root := f.TempDir()
	f.Fuzz(func(t *testing.T, script string) {
		if err := writeFile(root+"/init", script); err != nil {
			t.Fatal(err)
		}
		if _, ok := FindInit(root, "/init").(*Systemd); ok && !strings.Contains(script, "systemd") {
			t.Errorf("%q is taken for systemd", script)
		}
	})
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
		if parseInittab(text).gettyOnConsole != want {
			t.Errorf("%q: want %t", text, want)
		}
	}
}

func FuzzInittab(f *testing.F) {
	f.Add("id:2:initdefault:\n#::x:y\n::respawn:/sbin/getty 38400 console")
	f.Fuzz(func(t *testing.T, text string) {
		if parseInittab(text).gettyOnConsole && !strings.Contains(text, "console") {
			t.Error("it found a getty")
		}
		if !parseInittab(text + "\nid:2:initdefault:").initDefault {
			t.Error("a line has hidden the next")
		}
	})
}
