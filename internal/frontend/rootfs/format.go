package rootfs

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/mholt/archives"
	"github.com/ulikunitz/xz/lzma"

	"github.com/vzcluster/vzcluster/internal/child"
	"github.com/vzcluster/vzcluster/internal/tarfile"
)

// headSize is how much of a file identifies its format.
const headSize = 40 << 10

type decompressor func(io.Reader) (io.ReadCloser, error)

func plain(in io.Reader) (io.ReadCloser, error) { return io.NopCloser(in), nil }

// signature is a format that is known by its magic number.
type signature struct {
	offset  int
	magic   string
	what    string
	convert []string // the command that converts it; the file's name is appended. nil: it is refused
	pkg     string   // the Debian package of that command
}

var signatures = []signature{
	{0, "hsqs", "a squashfs image", []string{"sqfs2tar", "--"}, "squashfs-tools-ng"},
	{0, "\x89LZO\x00\r\n\x1a\n", "compressed with lzop", []string{"lzop", "-dc", "--"}, "lzop"},
	{magic: "QFI\xfb", what: "a qcow2 disk image"},
	{magic: "KDMV", what: "a VMDK disk image"},
	{magic: "WithoutFreeSpace", what: "a ploop disk image"},
	{magic: "WithouFreSpacExt", what: "a ploop disk image"},
	{offset: 510, magic: "\x55\xaa", what: "a disk image"},
	{offset: 1080, magic: "\x53\xef", what: "an ext4 image"},
	{offset: 32769, magic: "CD001", what: "an ISO image"},
}

func signatureOf(head []byte) (signature, bool) {
	for _, s := range signatures {
		if len(head) > s.offset && bytes.HasPrefix(head[s.offset:], []byte(s.magic)) {
			return s, true
		}
	}
	return signature{}, false
}

func (s signature) refusal() error {
	return fmt.Errorf("it is %s; mount its root file system and give that directory", s.what)
}

// NeedsConversion tells by its first eight bytes whether a file is compressed or packed in a way that nodes do not read.
func NeedsConversion(head []byte) bool {
	magic := []string{"\xfd7zXZ\x00", "BZh", "\x04\x22\x4d\x18", "LZIP", "\xff\x06\x00\x00", "\x5d\x00\x00", "PK\x03\x04", "7z\xbc\xaf"}
	_, known := signatureOf(head)
	return known || slices.ContainsFunc(magic, func(m string) bool { return bytes.HasPrefix(head, []byte(m)) })
}

// identify sets r.walk for a directory or an archive. Of anything else it removes one layer, and returns the resulting file.
func (r *reader) identify(source string) (inner string, err error) {
	f, err := os.Open(source)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if st, err := f.Stat(); err != nil || st.IsDir() {
		r.walk = dirWalker(source, r.TempDir)
		return "", err
	}
	if isTar(source, plain) {
		r.walk, r.native = r.names.tarWalker(source, plain), true
		return "", nil
	}
	in := bufio.NewReaderSize(f, headSize)
	head, _ := in.Peek(headSize) // most files are longer, some are not
	matches := func(format archives.Format) bool {
		m, err := format.Match(context.Background(), "", bytes.NewReader(head))
		return err == nil && m.ByStream
	}
	for _, c := range []archives.Compression{archives.Gz{}, archives.Zstd{}} { // nodes read these
		if matches(c) && isTar(source, c.OpenReader) {
			r.walk, r.native = r.names.tarWalker(source, c.OpenReader), true
			return "", nil
		}
	}
	for _, c := range []archives.Compression{archives.Gz{}, archives.Zstd{}, archives.Xz{}, archives.Bz2{}, archives.Lzip{}, archives.Sz{}} {
		if matches(c) {
			return r.decompress(in, c.OpenReader)
		}
	}
	if matches(archives.Lz4{}) {
		return r.decompress(in, openLz4)
	}
	if bytes.HasPrefix(head, []byte("\x5d\x00\x00")) {
		return r.decompress(in, func(in io.Reader) (io.ReadCloser, error) {
			out, err := lzma.NewReader(in)
			return io.NopCloser(out), err
		})
	}
	for _, a := range []archives.Extraction{archives.Zip{}, archives.SevenZip{}} {
		if matches(a) {
			r.walk = r.names.archiveWalker(source, a)
			return "", nil
		}
	}
	if s, ok := signatureOf(head); ok {
		return r.convert(s, source)
	}
	return "", errors.New("not a tar archive, nor another known form of a root file system (a directory, zip, squashfs, an OCI or docker image)")
}

func (r *reader) decompress(in io.Reader, open decompressor) (string, error) {
	out, err := open(in)
	if err != nil {
		return "", damaged(err)
	}
	defer out.Close()
	return r.spool(damagedReader{out})
}

// convert runs the program that reads a format.
func (r *reader) convert(s signature, source string) (string, error) {
	if s.convert == nil {
		return "", s.refusal()
	}
	if r.NoPrograms {
		return "", fmt.Errorf("it is %s, which is not read here; convert it with '%s FILE >root.tar', or use the command line", s.what, strings.Join(s.convert[:len(s.convert)-1], " "))
	}
	child.LimitPrograms()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	cmd := exec.CommandContext(ctx, s.convert[0], slices.Concat(s.convert[1:], []string{source})...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return "", fmt.Errorf("it is %s, which needs %s (Debian package %s): %w", s.what, s.convert[0], s.pkg, err)
	}
	file, err := r.spool(out)
	if err != nil {
		cancel()
	}
	if failed := cmd.Wait(); err == nil && failed != nil {
		err = cmp.Or(child.Exceeded(cmd.ProcessState, stderr.String()), damaged(fmt.Errorf("%s: %w: %.300s", s.convert[0], failed, stderr.String())))
	}
	return file, err
}

func damaged(err error) error {
	return fmt.Errorf("it is damaged or incomplete (%w); download or create it again", err)
}

// damagedReader blames the input for errors of reading.
type damagedReader struct{ io.Reader }

func (d damagedReader) Read(p []byte) (int, error) {
	n, err := d.Reader.Read(p)
	if err != nil && err != io.EOF {
		err = damaged(err)
	}
	return n, err
}

func isTar(file string, open decompressor) bool {
	return withTar(file, open, func(in io.Reader) error {
		_, err := tarfile.NewReader(in).Next()
		return err
	}) == nil
}

func withTar(file string, open decompressor, read func(io.Reader) error) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	in, err := open(bufio.NewReaderSize(f, 1<<18))
	if err != nil {
		return damaged(err)
	}
	defer in.Close()
	return read(in)
}
