package backup

import (
	"archive/tar"
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/klauspost/compress/zstd"
	"github.com/zeebo/blake3"

	"github.com/vzcluster/vzcluster/internal/tarfile"
)

// Why an archive is refused.
var (
	ErrNotBackup = errors.New("not a backup of a container")
	ErrTruncated = errors.New("the archive is truncated")
	ErrDamaged   = errors.New("the archive is damaged or was edited")
)

// Reader reads one archive, compressed or not.
type Reader struct {
	Manifest Manifest

	in   *source
	zstd *zstd.Decoder
	sum  *lagSum
	tar  *tarfile.Reader

	memory share
	wide   bool // it has a large window

	begun int         // how many of the manifest's volumes
	held  *tar.Header // the first entry of the last of those, until it is asked for
}

// source remembers how its reader failed, which says nothing about the archive.
type source struct {
	r   io.Reader
	err error
}

func (s *source) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	if err != nil && err != io.EOF {
		s.err = err
	}
	return n, err
}

// lagSum hashes what is read, except for the latest block: that may be the checksum's header.
type lagSum struct {
	r    io.Reader
	sum  *blake3.Hasher
	held []byte
	n    int64
}

func (l *lagSum) Read(p []byte) (int, error) {
	n, err := l.r.Read(p)
	l.n += int64(n)
	l.held = append(l.held, p[:n]...)
	if over := len(l.held) - blockSize; over > 0 {
		_, _ = l.sum.Write(l.held[:over]) // never fails
		l.held = l.held[:copy(l.held, l.held[over:])]
	}
	return n, err
}

// NewReader reads the manifest. Close the reader.
func NewReader(in io.Reader) (r *Reader, err error) {
	r = &Reader{in: &source{r: in}}
	buffered := bufio.NewReaderSize(r.in, 64<<10)
	var plain io.Reader = buffered
	if magic, _ := buffered.Peek(4); bytes.Equal(magic, []byte{0x28, 0xb5, 0x2f, 0xfd}) {
		window := uint64(usualWindow)
		if r.wide = !hasUsualWindow(buffered); r.wide {
			window, err = tarfile.MaxWindow, r.memory.take()
		}
		if err == nil {
			r.zstd, err = zstd.NewReader(buffered, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(window))
		}
		if err != nil {
			r.Close()
			return nil, err
		}
		plain = r.zstd
	}
	r.sum = &lagSum{r: io.LimitReader(plain, maxHead), sum: blake3.New()}
	r.tar = tarfile.NewReader(r.sum)
	r.tar.LargeMap = r.memory.take
	if err := r.readManifest(); err != nil {
		r.Close()
		return nil, err
	}
	r.sum.r = plain
	return r, nil
}

func (r *Reader) readManifest() error {
	h, err := r.tar.Next()
	switch {
	case err != nil && (r.in.err != nil || r.zstd != nil && r.sum.n == 0):
		return r.explain(err)
	case err != nil || h.Name != manifestName || h.Size > maxManifest:
		return fmt.Errorf("%w: it is not a tar or tar.zst that begins with %s", ErrNotBackup, manifestName)
	}
	if in, ok := r.in.r.(*tarfile.CommentedReader); ok {
		in.Comment = h.PAXRecords[tarfile.CommentKey]
	}
	raw, err := io.ReadAll(r)
	if err == nil {
		r.Manifest, err = decodeManifest(raw)
	}
	return err
}

// Close releases the decoder.
func (r *Reader) Close() {
	if r.zstd != nil {
		r.zstd.Close()
	}
	r.memory.release()
}

// Offset is how many bytes of the uncompressed tar were read.
func (r *Reader) Offset() int64 { return r.sum.n }

// Next returns the next entry of a tree, with names relative to it. It returns io.EOF only if the whole archive is intact.
// A path of more than 4000 bytes leads through a symbolic link at the top, which an earlier entry has made for that.
func (r *Reader) Next(tree string) (*tar.Header, error) { return r.next(tree, false) }

// next is Next. With more, it also returns io.EOF where the next volume begins.
func (r *Reader) next(tree string, more bool) (h *tar.Header, err error) {
	if h, r.held = r.held, nil; h == nil {
		if !r.wide {
			r.memory.release()
		}
		if h, err = r.tar.Next(); err != nil {
			return nil, r.explain(err)
		}
	}
	switch left := r.Manifest.Volumes[r.begun:]; {
	case h.Name == checksumName && len(left) > 0:
		return nil, fmt.Errorf("%w: its volume %.80s is missing", ErrDamaged, left[0])
	case h.Name == checksumName:
		return nil, r.verify()
	case more && len(left) > 0 && h.Name == VolumeTree(left[0])+"/":
		r.held, r.begun = h, r.begun+1
		return nil, io.EOF
	}
	inside := func(name *string) bool {
		rest, ok := strings.CutPrefix(*name, tree+"/")
		ok = ok || strings.HasPrefix(rest, tarfile.ShortcutPrefix)
		if ok {
			*name = "./" + rest
		}
		return ok
	}
	if !inside(&h.Name) || (h.Typeflag == tar.TypeLink || tarfile.IsShortcut(h)) && !inside(&h.Linkname) {
		return nil, fmt.Errorf("%w: the entry %.200q is not in %s/", ErrDamaged, h.Name, tree)
	}
	return h, nil
}

// Read reads the content of the present entry.
func (r *Reader) Read(p []byte) (int, error) { return r.read(r.tar, p) }

func (r *Reader) read(from io.Reader, p []byte) (int, error) {
	n, err := from.Read(p)
	if err != nil && err != io.EOF {
		err = r.explain(err)
	}
	return n, err
}

// verify compares the checksum, and reads to the end of the input.
func (r *Reader) verify() error {
	want := checksumText(r.sum.sum)
	got, err := io.ReadAll(io.LimitReader(r, blockSize))
	if err != nil {
		return err
	}
	if !bytes.Equal(got, want) {
		return fmt.Errorf("%w: its checksum does not match", ErrDamaged)
	}
	const maxPadding = 1 << 20
	rest, err := io.ReadAll(io.LimitReader(r.sum.r, maxPadding))
	switch {
	case err != nil:
		return r.explain(err)
	case len(rest) == maxPadding || len(bytes.Trim(rest, "\x00")) > 0:
		return fmt.Errorf("%w: something follows its checksum", ErrDamaged)
	case len(rest) < 3*blockSize-len(want):
		return ErrTruncated
	}
	return io.EOF
}

func (r *Reader) explain(err error) error {
	switch {
	case r.in.err != nil:
		return r.in.err
	case errors.Is(err, errBusy):
		return err
	case errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrDecoderSizeExceeded):
		return fmt.Errorf("it was compressed with too large a window (the limit is %d MiB); decompress it first", tarfile.MaxWindow>>20)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return ErrTruncated
	}
	return fmt.Errorf("%w: %v", ErrDamaged, err)
}
