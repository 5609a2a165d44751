package capture

import (
	"archive/tar"
	"bytes"
	"cmp"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestExclusions(t *testing.T) {
	root, data := t.TempDir(), t.TempDir()
	for _, file := range []string{root + "/a/cache/x", root + "/cache/y.tmp", data + "/db"} {
		if err := cmp.Or(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte("content"), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Link(root+"/a/cache/x", root+"/link"); err != nil { // it has the content once its first name is left out
		t.Fatal(err)
	}
	f := Files{Trees: []Tree{{"", root}, {"data", data}}}
	f.Manifest.Spec.Volumes = []cluster.Volume{{Name: "data", MountPoint: "/srv/data"}}
	for pattern, want := range map[string]string{
		"/db": "x y.tmp db", "/cache/": "x db", "cache": "link db", "*.tmp": "x db", "/*/cache/*": "y.tmp link db",
		"/srv/data/db": "x y.tmp", "data/d?": "x y.tmp", "/srv": "x y.tmp", "/data": "x y.tmp db",
	} {
		var archive bytes.Buffer
		var err error
		f.Exclude, err = cluster.ParseExclusions([]string{pattern})
		if err := cmp.Or(err, f.Pack(t.Context(), &archive, false, nil)); err != nil {
			t.Fatal(err)
		}
		var got []string
		in := tar.NewReader(&archive)
		for h, err := in.Next(); err == nil; h, err = in.Next() {
			if h.Size == int64(len("content")) {
				got = append(got, path.Base(h.Name))
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("without %s: %v, want %s", pattern, got, want)
		}
	}
}
