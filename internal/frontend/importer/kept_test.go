package importer

import (
	"archive/tar"
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/frontend/rootfs"
	"github.com/vzcluster/vzcluster/internal/fstree"
)

// described reads an archive with a configuration, or with its own if conf is empty.
func described(t *testing.T, name, conf string) *Source {
	t.Helper()
	root, err := rootfs.Open(t.Context(), name, nil, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(root.Close)
	var text []byte
	if conf != "" {
		text = []byte(conf)
	}
	from, err := (&Options{}).Describe(root, name, text)
	if err != nil {
		t.Fatal(err)
	}
	return from
}

func ownersOf(t *testing.T, from *Source) map[string]uint32 {
	t.Helper()
	owners := map[string]uint32{}
	if err := from.Files(t.Context(), func(e *fstree.Entry) error { owners[e.Path.Text()] = e.UID; return nil }, nil); err != nil {
		t.Error(err)
	}
	return owners
}

func TestOnlyTheHostsFilesAreLeftOut(t *testing.T) {
	const conf = "rootfs: x\nmp0: /host,mp=/srv\nmp1: y,mp=/srv/a/db,backup=1\nmp2: /host,mp=/srv/a/db/in\n" +
		"lxc.mount.entry: /mnt/usb data none bind,optional,create=dir 0 0\n"
	files := strings.Fields("./ bin/ bin/sh= data/ data/f= srv/ srv/f= srv/b/ srv/a/ srv/a/f= srv/a/db/ srv/a/db/f= srv/a/db/in/ srv/a/db/in/f=")
	mounted := ownersOf(t, described(t, source(t, "root.tar", files...), conf))
	dumped := ownersOf(t, described(t, source(t, "d.tar", append([]string{"./etc/vzdump/pct.conf=" + conf}, files...)...), ""))
	for name, want := range map[string]bool{
		"data/f": true, "srv": true, "srv/a": true, "srv/a/db": true, "srv/a/db/f": true, "srv/a/db/in": true,
		"srv/f": false, "srv/b": false, "srv/a/f": false, "srv/a/db/in/f": false,
	} {
		if _, got := mounted[name]; got != want {
			t.Errorf("a root of 'pct mount': %s is kept: %v", name, got)
		}
		if _, got := dumped[name]; !got {
			t.Errorf("a dump: %s is lost", name)
		}
	}
}

func TestNoSingleFileDecidesTheOwners(t *testing.T) {
	const (
		plain   = "lxc.idmap = u 0 100000 65536\nlxc.idmap = g 0 100000 65536\n"
		through = "lxc.idmap = u 0 100000 1000\nlxc.idmap = u 1000 1000 1\nlxc.idmap = g 0 100000 65536\n"
		user    = "lxc.idmap = u 0 1000 1\nlxc.idmap = u 1 100001 65535\nlxc.idmap = g 0 100000 65536\n"
	)
	for _, c := range []struct {
		conf           string
		root, etc, its uint32 // its has the shell, and is the guest's 1000
	}{
		{plain, 100000, 100000, 101000}, {plain, 100000, 101000, 101000}, {plain, 0, 0, 1000}, {plain, 200000, 200000, 201000},
		{through, 100000, 100000, 1000}, {through, 0, 0, 1000},
		{user, 1000, 1000, 101000}, {user, 0, 0, 1000},
		{"lxc.include = /ids.conf\n", 100000, 100000, 101000},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			var b bytes.Buffer
			tw := tar.NewWriter(&b)
			for _, name := range strings.Fields("./ bin/ bin/sh etc/ etc/shadow") {
				h := &tar.Header{Name: name, Mode: 0o755, Uid: int(c.root), Gid: int(c.root)}
				switch name {
				case "bin/sh":
					h.Uid = int(c.its)
				case "etc/":
					h.Uid = int(c.etc)
				}
				tw.WriteHeader(h)
			}
			tw.Close()
			name := filepath.Join(t.TempDir(), "root.tar")
			if err := os.WriteFile(name, b.Bytes(), 0o600); err != nil {
				t.Fatal(err)
			}
			if got := ownersOf(t, described(t, name, c.conf)); len(got) != 5 || got["etc/shadow"] != 0 || got["bin/sh"] != 1000 {
				t.Error(got)
			}
		})
	}
}

func TestSourceNeedsAGrantForTheMapOfAGivenBind(t *testing.T) {
	const conf = "rootfs: x\nunprivileged: 1\nmp0: /whatever,mp=/mnt\nlxc.idmap: u 0 300000 65536\nlxc.idmap: g 0 300000 65536\n"
	for flags, want := range map[string]string{
		"--bind=/mine:/mnt": "--grant bind=/mine:/mnt,idmap=300000",
		"--bind=/mine:/mnt --grant=bind=/mine:/mnt,idmap=300000": "[/mine:/mnt,idmap=300000]",
		"--bind=/mine:/mnt/,idmap=yes":                           "[/mine:/mnt,idmap=0]",
		"--bind=/mine:/mnt,idmap=no":                             "[/mine:/mnt,idmap=no]",
		"--bind=/mine:/mnt,idmap=100000":                         "[/mine:/mnt,idmap=100000]",
	} {
		m, from := &Importer{Options: *optionsOf(t, strings.Fields(flags)...)}, described(t, source(t, "root.tar", "bin/sh="), conf)
		if err := from.Complete(nil, nil); err != nil {
			t.Fatal(err)
		}
		spec, err := m.specOf(t.Context(), from, "a", site{})
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprint(spec.Binds)
		if err := m.requireGrants(spec); err != nil {
			got = err.Error()
		}
		if notes := fmt.Sprint(from.Notes); !strings.Contains(got, want) || !strings.Contains(notes, "own /mine is mounted") {
			t.Errorf("%s: %s\n%s", flags, got, notes)
		}
	}
}

func TestBindThatIsLeftOutIsNotSaidToBeMounted(t *testing.T) {
	m := &Importer{Options: *optionsOf(t, "--bind-del=/a")}
	from := described(t, source(t, "root.tar", "bin/sh="), "rootfs: x\nunprivileged: 1\nmp0: /one,mp=/a\nmp1: /two,mp=/b\n")
	if err := from.Complete(nil, nil); err != nil {
		t.Fatal(err)
	}
	_, err := m.specOf(t.Context(), from, "a", site{})
	if notes := fmt.Sprint(from.Notes); err != nil || strings.Contains(notes, "/one is mounted") || !strings.Contains(notes, "at /a the guest finds") ||
		!strings.Contains(notes, "/two is mounted") {
		t.Error(notes, err)
	}
}

func TestGuestsFilesBesideThoseOfVzdumpAreKept(t *testing.T) {
	for files, want := range map[string]string{
		"etc/vzdump/ etc/vzdump/pct.fw= etc/vzdump/vps.mount=":        "[]",
		"etc/vzdump/ etc/vzdump/notes= etc/vzdump/a/ etc/vzdump/a/b=": "[etc/vzdump etc/vzdump/a etc/vzdump/a/b etc/vzdump/notes]",
	} {
		name := source(t, "d.tar", append([]string{"./etc/vzdump/pct.conf=rootfs: x\n", "bin/sh=", "etc/"}, strings.Fields(files)...)...)
		kept := slices.Sorted(maps.Keys(ownersOf(t, described(t, name, ""))))
		if got := fmt.Sprint(slices.DeleteFunc(kept, func(n string) bool { return !strings.HasPrefix(n, vzdumpDir) })); got != want {
			t.Errorf("%s: %s", files, got)
		}
	}
}
