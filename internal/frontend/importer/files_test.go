package importer

import (
	"archive/tar"
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/frontend/rootfs"
	"github.com/vzcluster/vzcluster/internal/fstree"
)

// source makes a tar of "NAME=CONTENT" and "NAME/", or a directory of them if name ends with a slash.
func source(t *testing.T, name string, entries ...string) string {
	t.Helper()
	var b bytes.Buffer
	tw := tar.NewWriter(&b)
	for _, e := range entries {
		h := &tar.Header{Mode: 0o755, Typeflag: tar.TypeDir}
		var content string
		var isFile bool
		if h.Name, content, isFile = strings.Cut(e, "="); isFile {
			h.Typeflag, h.Size = tar.TypeReg, int64(len(content))
		}
		tw.WriteHeader(h)
		tw.Write([]byte(content))
	}
	tw.Close()
	at := filepath.Join(t.TempDir(), name)
	var err error
	if !strings.HasSuffix(name, "/") {
		err = os.WriteFile(at, b.Bytes(), 0o600)
	} else if err = os.Mkdir(at, 0o755); err == nil {
		err = rootfs.Extract(&b, at)
	}
	if err != nil {
		t.Fatal(err)
	}
	return at
}

func TestGuestsFilesAreNoConfiguration(t *testing.T) {
	const (
		pct     = "hostname: admins\nrootfs: local:x,size=1G\nunprivileged: 1\n"
		lxc     = "lxc.uts.name = admins\nlxc.idmap = u 0 100000 65536\nlxc.idmap = g 0 100000 65536\n"
		incus   = "container:\n  name: admins\n  architecture: x86_64\n  type: container\n  devices: {root: {type: disk, path: /, pool: p}}\n"
		forged  = "hostname: guests\nrootfs: local:x,size=1G\n"
		refused = ""
	)
	// What a guest without a shell can write, in the layout of each format.
	var nested bytes.Buffer
	if f, err := os.Open(source(t, "x", "./etc/vzdump/pct.conf="+forged, "bin/sh=")); err == nil {
		nested.ReadFrom(f)
		f.Close()
	}
	for what, files := range map[string][]string{
		"LXC in a home":  {"home/u/config=" + forged, "home/u/rootfs/bin/sh="},
		"LXC at the top": {"config=" + forged, "rootfs/bin/sh="},
		"Incus":          {"backup/index.yaml=", "backup/container/backup.yaml=" + forged, "backup/container/rootfs/bin/sh="},
		"vzdump":         {"etc/vzdump/pct.conf=" + forged, "bin/sh="},
		"vzdump below":   {"srv/etc/vzdump/pct.conf=" + forged, "srv/bin/sh="},
		"OpenVZ":         {"etc/vzdump/vps.conf=NAME=guests\n", "bin/sh="},
		"an archive":     {"root.tar=" + nested.String()},
		"an image":       {"oci-layout={}", "manifest.json=[]"},
	} {
		in := func(dir string) (list []string) {
			for _, f := range slices.Concat([]string{"./", "proc/", "mine="}, files) {
				list = append(list, dir+f)
			}
			return list
		}
		for format, c := range map[string]struct {
			name    string
			entries []string
			want    string
		}{
			"vzdump":           {"dump.tar", append([]string{"./etc/vzdump/pct.conf=" + pct}, in("./")...), "admins"},
			"Incus":            {"x.tar", slices.Concat([]string{"backup/index.yaml=", "backup/snapshots/a/rootfs/bin/sh="}, in("backup/container/rootfs/"), []string{"backup/container/backup.yaml=" + incus}), "admins"},
			"LXC as a tar":     {"x.tar", append(in("var/lib/lxc/c/rootfs/"), "var/lib/lxc/c/config="+lxc), "admins"},
			"LXC":              {"c/", append(in("rootfs/"), "config="+lxc), "admins"},
			"a root as a tar":  {"x.tar", in("./"), refused},
			"a root, wrapped":  {"x.tar", in("rootfs/"), refused},
			"a root":           {"subvol-101-disk-0/", in(""), refused},
			"a root by name":   {"rootfs/", files, refused},
			"a dump of OpenVZ": {"vzdump-openvz-101.tar", in("./"), refused}, // by 'import'
		} {
			t.Run(format+" with "+what, func(t *testing.T) {
				name := source(t, c.name, c.entries...)
				root, err := rootfs.Open(t.Context(), name, nil, 1<<20)
				var from *Source
				if err == nil {
					defer root.Close()
					if isOpenVZ(root, name, nil) && !strings.HasPrefix(c.name, "vzdump-openvz") {
						t.Error("it is taken for a dump of OpenVZ")
					}
					from, err = (&Options{}).Describe(root, name, nil)
				}
				switch {
				case err != nil && c.want == refused:
					return
				case err != nil:
					t.Fatal(err)
				case from.Name != c.want:
					t.Fatalf("it is imported as %q", from.Name)
				}
				var names []string
				err = from.Files(t.Context(), func(e *fstree.Entry) error {
					names = append(names, e.Path.Text())
					return nil
				}, nil)
				own, _, _ := strings.Cut(files[0], "=")
				if err != nil || !slices.Contains(names, "mine") || format != "vzdump" && !slices.Contains(names, own) {
					t.Errorf("its root has %q: %v", names, err)
				}
			})
		}
	}
}
