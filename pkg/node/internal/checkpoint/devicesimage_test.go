package checkpoint

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/node/internal/devdir"
	"github.com/vzcluster/vzcluster/pkg/node/sharedmem"
)

func newDeviceDir(t *testing.T) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root: device nodes")
	}
	dir := t.TempDir()
	if err := devdir.Fill(dir, 0); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestBadDeviceImages(t *testing.T) {
	for name, entries := range map[string][]tar.Header{
		"below a FIFO":      {{Name: "shm/p", Typeflag: tar.TypeFifo}, {Name: "shm/p/x", Typeflag: tar.TypeFifo}},
		"through a link":    {{Name: "shm/up", Typeflag: tar.TypeSymlink, Linkname: ".."}, {Name: "shm/up/systemd", Typeflag: tar.TypeReg}},
		"null is a link":    {{Name: "dev/null", Typeflag: tar.TypeSymlink, Linkname: "zero"}},
		"null is removed":   {{Name: "dev/null", Typeflag: typeRemoved}},
		"the host's memory": {{Name: "dev/mem", Typeflag: tar.TypeChar, Devmajor: 1, Devminor: 1}},
		"a tree is a link":  {{Name: "shm", Typeflag: tar.TypeSymlink, Linkname: "dev"}},
		"outside":           {{Name: "dev/../mask/x", Typeflag: tar.TypeReg}},
	} {
		var b bytes.Buffer
		tw := tar.NewWriter(&b)
		for _, h := range entries {
			if err := tw.WriteHeader(&h); err != nil {
				t.Fatal(err)
			}
		}
		image := filepath.Join(t.TempDir(), devicesImage)
		if err := errors.Join(tw.Close(), os.WriteFile(image, b.Bytes(), 0o600)); err != nil {
			t.Fatal(err)
		}
		if _, err := unpackDevices(image, newDeviceDir(t), nil, nil, func([]sharedmem.Extent) error { return nil }); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

// An agent without extendedDevices gets only what it can read and has room for.
func TestBasicDeviceImage(t *testing.T) {
	sparse := func(size int64) func(string) error {
		return func(dir string) error {
			return errors.Join(os.WriteFile(dir+"/shm/s", []byte("x"), 0o600), os.Truncate(dir+"/shm/s", size))
		}
	}
	for name, c := range map[string]struct {
		change  func(dir string) error
		refused bool
	}{
		"a small hole": {sparse(1 << 20), false},
		"a large hole": {sparse(1 << 40), true},
		"a moved node": {func(dir string) error { return os.Rename(dir+"/dev/zero", dir+"/dev/moved") }, true},
		"a terminal": {func(dir string) error {
			return errors.Join(os.Remove(dir+"/dev/console"), os.Symlink("pts/0", dir+"/dev/console"))
		}, false},
		"a FIFO for a node": {func(dir string) error {
			return errors.Join(os.Remove(dir+"/dev/full"), unix.Mkfifo(dir+"/dev/full", 0o600))
		}, true},
	} {
		dir := newDeviceDir(t)
		if err := c.change(dir); err != nil {
			t.Fatal(err)
		}
		var image bytes.Buffer
		err := (&devicePacker{basic: true}).pack(&image, dir, false)
		if _, old := errors.AsType[tooOldError](err); old != c.refused || !old && err != nil {
			t.Errorf("%s: %v", name, err)
		}
		for tr := tar.NewReader(&image); err == nil; {
			var h *tar.Header
			if h, err = tr.Next(); err == nil && (h.Typeflag == typeSparse || h.Typeflag == typeRemoved || h.Typeflag == tar.TypeChar) || err != nil && err != io.EOF {
				t.Errorf("%s: %+v, %v", name, h, err)
			}
		}
	}
}

func FuzzExtents(f *testing.F) {
	f.Add(append(encodeExtents([]fstree.Extent{{Offset: 5, Length: 2}}), "xy"...), int64(9))
	f.Fuzz(func(t *testing.T, content []byte, size int64) {
		in := bytes.NewReader(content)
		_, all, err := readExtents(&tar.Header{Size: int64(len(content)), PAXRecords: map[string]string{sizeRecord: strconv.FormatInt(size, 10)}}, in)
		if e := (fstree.Entry{Extents: all}); err == nil && (e.DataSize() != int64(in.Len()) || e.DataSize() > size) {
			t.Errorf("%v for %d bytes of a file of %d", all, in.Len(), size)
		}
	})
}
