package rootfs

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/mholt/archives"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/node/unpack"
)

const testLimit = 1 << 20

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// archive makes a tar of "NAME=CONTENT", "NAME->SYMLINK", "NAME=>HARDLINK" and "NAME:device".
func archive(owner int, entries ...string) []byte {
	var b bytes.Buffer
	tw := tar.NewWriter(&b)
	for _, e := range entries {
		h, content := &tar.Header{Mode: 0o755, Uid: owner, Gid: owner}, ""
		var ok bool
		if h.Name, h.Linkname, ok = strings.Cut(e, "->"); ok {
			h.Typeflag = tar.TypeSymlink
		} else if h.Name, h.Linkname, ok = strings.Cut(e, "=>"); ok {
			h.Typeflag = tar.TypeLink
		} else if h.Name, ok = strings.CutSuffix(e, ":device"); ok {
			h.Typeflag, h.Devmajor, h.Devminor = tar.TypeChar, 1, 1
		} else {
			h.Name, content, _ = strings.Cut(e, "=")
			h.Typeflag, h.Size = tar.TypeReg, int64(len(content))
		}
		check(tw.WriteHeader(h))
		must(io.WriteString(tw, content))
	}
	check(tw.Close())
	return b.Bytes()
}

func rootAt(p string, more ...string) []byte {
	return archive(0, append([]string{p + "usr/bin/sh=shell", p + "usr/bin/dash=>" + p + "usr/bin/sh", p + "sbin/init->/usr/bin/sh", p + "etc/motd=hello"}, more...)...)
}

var wantRoot = map[string]string{"usr/bin/sh": "shell", "usr/bin/dash": "shell", "sbin/init": "->/usr/bin/sh", "etc/motd": "hello"}

func compressed(c archives.Compressor, data []byte) []byte {
	var b bytes.Buffer
	w := must(c.OpenWriter(&b))
	must(w.Write(data))
	check(w.Close())
	return b.Bytes()
}

func file(t testing.TB, data []byte) string {
	name := filepath.Join(t.TempDir(), "input")
	check(os.WriteFile(name, data, 0o600))
	return name
}

func directory(t *testing.T, data []byte) string {
	dir := t.TempDir()
	cmd := exec.Command("tar", "-x", "--no-same-owner", "-C", dir)
	cmd.Stdin = bytes.NewReader(data)
	check(cmd.Run())
	return dir
}

// through pipes data through a program of make deps.
func through(t *testing.T, data []byte, script string) string {
	out := filepath.Join(t.TempDir(), "out")
	cmd := exec.Command("sh", "-c", script, out)
	cmd.Stdin = bytes.NewReader(data)
	if text, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s; run make deps", script, err, text)
	}
	return out
}

func zipped(files map[string]string) []byte {
	var b bytes.Buffer
	zw := zip.NewWriter(&b)
	for name, content := range files {
		h := &zip.FileHeader{Name: name}
		h.SetMode(0o755)
		if target, ok := strings.CutPrefix(content, "->"); ok {
			h.SetMode(0o777 | fs.ModeSymlink)
			content = target
		}
		must(io.WriteString(must(zw.CreateHeader(h)), content))
	}
	check(zw.Close())
	return b.Bytes()
}

// image has two layers; the upper one replaces and deletes files.
func image(arch string) v1.Image {
	img := must(mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: arch}))
	for _, data := range [][]byte{rootAt("", "gone=x", "var/old=x"), archive(0, "etc/motd=hello", ".wh.gone=", "var/.wh..wh..opq=")} {
		img = must(mutate.AppendLayers(img, must(tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data)), nil }))))
	}
	return img
}

func docker(arch string) []byte {
	var b bytes.Buffer
	check(tarball.Write(must(name.NewTag("example.test/root:1")), image(arch), &b))
	return b.Bytes()
}

func oci(t *testing.T, archs ...string) string {
	var index v1.ImageIndex = empty.Index
	for _, a := range archs {
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image(a), Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: a}}})
	}
	dir := t.TempDir()
	check(must(layout.Write(dir, empty.Index)).AppendIndex(index))
	return dir
}

func tarOf(dir string) []byte {
	var b bytes.Buffer
	check(WriteDir(&b, dir))
	return b.Bytes()
}

// contents reads a template as a node does.
func contents(t *testing.T, template string) map[string]string {
	own := file(t, must(os.ReadFile(template)))
	f := must(unpack.Plain(t.Context(), own))
	defer f.Close()
	must(f.Seek(0, io.SeekStart))
	got := map[string]string{}
	for in := tar.NewReader(f); ; {
		h, err := in.Next()
		if err == io.EOF {
			break
		}
		if check(err); h.Uid >= 1<<16 || h.Typeflag == tar.TypeChar || filepath.IsAbs(h.Name) {
			t.Errorf("a node would refuse %+v", h)
		}
		switch name := filepath.Clean(h.Name); h.Typeflag {
		case tar.TypeReg:
			got[name] = string(must(io.ReadAll(in)))
		case tar.TypeLink:
			got[name] = got[filepath.Clean(h.Linkname)]
		case tar.TypeSymlink:
			got[name] = "->" + h.Linkname
		}
	}
	return got
}

func TestPublishedForms(t *testing.T) {
	root := rootAt("")
	xz := compressed(archives.Xz{}, root)
	forms := map[string]string{
		"tar":             file(t, root),
		"dot":             file(t, rootAt("./")),
		"absolute names":  file(t, rootAt("/")),
		"top folder":      file(t, rootAt("debian-12/")),
		"deep folder":     file(t, rootAt("./vz/private/101/")),
		"incus":           file(t, rootAt("rootfs/", "metadata.yaml=x", "templates/hosts.tpl=x")),
		"static devices":  file(t, rootAt("", "dev/loop0:device", "lib/udev/devices/null:device", "dev/ram=>dev/loop0")),
		"shifted owners":  file(t, archive(100000, "usr/bin/sh=shell", "usr/bin/dash=>usr/bin/sh", "sbin/init->/usr/bin/sh", "etc/motd=hello")),
		"twice":           file(t, compressed(archives.Gz{}, xz)),
		"tar in tar":      file(t, archive(0, "meta.tar.xz=x", "rootfs.tar.xz="+string(xz))),
		"tar in zip":      file(t, zipped(map[string]string{"debian.tar.xz": string(xz), "README": "x"})),
		"zip":             file(t, zipped(wantRoot)),
		"lzma":            through(t, root, `xz --format=lzma >"$0"`),
		"lzop":            through(t, root, `lzop >"$0"`),
		"squashfs":        through(t, root, `tar2sqfs -q "$0"`),
		"directory":       directory(t, root),
		"directory above": directory(t, rootAt("rootfs/", "config=x")),
		"stdin":           "-",
		"docker":          file(t, docker("amd64")),
		"docker gzip":     file(t, compressed(archives.Gz{}, docker("amd64"))),
		"oci":             oci(t, "arm64", "amd64"),
		"oci archive":     file(t, tarOf(oci(t, "amd64"))),
	}
	for _, c := range []archives.Compression{archives.Gz{}, archives.Zstd{}, archives.Xz{}, archives.Bz2{}, archives.Lz4{}, archives.Lzip{}} {
		forms[c.Extension()] = file(t, compressed(c, root))
	}
	for what, source := range forms {
		t.Run(what, func(t *testing.T) {
			temp := t.TempDir()
			t.Setenv("TMPDIR", temp)
			r, err := Open(t.Context(), source, bytes.NewReader(xz), testLimit)
			if err != nil {
				t.Fatal(err)
			}
			template := must(r.Template())
			if got := contents(t, template); !maps.Equal(got, wantRoot) || !r.HasInit() {
				t.Errorf("init %t, files %v", r.HasInit(), got)
			}
			if motd, err := r.ReadFile("etc/motd", 5); err != nil || string(motd) != "hello" {
				t.Errorf("etc/motd: %q, %v", motd, err)
			}
			if unchanged := what == "tar" || what == "dot" || what == ".gz" || what == ".zst"; unchanged != (template == source) {
				t.Errorf("the template is %s", template)
			}
			r.Close()
			if left := must(filepath.Glob(temp + "/vzcluster-*")); len(left) > 0 {
				t.Errorf("left %v", left)
			}
		})
	}
}

func TestRefusals(t *testing.T) {
	root := rootAt("")
	gz := compressed(archives.Gz{}, root)
	checksum := bytes.Clone(gz)
	checksum[len(gz)-6]++
	nested := root
	for range maxNesting + 2 {
		nested = compressed(archives.Gz{}, nested)
	}
	var h handmade
	config := h.blob("config.v1+json", string(must(image("amd64").RawConfigFile())))
	manifest := h.blob("manifest.v1+json", `{"schemaVersion": 2, "config": `+config+`, "layers": [`+repeated(h.blob("layer.v1.tar", string(root)), 2)+`]}`)
	for what, c := range map[string]struct{ source, want string }{
		"other layers":    {file(t, archive(0, append(h.entries, "oci-layout={}", `index.json={"schemaVersion": 2, "manifests": [`+manifest+`]}`)...)), "layer 1 is not the one"},
		"empty":           {file(t, nil), "not a tar"},
		"web page":        {file(t, []byte("<html>404</html>")), "not a tar"},
		"sources":         {file(t, archive(0, "configure=#!/bin/sh", "main.c=x")), "no root file system"},
		"empty directory": {t.TempDir(), "no root file system"},
		"two roots":       {file(t, archive(0, "a/bin/sh=x", "b/bin/sh=x")), "a/ and b/"},
		"cut in a file":   {file(t, root[:514]), "incomplete"},
		"cut at an entry": {file(t, root[:1536]), "incomplete"},
		"cut xz":          {file(t, compressed(archives.Xz{}, root)[:100]), "incomplete"},
		"wrong checksum":  {file(t, checksum), "damaged"},
		"dot dot":         {file(t, rootAt("", "../x=y")), ".."},
		"too large":       {file(t, compressed(archives.Xz{}, rootAt("", "big="+strings.Repeat("x", testLimit)))), "limit of 1 MiB"},
		"nested":          {file(t, nested), "inside each other"},
		"disk image":      {file(t, []byte("QFI\xfb\x00\x00")), "qcow2"},
		"ploop":           {file(t, archive(0, "root.hdd/root.hdd=WithouFreSpacExt")), "ploop"},
		"other platform":  {file(t, docker("arm64")), "linux/arm64"},
		"no platform":     {oci(t, "arm64"), "0 images"},
		"device":          {"/dev/zero", "not a regular file"},
	} {
		if _, err := Open(t.Context(), c.source, nil, testLimit); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", what, err, c.want)
		}
	}
}

func TestRootOfOneProgram(t *testing.T) {
	r, err := Open(t.Context(), file(t, archive(0, "server=\x7fELF")), nil, testLimit)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if r.HasInit() {
		t.Error("it has an init")
	}
}

func FuzzOpen(f *testing.F) {
	f.Add(rootAt("top/"))
	f.Add(compressed(archives.Gz{}, rootAt("/", "dev/mem:device")))
	f.Add(docker("amd64"))
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := open(state{Options: Options{Limit: testLimit, TempDir: t.TempDir(), NoPrograms: true}, Source: file(t, data)})
		if err != nil {
			return
		}
		list := func(all *[]string) visitor {
			return func(e *fstree.Entry) error {
				if !filepath.IsLocal("./" + e.Path.Text()) {
					t.Errorf("entry %v", e.Path)
				}
				content := make([]byte, e.DataSize())
				_, err := io.ReadFull(e.Data, content)
				*all = append(*all, fmt.Sprint(e.Path, e.Link, e.Mode, e.UID, e.GID, e.Mtime.UnixNano(), e.Xattrs, e.Target, e.Major, e.Minor, e.Size, e.Extents, content))
				return err
			}
		}
		var direct, streamed []string
		var stream bytes.Buffer
		if must(reopen(s)).walkRoot(list(&direct)) != nil {
			return
		}
		check(writeEntries(&stream, true, must(reopen(s)).walkRoot))
		if check(readEntries(&stream, true, list(&streamed))); !slices.Equal(direct, streamed) {
			t.Errorf("%q has arrived as %q", direct, streamed)
		}
	})
}

func TestExtractStaysInside(t *testing.T) {
	outside := t.TempDir()
	for _, entries := range [][]string{{"../x=y"}, {"link->" + outside, "link/x=y"}, {"link->" + outside + "/x", "link=y"}, {"x=>../../etc/passwd"}} {
		if err := Extract(bytes.NewReader(archive(0, entries...)), t.TempDir()); err == nil || len(must(os.ReadDir(outside))) > 0 {
			t.Errorf("%q: %v", entries, err)
		}
	}
}
