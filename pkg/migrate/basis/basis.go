// Package basis names content that a host has already, so that a copy need not bring it: the files of the template that a container was
// made from, and what an earlier attempt left. Content is named by its blake3 digest; whoever takes some gets it only if it still has that
// digest. rsync calls such files basis files.
//
//	l := basis.New(); l.AddTar(ctx, template); l.AddDir(ctx, former)
//	l.Pieces()              // what is offered to the sender
//	l.Read(digest, size)    // what it asked for
package basis

import (
	"archive/tar"
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/zeebo/blake3"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/tarfile"
)

const (
	// PieceSize is the size of the pieces that larger files are named in, in bytes; the last one is shorter.
	PieceSize = 4 << 20
	// MinSize is the least size of a piece: naming smaller ones costs about as much as sending them.
	MinSize = 512
	// MaxPieces bounds the memory on both sides to about 50 MiB.
	MaxPieces = 1 << 18
)

const bufSize = 256 << 10

// ErrChanged says that content is not any more what its name says, or is gone.
var ErrChanged = errors.New("content that was here has changed")

// Digest is the blake3 digest of a piece.
type Digest [32]byte

// Sum names content.
func Sum(p []byte) Digest { return blake3.Sum256(p) }

// Piece is a file, or a part of one. Size and time are hints: only what has the same is worth comparing.
type Piece struct {
	Digest  Digest
	Size    uint32
	MtimeNs int64 // of the file; 0: unknown
}

// place is where a piece lies.
type place struct {
	in   *os.File // an archive; nil: in the file path below dir
	dir  *os.File
	path *fstree.Path
	off  int64
	size uint32
}

// Library knows where content lies. It is filled first; then Read may be called by several at once.
type Library struct {
	pieces []Piece
	places map[Digest]place
	files  []io.Closer
	buf    []byte
}

// New returns an empty library. Close it.
func New() *Library { return &Library{places: make(map[Digest]place), buf: make([]byte, bufSize)} }

// Close closes all that was added. nil is an empty library.
func (l *Library) Close() error {
	if l == nil {
		return nil
	}
	var errs []error
	for _, f := range l.files {
		errs = append(errs, f.Close())
	}
	return errors.Join(errs...)
}

// OnClose has f called when the library is closed.
func (l *Library) OnClose(f func()) { l.files = append(l.files, after(f)) }

type after func()

func (f after) Close() error { f(); return nil }

// Pieces lists what is there.
func (l *Library) Pieces() []Piece {
	if l == nil {
		return nil
	}
	return l.pieces
}

// AddTar adds the regular files of an archive, which is not compressed, and takes the file over. If ctx ends, the rest is left out.
func (l *Library) AddTar(ctx context.Context, f *os.File) error {
	l.files = append(l.files, f)
	in := &counter{r: bufio.NewReaderSize(io.NewSectionReader(f, 0, 1<<62), bufSize)}
	for r := tarfile.NewReader(in); !l.enough(ctx); {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("files of the archive: %w", err)
		}
		if extents, _ := r.Sparse(); h.Typeflag != tar.TypeReg || h.Size < MinSize || len(extents) != 1 || extents[0].Length != h.Size {
			continue // the content of a sparse one does not lie there as it is
		}
		if err := l.add(ctx, r, h.ModTime.UnixNano(), place{in: f, off: in.n}); err != nil {
			return fmt.Errorf("files of the archive: %w", err)
		}
	}
	return nil
}

type counter struct {
	r io.Reader
	n int64
}

func (c *counter) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.n += int64(n)
	return n, err
}

// AddDir adds the regular files below a directory. They need not be complete: the times of large ones are not trusted. If ctx ends, the rest is
// left out.
func (l *Library) AddDir(ctx context.Context, dir string) error {
	root, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	l.files = append(l.files, root)
	errEnough := errors.New("enough")
	err = fstree.Walk(ctx, dir, fstree.WalkOptions{Changing: true}, func(e *fstree.Entry) error {
		switch {
		case l.enough(ctx):
			return errEnough
		case !e.IsRegular() || e.Size < MinSize || e.Size-e.DataSize() > max(e.DataSize(), PieceSize): // holes are not worth reading
			return nil
		}
		return l.add(ctx, e.Content(), e.Mtime.UnixNano(), place{dir: root, path: e.Path})
	})
	if errors.Is(err, errEnough) || ctx.Err() != nil {
		return nil
	}
	return err
}

func (at place) open() (*os.File, error) {
	c := fstree.NewCursor(int(at.dir.Fd()))
	defer c.Close()
	fd, err := c.Open(at.path, unix.O_RDONLY)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), at.path.Name()), nil
}

func (l *Library) enough(ctx context.Context) bool {
	return ctx.Err() != nil || len(l.pieces) >= MaxPieces
}

// add names the pieces of a file whose first byte is at.
func (l *Library) add(ctx context.Context, r io.Reader, mtimeNs int64, at place) error {
	h := blake3.New()
	for !l.enough(ctx) {
		h.Reset()
		n, err := io.CopyBuffer(h, io.LimitReader(r, PieceSize), l.buf)
		if err != nil {
			return err
		}
		if n >= MinSize {
			var d Digest
			h.Sum(d[:0])
			at.size = uint32(n)
			p := Piece{d, at.size, mtimeNs}
			if n == PieceSize && at.dir != nil {
				p.MtimeNs = 0
			}
			if _, ok := l.places[d]; !ok {
				l.places[d] = at
			}
			if d != zeroPiece() {
				l.pieces = append(l.pieces, p)
			}
		}
		if n < PieceSize {
			return nil
		}
		at.off += n
	}
	return nil
}

// zeroPiece is the digest of a piece of a hole, which costs nothing to send.
var zeroPiece = sync.OnceValue(func() Digest { return Sum(make([]byte, PieceSize)) })

// Read fills p with the content that has the digest d and p's length. The error is ErrChanged if it is not here as it was.
func (l *Library) Read(d Digest, p []byte) error {
	at, ok := place{}, false
	if l != nil {
		at, ok = l.places[d]
	}
	if !ok || int(at.size) != len(p) {
		return fmt.Errorf("%d bytes with the digest %x were never offered", len(p), d[:8])
	}
	f := at.in
	if f == nil {
		var err error
		if f, err = at.open(); err != nil {
			return fmt.Errorf("%w: %w", ErrChanged, err)
		}
		defer f.Close()
	}
	if _, err := f.ReadAt(p, at.off); err != nil {
		return fmt.Errorf("%w: %w", ErrChanged, err)
	}
	if Sum(p) != d {
		return ErrChanged
	}
	return nil
}
