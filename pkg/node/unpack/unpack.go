package unpack

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/child"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/tarfile"
)

// Why an archive is refused.
var (
	ErrNotTar         = errors.New("not a tar archive")
	ErrTooLarge       = errors.New("the content is larger than the disk space")
	ErrTooManyEntries = errors.New("the archive has too many entries")
)

// EntryError says which entry of the archive was refused, and why.
type EntryError struct {
	Name string
	Err  error
}

func (e *EntryError) Error() string { return (&tarfile.EntryError{Name: e.Name, Err: e.Err}).Error() }
func (e *EntryError) Unwrap() error { return e.Err }

// Options say how to unpack.
type Options struct {
	IDBase   uint32 // added to each owner; 0 keeps them
	IDRange  uint32 // owners at or above are refused; 0: no bound
	MaxBytes uint64 // of all files together, without their holes; 0: no bound
	// MaxEntries is 4 Mi for a template if it is 0, and 20 Mi for [Entries].
	MaxEntries uint64
	// Privileged also sets the trusted.* and security.* attributes that only a privileged container has.
	Privileged bool
	// Omitted, if not nil, collects attributes that cannot be read or stored, or that name an ID outside of the range, and unpacking goes on.
	// A file that loses its ACL gets a mode that gives nobody more. If nil, these are errors.
	Omitted *Omissions
	// Merged is for an archive whose entries may replace and remove earlier ones. The limits are then for what remains.
	Merged bool
	// Mounts take the entries below their mount points.
	Mounts []Mount
}

// Mount is a volume that is filled together with the root.
type Mount struct {
	Point    string // in the container
	Dir      string // must exist
	MaxBytes uint64 // as in [Options]
}

// File unpacks the archive in file into dir, which must exist and should be empty. On an error dir is left as far as it got.
// Nothing is synced.
func File(ctx context.Context, file, dir string, o Options) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	return inProcess(ctx, dir, o, true, child.Streams{File: f})
}

// Unpack is [File] for an archive from anywhere.
func Unpack(ctx context.Context, in io.Reader, dir string, o Options) error {
	return inProcess(ctx, dir, o, true, child.Streams{Feed: func(w io.Writer) error {
		_, err := io.Copy(w, in)
		return err
	}})
}

func (u *unpacker) archive(ctx context.Context, in io.Reader, dir string) error {
	plain, closer, err := decompress(in)
	if err != nil {
		return err
	}
	defer closer()
	u.opt.MaxEntries = cmp.Or(u.opt.MaxEntries, maxEntries)
	from := &headers{Reader: tarfile.NewReader(plain)}
	if err = u.run(ctx, from, dir); err == nil && from.count == 0 {
		return fmt.Errorf("%w: it has no entries", ErrNotTar)
	}
	return err
}

// headers says where an archive is damaged.
type headers struct {
	*tarfile.Reader
	count int
}

func (r *headers) Next() (*tar.Header, error) {
	h, err := r.Reader.Next()
	switch {
	case err == nil:
		r.count++
	case err == io.EOF:
	case r.count == 0:
		err = fmt.Errorf("%w: %w", ErrNotTar, err)
	default:
		err = fmt.Errorf("after %d entries: %w", r.count, err)
	}
	return h, err
}

// Plain opens an archive that can be read at any place: a compressed one is decompressed into a file without a name beside it, which is gone
// when it is closed.
func Plain(ctx context.Context, file string) (_ *os.File, err error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	var magic [4]byte
	if n, _ := f.ReadAt(magic[:], 0); !bytes.HasPrefix(magic[:n], gzipMagic) && !bytes.HasPrefix(magic[:n], zstdMagic) {
		return f, nil
	}
	defer f.Close()
	to, err := os.OpenFile(filepath.Dir(file), os.O_RDWR|unix.O_TMPFILE, 0o600)
	if err != nil {
		return nil, err
	}
	const step = 1 << 20
	room := fstree.NewMeter(ctx, filepath.Dir(file))
	_, err = decompressJob.Run(ctx, true, child.Streams{File: f, Drain: func(plain io.Reader) (err error) {
		for err == nil {
			if err = room.Take(step, 0); err == nil {
				_, err = io.CopyN(to, plain, step)
			}
		}
		if err == io.EOF {
			return nil
		}
		return err
	}})
	if err != nil {
		to.Close()
		return nil, err
	}
	return to, nil
}

var gzipMagic, zstdMagic = []byte{0x1f, 0x8b}, []byte{0x28, 0xb5, 0x2f, 0xfd}

// decompress looks at the first bytes.
func decompress(in io.Reader) (io.Reader, func(), error) {
	br := bufio.NewReaderSize(in, 1<<18)
	magic, err := br.Peek(4)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, nil, err
	}
	switch {
	case bytes.HasPrefix(magic, gzipMagic):
		zr, err := gzip.NewReader(br)
		if err != nil {
			return nil, nil, fmt.Errorf("%w: %w", ErrNotTar, err)
		}
		return zr, func() { _ = zr.Close() }, nil
	case bytes.Equal(magic, zstdMagic):
		zr, err := zstd.NewReader(br, zstd.WithDecoderMaxWindow(tarfile.MaxWindow))
		if err != nil {
			return nil, nil, fmt.Errorf("%w: %w", ErrNotTar, err)
		}
		return zr, zr.Close, nil
	}
	return br, func() {}, nil
}

// maxEntries bounds what an archive can cost in inodes and in our memory.
const maxEntries = 4 << 20
