package tarfile

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// Places in a header's block.
const (
	sizeAt, sizeEnd         = 124, 136
	checksumAt, checksumEnd = 148, 156
	typeAt                  = 156
)

// maxExtension is archive/tar's limit for the records or the long name of an entry.
const maxExtension = 1 << 20

// Types of GNU tar that archive/tar does not name.
const (
	typeDumpDir = 'D' // a directory of an incremental backup; its content lists its names
	typeVolume  = 'V' // the archive's label
)

// Reader is like [tar.Reader], and also tells where a file has holes. It reads nothing ahead.
type Reader struct {
	// LargeMap, which may be nil, is asked before more than a MiB is kept of where a file has holes.
	LargeMap func() error

	in      io.Reader
	raw     []byte // the blocks of the present header
	data    data
	file    fstree.Entry // size, extents and data of the present entry
	content io.Reader
	ended   bool
}

// data is what is left of an entry in the archive.
type data struct {
	in        io.Reader
	left, pad int64
}

func (d *data) Read(p []byte) (int, error) {
	if d.left == 0 {
		return 0, io.EOF
	}
	n, err := d.in.Read(p[:min(int64(len(p)), d.left)])
	if d.left -= int64(n); err == io.EOF {
		if err = nil; d.left > 0 {
			err = io.ErrUnexpectedEOF
		}
	}
	return n, err
}

// NewReader reads an archive that is not compressed.
func NewReader(in io.Reader) *Reader { return &Reader{in: in, content: bytes.NewReader(nil)} }

// Ended tells whether the archive's end marker was read. An archive that was cut off between two entries has none.
func (r *Reader) Ended() bool { return r.ended }

// Read reads the content of the present entry, with zeros for its holes.
func (r *Reader) Read(p []byte) (int, error) { return r.content.Read(p) }

// Sparse implements [SparseSource].
func (r *Reader) Sparse() ([]fstree.Extent, io.Reader) { return r.file.Extents, r.file.Data }

// Next advances to the next entry; at the end it returns io.EOF. A file with holes is a [tar.TypeReg] of its full size.
func (r *Reader) Next() (*tar.Header, error) {
	for {
		if _, err := io.Copy(io.Discard, &r.data); err != nil {
			return nil, err
		}
		r.raw = r.raw[:0]
		if _, err := r.read(r.data.pad); err != nil {
			return nil, err
		}
		h, err := r.header()
		if err != nil || h.Typeflag != typeVolume {
			return h, err
		}
	}
}

// read adds n bytes to raw, and returns them.
func (r *Reader) read(n int64) ([]byte, error) {
	at := len(r.raw)
	r.raw = append(r.raw, make([]byte, n)...)
	_, err := io.ReadFull(r.in, r.raw[at:])
	return r.raw[at:], err
}

func (r *Reader) header() (*tar.Header, error) {
	r.raw, r.data = r.raw[:0], data{}
	sparse := sparseMap{large: r.LargeMap}
	block, err := r.blocks(&sparse)
	if err != nil {
		return nil, err
	}
	old := block[typeAt] == tar.TypeGNUSparse
	if old {
		retype(block, tar.TypeReg)
	}
	h, err := tar.NewReader(bytes.NewReader(r.raw)).Next()
	if err != nil && !errors.Is(err, tar.ErrInsecurePath) {
		return nil, unexpected(err)
	}
	stored := h.Size
	switch h.Typeflag {
	case tar.TypeLink, tar.TypeSymlink, tar.TypeChar, tar.TypeBlock, tar.TypeDir, tar.TypeFifo:
		stored = 0
	case tar.TypeCont:
		h.Typeflag = tar.TypeReg
	case typeDumpDir:
		h.Typeflag = tar.TypeDir
	}
	r.data = data{r.in, stored, padding(stored)}
	r.file = fstree.Entry{Size: stored, Extents: fstree.Whole(stored), Data: &r.data}
	if old {
		err = sparse.readOld(block, r.in)
	} else if sparse.present {
		err = sparse.readPAX(h, &r.data)
	}
	if err == nil && sparse.present {
		r.file.Size, h.Size = sparse.size, sparse.size
		r.file.Extents, err = sparse.extents(r.data.left)
	}
	if err != nil {
		return nil, fmt.Errorf("the holes of %.200q: %w", h.Name, unexpected(err))
	}
	r.content = r.file.Content()
	return h, nil
}

// blocks reads a header with the extensions before it into raw, and returns its own block.
func (r *Reader) blocks(sparse *sparseMap) ([]byte, error) {
	const maxExtensions = 8
	for range maxExtensions {
		start := len(r.raw)
		block, err := r.read(blockSize)
		if err != nil && start > 0 {
			err = unexpected(err)
		}
		if err != nil {
			return nil, err
		}
		if isZero(block) {
			return nil, r.end(start)
		}
		kind := block[typeAt]
		if kind != tar.TypeXHeader && kind != tar.TypeXGlobalHeader && kind != tar.TypeGNULongName && kind != tar.TypeGNULongLink {
			return block, nil
		}
		size, err := number(block[sizeAt:sizeEnd])
		if err != nil || size > maxExtension {
			return nil, tar.ErrHeader
		}
		body, err := r.read(size + padding(size))
		if err != nil {
			return nil, unexpected(err)
		}
		switch kind {
		case tar.TypeXHeader:
			sparse.takeRecords(body[:size])
		case tar.TypeXGlobalHeader: // git's commit, say. It is only checked
			if _, err := tar.NewReader(bytes.NewReader(r.raw[start:])).Next(); err != nil && !errors.Is(err, tar.ErrInsecurePath) {
				return nil, unexpected(err)
			}
			r.raw = r.raw[:start]
		}
	}
	return nil, tar.ErrHeader
}

// end reads the second block of the end marker, which some programs leave out.
func (r *Reader) end(extensions int) error {
	block, err := r.read(blockSize)
	if err != nil && err != io.EOF {
		return err
	}
	if extensions > 0 || !isZero(block) {
		return tar.ErrHeader
	}
	r.ended = true
	return io.EOF
}

func isZero(block []byte) bool { return [blockSize]byte(block) == [blockSize]byte{} }

func unexpected(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// number reads a field of a header: octal, or binary if its first bit is set.
func number(field []byte) (int64, error) {
	if field[0] == 0x80 && len(bytes.TrimLeft(field[1:], "\x00")) <= 8 {
		var n int64
		for _, b := range field[1:] {
			n = n<<8 | int64(b)
		}
		if n >= 0 {
			return n, nil
		}
	}
	n, err := strconv.ParseUint("0"+string(bytes.Trim(field, " \x00")), 8, 63)
	if err != nil {
		return 0, tar.ErrHeader
	}
	return int64(n), nil
}

// retype changes the type in a header's block. A wrong checksum stays wrong.
func retype(block []byte, kind byte) {
	if sum, err := number(block[checksumAt:checksumEnd]); err == nil {
		copy(block[checksumAt:checksumEnd], fmt.Sprintf("%06o\x00 ", sum+int64(kind)-int64(block[typeAt])))
	}
	block[typeAt] = kind
}
