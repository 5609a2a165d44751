package rootfs

import (
	"bytes"
	"errors"
	"io"

	"github.com/pierrec/lz4/v4"
)

// lz4Reader allows zeros behind the last frame, with which bsdtar fills its last block when it writes to a pipe.
type lz4Reader struct {
	frames *lz4.Reader
	in     *wordReader
}

// openLz4 appends a word of zeros, so that every whole file ends alike: with zeros where a magic number would be.
func openLz4(in io.Reader) (io.ReadCloser, error) {
	padded := &wordReader{Reader: io.MultiReader(in, bytes.NewReader(make([]byte, 4)))}
	return io.NopCloser(lz4Reader{lz4.NewReader(padded), padded}), nil
}

func (r lz4Reader) Read(p []byte) (int, error) {
	n, err := r.frames.Read(p)
	switch {
	case err == io.EOF: // the appended word was taken for a part of the frame
		err = io.ErrUnexpectedEOF
	case errors.Is(err, lz4.ErrInvalidFrame) && r.in.last == 0 && onlyZeros(r.in):
		err = io.EOF
	}
	return n, err
}

// wordReader remembers the last four bytes that it has read.
type wordReader struct {
	io.Reader
	last uint32
}

func (w *wordReader) Read(p []byte) (int, error) {
	n, err := w.Reader.Read(p)
	for _, b := range p[max(n-4, 0):n] {
		w.last = w.last<<8 | uint32(b)
	}
	return n, err
}

// onlyZeros tells whether a reader ends within a mebibyte, and has nothing else until then.
func onlyZeros(in io.Reader) bool {
	const most = 1 << 20
	rest, err := io.ReadAll(io.LimitReader(in, most+1))
	return err == nil && len(rest) <= most && len(bytes.TrimLeft(rest, "\x00")) == 0
}
