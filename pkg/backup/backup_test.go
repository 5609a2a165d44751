package backup

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

var longName = "rootfs/" + strings.Repeat("x", 150) + " GNU_sparse.major"

func sample(t testing.TB, compress bool, edit func(*Manifest)) []byte {
	var out bytes.Buffer
	m := Manifest{Format: Format, Created: time.Unix(1e9, 5), CTID: "101", Spec: cluster.Spec{Template: "debian"}}
	if edit != nil {
		edit(&m)
	}
	w, err := NewWriter(&out, m, compress)
	if err != nil {
		t.Fatal(err)
	}
	sparse := append(make([]byte, 4096), "end"...)
	err = errors.Join(
		w.Add(&tar.Header{Typeflag: tar.TypeDir, Name: "rootfs/"}, nil),
		w.Add(&tar.Header{Typeflag: tar.TypeReg, Name: "rootfs/checksum", Size: 5}, strings.NewReader("hello")),
		w.AddSparse(&tar.Header{Typeflag: tar.TypeReg, Name: longName, Size: 4099}, bytes.NewReader(sparse), []Extent{{4096, 3}}),
		w.Add(&tar.Header{Typeflag: tar.TypeLink, Name: "rootfs/link", Linkname: "rootfs/checksum"}, nil),
		w.Finish(),
	)
	if err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// read describes an archive.
func read(in io.Reader) (string, error) {
	r, err := NewReader(in)
	if err != nil {
		return "", err
	}
	defer r.Close()
	text := r.Manifest.CTID + " " + r.Manifest.Spec.Template
	for {
		h, err := r.Next(RootTree)
		if err == io.EOF {
			return text, nil
		}
		if err != nil {
			return "", err
		}
		content, err := io.ReadAll(io.LimitReader(r, 1<<20))
		if err != nil {
			return "", err
		}
		text += fmt.Sprintf("|%s %s %d %s", h.Name, h.Linkname, len(content), bytes.TrimLeft(content, "\x00"))
	}
}

var want = "101 debian|./  0 |./checksum  5 hello|./" + longName[7:] + "  4099 end|./link ./checksum 0 "

func TestEveryDamageIsFound(t *testing.T) {
	for _, compress := range []bool{false, true} {
		whole := sample(t, compress, nil)
		if got, err := read(iotest.OneByteReader(bytes.NewReader(whole))); err != nil || got != want {
			t.Fatalf("%q, %v", got, err)
		}
		for i := range whole {
			if _, err := read(bytes.NewReader(whole[:i])); !errors.Is(err, ErrTruncated) && (i >= blockSize || !errors.Is(err, ErrNotBackup)) {
				t.Fatalf("compressed %t, cut at %d of %d: %v", compress, i, len(whole), err)
			}
			edited := bytes.Clone(whole)
			edited[i] ^= 4
			if got, err := read(bytes.NewReader(edited)); err == nil && got != want {
				t.Fatalf("compressed %t, byte %d changed: accepted as %q", compress, i, got)
			}
		}
		if _, err := read(bytes.NewReader(append(whole, whole...))); !errors.Is(err, ErrDamaged) {
			t.Errorf("two archives in one file: %v", err)
		}
	}
}

func TestReadErrorIsNotDamage(t *testing.T) {
	whole := sample(t, false, nil)
	if _, err := read(io.MultiReader(bytes.NewReader(whole[:2000]), iotest.ErrReader(io.ErrClosedPipe))); err != io.ErrClosedPipe {
		t.Error(err)
	}
}

func TestNewerRelease(t *testing.T) {
	if _, err := read(bytes.NewReader(sample(t, true, func(m *Manifest) { m.Format = FormatMerged + 1 }))); err == nil || !strings.Contains(err.Error(), "upgrade") {
		t.Error("a newer format:", err)
	}
	unknown := bytes.Replace(sample(t, false, nil), []byte(`"onboot"`), []byte(`"novelx"`), 1)
	if _, err := NewReader(bytes.NewReader(unknown)); err == nil || !strings.Contains(err.Error(), "novelx") {
		t.Error("an unknown parameter:", err)
	}
}

func FuzzReader(f *testing.F) {
	f.Add(sample(f, false, nil))
	f.Add(sample(f, true, nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if got, err := read(bytes.NewReader(b)); err == nil && got != want {
			t.Errorf("accepted as %q", got)
		}
	})
}

// withVolumes writes an archive that lists the volumes a and b, and has these trees.
func withVolumes(t testing.TB, trees ...string) []byte {
	m := ManifestOf(cluster.Container{Spec: cluster.Spec{Volumes: []cluster.Volume{{Name: "a"}, {Name: "skipped"}, {Name: "b"}}}})
	m.Volumes = []string{"a", "b"}
	var out bytes.Buffer
	w, err := NewWriter(&out, m, false)
	for _, name := range trees {
		err = errors.Join(err, w.Add(&tar.Header{Typeflag: tar.TypeDir, Name: VolumeTree(name) + "/"}, nil),
			w.Add(&tar.Header{Typeflag: tar.TypeReg, Name: VolumeTree(name) + "/in-" + name}, nil))
	}
	if err = errors.Join(err, w.Finish()); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func readParts(archive []byte) (text string, err error) {
	r, err := NewReader(bytes.NewReader(archive))
	if err != nil {
		return "", err
	}
	defer r.Close()
	for _, name := range append([]string{""}, r.Manifest.Volumes...) {
		text += "|"
		for part := r.Part(VolumeTree(name)); ; {
			h, err := part.Next()
			if err == io.EOF {
				break
			} else if err != nil {
				return "", err
			}
			text += h.Name
		}
	}
	return text, nil
}

const wantParts = "|././in-|././in-a|././in-b"

func TestVolumes(t *testing.T) {
	whole := withVolumes(t, "", "a", "b")
	if got, err := readParts(whole); err != nil || got != wantParts {
		t.Errorf("%q, %v", got, err)
	}
	if _, err := read(bytes.NewReader(whole)); !errors.Is(err, ErrDamaged) {
		t.Errorf("a reader of the root alone: %v", err)
	}
	if !bytes.Contains(whole, []byte(`"format": 2`)) || ManifestOf(cluster.Container{}).Format != 1 {
		t.Error("earlier releases must refuse an archive with volumes, and only such a one")
	}
	for _, trees := range [][]string{{"", "a"}, {"", "b", "a"}, {"", "a", "b", "skipped"}, {"", "a", "", "b"}} {
		if _, err := readParts(withVolumes(t, trees...)); !errors.Is(err, ErrDamaged) {
			t.Errorf("%q: %v", trees, err)
		}
	}
}

func FuzzParts(f *testing.F) {
	f.Add(withVolumes(f, "", "a", "b"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if got, err := readParts(b); err == nil && got != wantParts {
			t.Errorf("accepted as %q", got)
		}
	})
}
