package archives

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// packer writes a tar whose names have a prefix.
type packer struct {
	*tar.Writer
	raw    io.Writer
	prefix string
}

func packed(fill func(packer), options ...zstd.EOption) []byte {
	var b bytes.Buffer
	z := must(zstd.NewWriter(&b, append(options, zstd.WithEncoderLevel(zstd.SpeedFastest))...))
	p := packer{Writer: tar.NewWriter(z), raw: z}
	fill(p)
	check(p.Close())
	check(z.Close())
	return b.Bytes()
}

func (p packer) header(h tar.Header) {
	h.Name, h.Mode = p.prefix+h.Name, 0o755
	check(p.WriteHeader(&h))
}

func (p packer) file(name, content string) {
	p.header(tar.Header{Name: name, Size: int64(len(content))})
	must(io.WriteString(p, content))
}

func (p packer) spaces(name string, mib int) {
	p.header(tar.Header{Name: name, Size: int64(mib) << 20})
	for block := bytes.Repeat([]byte(" "), 1<<20); mib > 0; mib-- {
		must(p.Write(block))
	}
}

// root packs files with a shell.
func root(fill func(packer)) []byte {
	return packed(func(p packer) { p.file("bin/sh", ""); fill(p) })
}

// backupOf packs files as a backup without its checksum, which is read last.
func backupOf(fill func(packer), options ...zstd.EOption) []byte {
	return packed(func(p packer) {
		spec := cluster.Spec{Template: "busybox", Resources: cluster.Resources{MemoryBytes: 64 << 20, DiskBytes: 64 << 20}, Unlimited: cluster.Unlimited{Disk: true}}
		p.file("backup.json", string(must(json.Marshal(backup.ManifestOf(cluster.Container{CTID: "900", Spec: spec.WithDefaults()})))))
		p.prefix = backup.RootTree + "/"
		fill(p)
	}, options...)
}

func deepDirectories(p packer) {
	for i := range 20 {
		p.file(fmt.Sprint(i, strings.Repeat("/d", 500_000)), "")
	}
}

// defaultACLs are kept until all files are made.
func defaultACLs(p packer) {
	acl := binary.LittleEndian.AppendUint32(nil, 2)
	for range 8000 {
		acl = append(acl, 2, 0, 7, 0, 1, 0, 0, 0)
	}
	for range 20_000 {
		p.header(tar.Header{Name: "d/", Typeflag: tar.TypeDir, PAXRecords: map[string]string{"SCHILY.xattr.system.posix_acl_default": string(acl)}})
	}
}

// sparseMap has 4 Mi extents without data. Package archive/tar writes no such records.
func sparseMap(p packer) {
	const extents = 4 << 20
	text := fmt.Sprint(extents, "\n", strings.Repeat("0\n0\n", extents))
	text += strings.Repeat("\x00", -len(text)&511)
	var b bytes.Buffer
	inner := packer{Writer: tar.NewWriter(&b), prefix: p.prefix}
	inner.header(tar.Header{Name: "holes", Size: int64(len(text)), PAXRecords: map[string]string{"GNU_sparse.major": "1", "GNU_sparse.realsize": "1"}})
	check(p.Flush())
	must(p.raw.Write(bytes.ReplaceAll(b.Bytes(), []byte("GNU_sparse"), []byte("GNU.sparse"))))
	must(io.WriteString(p.raw, text))
}

func (p packer) blob(kind, text string) string {
	sum := sha256.Sum256([]byte(text))
	p.file(fmt.Sprintf("blobs/sha256/%x", sum), text)
	return fmt.Sprintf(`{"mediaType": "application/vnd.oci.image.%s", "digest": "sha256:%x", "size": %d}`, kind, sum, len(text))
}

func times(n int, descriptor string) string { return descriptor + strings.Repeat(","+descriptor, n-1) }

func index(manifests string) string { return `{"schemaVersion": 2, "manifests": [` + manifests + `]}` }

func indexesInIndexes(p packer) {
	p.file("oci-layout", "{}")
	text := index("")
	for range 6 {
		text = index(times(40, p.blob("index.v1+json", text)))
	}
	p.file("index.json", text)
}

// image has the same layer n times.
func image(n int, layer []byte) []byte {
	return packed(func(p packer) {
		p.file("oci-layout", "{}")
		manifest := fmt.Sprintf(`{"schemaVersion": 2, "config": %s, "layers": [%s]}`,
			p.blob("config.v1+json", `{"os": "linux", "architecture": "amd64"}`), times(n, p.blob("layer.v1.tar+zstd", string(layer))))
		p.file("index.json", index(p.blob("manifest.v1+json", manifest)))
	})
}

// linksThatMakeDirectories has each short name lead through 2,000 directories that no entry names.
func linksThatMakeDirectories(p packer) {
	for i := range 5000 {
		p.header(tar.Header{Name: fmt.Sprint("l", i), Typeflag: tar.TypeSymlink, Linkname: fmt.Sprint("t", i, strings.Repeat("/d", 2000))})
		p.file(fmt.Sprint("l", i, "/f"), "")
	}
}

// lzmaDictionary asks for 1,792 MiB, and puts 560 into them: a decoder may allocate only what is used. Headers without data take no room on a disk.
func lzmaDictionary() []byte {
	var entry bytes.Buffer
	w := tar.NewWriter(&entry)
	check(w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: "x/", Mode: 0o755, PAXRecords: map[string]string{"comment": strings.Repeat(" ", 1000<<10)}}))
	entries := make([]io.Reader, 574)
	for i := range entries {
		entries[i] = bytes.NewReader(entry.Bytes())
	}
	xz := exec.Command("xz", "--format=lzma", "-0")
	xz.Stdin = io.MultiReader(entries...)
	out := must(xz.Output())
	binary.LittleEndian.PutUint32(out[1:], 1792<<20)
	return out
}
