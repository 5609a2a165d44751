package rootfs

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/mholt/archives"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/child"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/limittest"
)

// walked opens a source and reads all of it, as an import does.
func walked(t *testing.T, source string) error {
	r, err := Open(t.Context(), source, nil, 1<<40)
	if err != nil {
		return err
	}
	defer r.Close()
	return r.Walk(func(*fstree.Entry) error { return nil })
}

// handmade is an OCI layout whose documents are written as text.
type handmade struct{ entries []string }

func (h *handmade) blob(kind, text string) string {
	sum := sha256.Sum256([]byte(text))
	h.entries = append(h.entries, fmt.Sprintf("blobs/sha256/%x=%s", sum, text))
	return fmt.Sprintf(`{"mediaType": "application/vnd.oci.image.%s", "digest": "sha256:%x", "size": %d}`, kind, sum, len(text))
}

func repeated(descriptor string, n int64) string {
	return descriptor + strings.Repeat(","+descriptor, int(n-1))
}

// imageOf has so many layers and entries in its index. The document called padded has that size.
func imageOf(t *testing.T, layers, listed int64, padded string, size int64) string {
	pad := func(name, text string) string {
		if name != padded {
			return text
		}
		return text + strings.Repeat(" ", int(size)-len(text))
	}
	var h handmade
	layer := h.blob("layer.v1.tar", string(archive(0, "bin/sh=")))
	config := h.blob("config.v1+json", pad("config", `{"os": "linux", "architecture": "amd64"}`))
	manifest := h.blob("manifest.v1+json", pad("manifest", `{"schemaVersion": 2, "config": `+config+`, "layers": [`+repeated(layer, layers)+`]}`))
	inner := h.blob("index.v1+json", pad("inner index", `{"schemaVersion": 2, "manifests": [`+repeated(manifest, listed-1)+`]}`))
	return file(t, archive(0, append(h.entries, "oci-layout={}", "index.json="+pad("index", `{"schemaVersion": 2, "manifests": [`+inner+`]}`))...))
}

func TestLimitsOfImages(t *testing.T) {
	for _, document := range []string{"index", "inner index", "manifest", "config"} {
		t.Run(document, func(t *testing.T) {
			limittest.Try(t, "size of an image's index, manifest or configuration", func(t *testing.T, n int64) error { return walked(t, imageOf(t, 1, 2, document, n)) })
		})
	}
	limittest.Try(t, "manifests that an image's indexes list", func(t *testing.T, n int64) error { return walked(t, imageOf(t, 1, n, "", 0)) })
	limittest.Try(t, "layers of an image", func(t *testing.T, n int64) error { return walked(t, imageOf(t, n, 2, "", 0)) })
}

// surveyed scans entries that no file holds.
func surveyed(entries int64, e *fstree.Entry) error {
	r := &reader{state: state{Options: Options{Limit: 1}}, walk: func(visit visitor) (err error) {
		for ; entries > 0 && err == nil; entries-- {
			err = visit(e)
		}
		return err
	}}
	_, err := r.scan(false)
	return err
}

func TestLimitsOfTrees(t *testing.T) {
	limittest.Try(t, "entries of a template or an import", func(_ *testing.T, n int64) error { return surveyed(n, &fstree.Entry{Mode: unix.S_IFDIR}) })
	limittest.Try(t, "directories of a template or an import", func(t *testing.T, n int64) error {
		entries := []string{"bin/sh="}
		for left := int(n) - 1; left > 0; left -= 400_000 {
			entries = append(entries, fmt.Sprint(left, strings.Repeat("/d", min(left, 400_000)-1), "/f="))
		}
		return walked(t, file(t, archive(0, entries...)))
	})
	limittest.Try(t, "names of those directories together", func(_ *testing.T, n int64) (err error) {
		paths, name := newNames(), strings.Repeat("d", fstree.MaxName)
		for p := (*fstree.Path)(nil); n > 0 && err == nil; n -= fstree.MaxName {
			p, err = paths.index.Dir(p, name[:min(n, fstree.MaxName)])
		}
		return err
	})
	limittest.Try(t, "archives and compressions inside each other", func(t *testing.T, n int64) error {
		data := rootAt("")
		for range n {
			data = compressed(archives.Lz4{}, data)
		}
		return walked(t, file(t, data))
	})
	limittest.Try(t, "accounts that ACLs name without an ID", func(t *testing.T, n int64) error {
		var passwd strings.Builder
		var b bytes.Buffer
		tw := tar.NewWriter(&b)
		for n > 0 {
			acl := "u::rw,g::r,o::r,m::r"
			for i := 0; i < 500 && n > 0; i, n = i+1, n-1 {
				acl += fmt.Sprintf(",u:a%d:r", n)
				fmt.Fprintf(&passwd, "a%d:x:%[1]d:\n", n)
			}
			check(tw.WriteHeader(&tar.Header{Name: "bin/sh", PAXRecords: map[string]string{"SCHILY.acl.access": acl}}))
		}
		check(tw.Close())
		_, err := Options{Limit: 1 << 30, TempDir: t.TempDir(), Passwd: passwd.String()}.Open(t.Context(), file(t, b.Bytes()), nil)
		return err
	})
}

// No limit of ours is about this. The process's own holds.
func TestWindowTakesNoMemoryOfTheCaller(t *testing.T) {
	limittest.Capped(t, func() {
		// The dictionary grows with the output, up to the 1,792 MiB that this header names.
		lzma := through(t, nil, `{ printf '\135\0\0\0\160'; head -c 520M /dev/zero | xz --format=lzma -0 | tail -c +6; } >"$0"`)
		if err := walked(t, lzma); !errors.Is(err, child.ErrMemory) {
			t.Error(err)
		}
	})
}

func TestSourceByDescriptor(t *testing.T) {
	f := must(unix.Open(file(t, rootAt("")), unix.O_RDONLY|unix.O_CLOEXEC, 0))
	defer unix.Close(f)
	if err := walked(t, fmt.Sprint("/dev/fd/", f)); err != nil {
		t.Error(err)
	}
}

// tar names the accounts of the host, also in a dump of a guest that has the same names.
func TestACLsOfVzdumpNameTheHostsAccounts(t *testing.T) {
	for _, c := range []struct{ name, passwd, want string }{
		{"anna", "", "--host-passwd"},
		{"anna", "anna:x:1000:1000::/:/bin/sh\r\n", "1000"},
		{"anna", "bob:x:1000:1000::/:/bin/sh\n", "--host-passwd"},
		{"www-data", "", "33"},
	} {
		var b bytes.Buffer
		tw, passwd := tar.NewWriter(&b), "anna:x:7:7:\nwww-data:x:82:82:\n"
		check(tw.WriteHeader(&tar.Header{Name: "./" + VzdumpConfig}))
		check(tw.WriteHeader(&tar.Header{Name: "./bin/sh", PAXRecords: map[string]string{"SCHILY.acl.access": "u::rw,g::r,o::r,m::r,u:" + c.name + ":r"}}))
		check(tw.WriteHeader(&tar.Header{Name: "./etc/passwd", Size: int64(len(passwd))}))
		must(io.WriteString(tw, passwd))
		check(tw.Close())
		r, err := Options{Limit: testLimit, TempDir: t.TempDir(), Passwd: c.passwd}.Open(t.Context(), file(t, b.Bytes()), nil)
		got := fmt.Sprint(err)
		if err == nil {
			check(r.List(func(e *fstree.Entry) error {
				if len(e.Xattrs) > 0 {
					got = fmt.Sprint(int(e.Xattrs[0].Value[16]) | int(e.Xattrs[0].Value[17])<<8) // the ID of the second entry
				}
				return nil
			}))
		}
		if err == nil && got != c.want || !strings.Contains(got, c.want) {
			t.Errorf("%s with %q: %s, want %s", c.name, c.passwd, got, c.want)
		}
	}
}

func FuzzAccounts(f *testing.F) {
	f.Add("root:x:0:0:root:/root:/bin/sh\r\nroot:x:1:\n+::::\na:x:4294967296:")
	f.Fuzz(func(t *testing.T, text string) {
		for who := range parseDatabase(text, "") {
			if who.Group || !strings.Contains(text, who.Name+":") {
				t.Errorf("%+v", who)
			}
		}
	})
}

// Whatever a guest adds below its root, the root and its configuration stay where they are.
func FuzzLayout(f *testing.F) {
	f.Add("home/u/rootfs/bin/sh\nhome/u/config", uint8(0))
	f.Add("rootfs/sbin/init\nconfig\netc/vzdump/pct.conf", uint8(1))
	f.Fuzz(func(t *testing.T, files string, format uint8) {
		c := []struct{ first, root, config string }{
			{VzdumpConfig, "", VzdumpConfig}, {"proc/x", "", ""}, {"c/config", "c/rootfs/", "c/config"},
			{"backup/container/backup.yaml", "backup/container/rootfs/", "backup/container/backup.yaml"},
		}[format%4]
		paths := fstree.Parser{Index: &fstree.Index{}}
		s := must((&reader{walk: func(visit visitor) error {
			check(visit(&fstree.Entry{Path: must(paths.Parse(nil, c.first, false)), Mode: unix.S_IFREG}))
			for _, name := range strings.Split(files+"\nfile", "\n") {
				if p, err := paths.Parse(nil, c.root+name, false); err == nil {
					check(visit(&fstree.Entry{Path: p, Mode: unix.S_IFREG}))
				}
			}
			return nil
		}}).scan(false))
		if s.root.dir != c.root || s.root.rival != "" || s.config() != c.config || s.imageKind() != "" {
			t.Errorf("%+v with the configuration %q, want %+v", s.root, s.config(), c)
		}
	})
}

// A walk numbers each path of a directory, against the limit.
func TestDirectoryBelowAPrefixHasOnePath(t *testing.T) {
	dir := (*fstree.Path)(nil).Join(rootDir).Join("d")
	r := &reader{state: state{Prefix: rootDir + "/"}, walk: func(visit visitor) error {
		return errors.Join(visit(&fstree.Entry{Path: dir, Mode: unix.S_IFDIR}), visit(&fstree.Entry{Path: dir.Join("f"), Mode: unix.S_IFREG}))
	}}
	var paths []*fstree.Path
	check(r.walkRoot(func(e *fstree.Entry) error { paths = append(paths, e.Path); return nil }))
	if paths[0] != paths[1].Parent() {
		t.Errorf("%v is counted twice", paths[0])
	}
}

func TestLimitsOfPaths(t *testing.T) {
	limittest.Try(t, "directories above the root", func(t *testing.T, n int64) error { return walked(t, file(t, rootAt(strings.Repeat("d/", int(n))))) })
	limittest.Try(t, "size of a file's name", func(t *testing.T, n int64) error {
		return walked(t, file(t, rootAt("", strings.Repeat("f", int(n))+"=")))
	})
	limittest.Try(t, "extension headers of a tar entry", func(t *testing.T, n int64) error {
		const block = 512
		long := archive(0, strings.Repeat("f", 200)+"=") // a header and its record, before the entry
		root := rootAt("")
		return walked(t, file(t, slices.Concat(root[:len(root)-2*block], bytes.Repeat(long[:2*block], int(n)), long[2*block:])))
	})
	limittest.Try(t, "symbolic links on a path in an image's layer", func(t *testing.T, n int64) error {
		links := []string{"l0/f="}
		for i := range n {
			links = append(links, fmt.Sprintf("l%d->l%d", i+1, i))
		}
		var h handmade
		layers := h.blob("layer.v1.tar", string(rootAt("", links...))) + "," + h.blob("layer.v1.tar", string(archive(0, fmt.Sprintf("l%d/new=", n))))
		config := h.blob("config.v1+json", `{"os": "linux", "architecture": "amd64"}`)
		manifest := h.blob("manifest.v1+json", `{"schemaVersion": 2, "config": `+config+`, "layers": [`+layers+`]}`)
		return walked(t, file(t, archive(0, append(h.entries, "oci-layout={}", `index.json={"schemaVersion": 2, "manifests": [`+manifest+`]}`)...)))
	})
}
