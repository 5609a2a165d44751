package tarfile

import (
	"archive/tar"
	"bytes"
	"io"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func sh(t testing.TB, dir, script string, stdin []byte) []byte {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir, cmd.Stdin, cmd.Stderr = dir, bytes.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v: %.1000s", script, err, &stderr)
	}
	return out
}

// read returns the entries of an archive by their paths, each with its data as Target.
func read(t *testing.T, archive []byte) map[string]fstree.Entry {
	t.Helper()
	all := map[string]fstree.Entry{}
	for d := NewDecoder(NewReader(bytes.NewReader(archive)), &fstree.Index{}); ; {
		e, err := d.Next()
		if err == io.EOF {
			return all
		}
		if must(t, err); e.IsRegular() {
			data, err := io.ReadAll(io.LimitReader(e.Data, 1<<20))
			must(t, err)
			e.Target = strings.ReplaceAll(string(data), "\x00", "")
		}
		all[e.Path.Text()] = *e
	}
}

func TestSparseFormats(t *testing.T) {
	dir := t.TempDir()
	sh(t, dir, `for i in $(seq 10 49); do printf $i | dd of=holes bs=1G seek=$i conv=notrunc status=none; done; truncate -s 1T holes; echo after >next`, nil)
	want := string(sh(t, dir, `seq -s '' 10 49 | tr -d '\n'`, nil))
	for _, command := range []string{
		"tar -S --format=gnu", "tar -S --format=oldgnu", "tar -S --format=posix --sparse-version=0.0", "tar -S --format=posix --sparse-version=0.1",
		"tar -S --format=posix --sparse-version=1.0", "bsdtar",
	} {
		all := read(t, sh(t, dir, command+" -cf - holes next", nil))
		if e := all["holes"]; e.Size != 1<<40 || len(e.Extents) != 40 || e.Extents[39].Offset != 49<<30 || e.Target != want || all["next"].Target != "after\n" {
			t.Errorf("%s: %d bytes in %v: %q", command, e.Size, e.Extents, e.Target)
		}
	}
}

// archive/tar refuses a map of more than 1 MiB.
func TestManyExtents(t *testing.T) {
	e := &fstree.Entry{Path: (*fstree.Path)(nil).Join("f"), Mode: unix.S_IFREG, Size: 1 << 40}
	for i := range int64(100_000) {
		e.Extents = append(e.Extents, fstree.Extent{Offset: i << 20, Length: 1})
	}
	e.Data = strings.NewReader(strings.Repeat("x", len(e.Extents)))
	var archive bytes.Buffer
	must(t, NewEncoder(NewWriter(&archive), "").Add(e))
	if got := read(t, archive.Bytes())["f"]; !reflect.DeepEqual(got.Extents, e.Extents) || len(got.Target) != len(e.Extents) {
		t.Errorf("%d extents, %d bytes", len(got.Extents), len(got.Target))
	}
}

func TestAttributeDialects(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	dir := t.TempDir()
	sh(t, dir, `: >a; chown daemon:adm a; mkdir d; : >f; chmod 600 f; setfacl -m u:4711:rw,u:daemon:r,g:adm:x f d; setfacl -d -m g:4712:rx d
		setfattr -n 'user.a b=c%3D' -v 0x00ff f; setfattr -n security.capability -v 0x0100000200200000000000000000000000000000 f`, nil)
	want := map[string][]fstree.Xattr{}
	must(t, fstree.Walk(t.Context(), dir, fstree.WalkOptions{}, func(e *fstree.Entry) error { want[e.Path.Text()] = e.Xattrs; return nil }))
	for _, command := range []string{
		"tar --xattrs --xattrs-include='*'",
		"tar --acls --xattrs --xattrs-include='*'",
		"tar --acls --xattrs --xattrs-include='user.*' --xattrs-include=security.capability --xattrs-exclude='system.*'",
		"bsdtar --format=pax",
		"bsdtar --format=pax --options=xattrheader=LIBARCHIVE",
	} {
		for name, e := range read(t, sh(t, dir, command+" -cf - a d f", nil)) {
			if !reflect.DeepEqual(e.Xattrs, want[name]) {
				t.Errorf("%s: %s has %q, want %q", command, name, e.Xattrs, want[name])
			}
		}
	}
	_, err := NewDecoder(NewReader(bytes.NewReader(sh(t, dir, "tar --acls -cf - f", nil))), &fstree.Index{}).Next()
	if err == nil || !strings.Contains(err.Error(), `names "daemon"`) {
		t.Error("an ACL with a name that nothing explains:", err)
	}
}

func deepArchive(t *testing.T, depth int) []byte {
	var archive bytes.Buffer
	w := NewWriter(&archive)
	entries := NewEncoder(w, "top")
	var p *fstree.Path
	for range depth {
		p = p.Join(strings.Repeat("d", 100))
		must(t, entries.Add(&fstree.Entry{Path: p, Mode: unix.S_IFDIR | 0o755}))
	}
	must(t, entries.Add(&fstree.Entry{Path: p.Join("f"), Mode: unix.S_IFREG | 0o644, Size: 1, Extents: fstree.Whole(1), Data: strings.NewReader("x")}))
	must(t, w.Close())
	return archive.Bytes()
}

func TestDeepPaths(t *testing.T) {
	small, large := deepArchive(t, 200), deepArchive(t, 2000)
	if len(large) > 11*len(small) {
		t.Errorf("ten times the depth takes %d bytes instead of %d", len(large), len(small))
	}
	if e := read(t, small)["top/"+strings.Repeat(strings.Repeat("d", 100)+"/", 200)+"f"]; e.Target != "x" {
		t.Errorf("the file is %+v", e)
	}
	if got := sh(t, t.TempDir(), `tar -xm; find top -type f -printf '%d %s'; rm -r top`, small); string(got) != "201 1" {
		t.Errorf("GNU tar has made %q", got)
	}
}

// What this reader takes without holes, archive/tar reads alike.
func FuzzReader(f *testing.F) {
	dir := f.TempDir()
	sh(f, dir, `echo x | dd of=holes bs=1k seek=64 status=none; setfacl -m u:1:r holes; ln holes $(printf %0120d 0)`, nil)
	for _, command := range []string{"tar -S --format=gnu", "tar -S --acls --sparse-version=0.0", "tar -S --xattrs", "bsdtar"} {
		f.Add(sh(f, dir, command+" -b1 -cf - .", nil))
	}
	f.Fuzz(func(t *testing.T, archive []byte) {
		for d := NewDecoder(NewReader(bytes.NewReader(archive)), &fstree.Index{}); ; {
			e, err := d.Next()
			if err != nil {
				break
			}
			for _, x := range e.Extents {
				if x.Offset < 0 || x.Length <= 0 || x.Length > e.Size-x.Offset {
					t.Fatalf("%v in a file of %d bytes", x, e.Size)
				}
			}
		}
		ours, theirs := NewReader(bytes.NewReader(archive)), tar.NewReader(bytes.NewReader(archive))
		a, errA := ours.Next()
		b, errB := theirs.Next()
		if errA == nil && errB == nil && a.Typeflag == b.Typeflag && !bytes.Contains(archive, []byte(sparsePrefix)) && (a.Name != b.Name || a.Size != b.Size) {
			t.Fatalf("%+v, and archive/tar reads %+v", a, b)
		}
	})
}
