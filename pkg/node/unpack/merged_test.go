package unpack

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/tarfile"
)

// unpackRounds unpacks entries, written as DIR/, FILE=CONTENT, LINK>TARGET or -REMOVED, into a root with a volume of 10 bytes at /v.
func unpackRounds(t *testing.T, merged bool, entries ...string) (root, volume string, _ error) {
	var archive bytes.Buffer
	w, paths := tarfile.NewWriter(&archive), fstree.Parser{Index: &fstree.Index{}}
	out := tarfile.NewEncoder(w, "")
	for _, text := range entries {
		e, name := &fstree.Entry{UID: uint32(os.Getuid()), GID: uint32(os.Getgid())}, ""
		if before, content, ok := strings.Cut(text, "="); ok {
			name, e.Mode, e.Size, e.Extents, e.Data = before, unix.S_IFREG|0o644, int64(len(content)), fstree.Whole(int64(len(content))), strings.NewReader(content)
		} else if name, e.Target, ok = strings.Cut(text, ">"); ok {
			e.Mode = unix.S_IFLNK | 0o777
		} else if name, e.Removed = strings.CutPrefix(text, "-"); !e.Removed {
			name, e.Mode = strings.TrimSuffix(text, "/"), unix.S_IFDIR|0o755
		}
		var err error
		if e.Path, err = paths.Parse(nil, name, e.IsDir()); err == nil {
			err = out.Add(e)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	root, volume = t.TempDir(), t.TempDir()
	return root, volume, Entries(t.Context(), tarfile.NewReader(&archive), root, Options{Merged: merged, Mounts: []Mount{{"/v", volume, 10}}})
}

func filesBelow(dir string) string {
	var all []string
	for _, pattern := range []string{"/*", "/*/*"} {
		names, _ := filepath.Glob(dir + pattern)
		for _, name := range names {
			content, _ := os.ReadFile(name)
			all = append(all, name[len(dir)+1:]+"="+string(content))
		}
	}
	return strings.Join(all, " ")
}

func TestMergedArchive(t *testing.T) {
	root, volume, err := unpackRounds(t, true, "d/", "d/a=1", "keep/", "keep/a=1", "v/", "v/db=12345678", "vv=2", "-d", "d=file", "v/db=abcdefgh",
		"l>keep", "-l/a", "-l", "-never", "v/db=ABCDEFGH")
	if got := filesBelow(root) + " | " + filesBelow(volume); err != nil || got != "d=file keep= v= vv=2 keep/a=1 | db=ABCDEFGH" {
		t.Errorf("%s, %v", got, err)
	}
	_, _, err = unpackRounds(t, true, "v/", "v/a=123456", "v/b=123456")
	if in, ok := errors.AsType[*MountError](err); !ok || in.Point != "/v" || !errors.Is(err, ErrTooLarge) {
		t.Errorf("a volume that is too small: %v", err)
	}
	if root, _, err = unpackRounds(t, false, "d/", "d/a=1", "-d"); err == nil || !strings.Contains(filesBelow(root), "d/a=1") {
		t.Errorf("another archive removes files: %v", err)
	}
}
