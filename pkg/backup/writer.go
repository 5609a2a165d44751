package backup

import (
	"archive/tar"
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/zeebo/blake3"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/tarfile"
)

// Writer writes one archive.
type Writer struct {
	tar     *tarfile.Writer
	raw     *bufio.Writer // the tar's bytes, on their way to sum and out
	sum     *blake3.Hasher
	zstd    *zstd.Encoder // nil: not compressed
	created time.Time
}

// NewWriter begins an archive. Nothing is written to out once a method has returned.
func NewWriter(out io.Writer, m Manifest, compress bool) (w *Writer, err error) {
	w = &Writer{sum: blake3.New(), created: m.Created.Truncate(time.Second)}
	commented, _ := out.(tarfile.CommentedWriter)
	if compress {
		if w.zstd, err = zstd.NewWriter(out, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1)); err != nil {
			return nil, err
		}
		out = w.zstd
	}
	w.raw = bufio.NewWriterSize(io.MultiWriter(w.sum, out), 256<<10)
	w.tar = tarfile.NewWriter(w.raw)
	body, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return nil, err
	}
	return w, w.addOwn(manifestName, append(body, '\n'), commented.Comment)
}

// addOwn writes a file. Without a comment its header is exactly one block.
func (w *Writer) addOwn(name string, body []byte, comment string) error {
	h := &tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o600, Size: int64(len(body)), ModTime: w.created, Format: tar.FormatUSTAR}
	if comment != "" {
		h.Format, h.PAXRecords = tar.FormatPAX, map[string]string{tarfile.CommentKey: comment}
	}
	return w.Add(h, bytes.NewReader(body))
}

// Add writes an entry, with h.Size bytes of content.
func (w *Writer) Add(h *tar.Header, content io.Reader) error { return w.tar.Add(h, content) }

// Extent is a part of a sparse file that holds data.
type Extent struct{ Offset, Length int64 }

// MaxExtents keeps the map of a sparse file within what archive/tar reads. A [Reader] takes more.
const MaxExtents = 16 << 10

// AddSparse writes a regular file without its holes. Extents are in order, and all but the last are whole blocks of 512 bytes.
func (w *Writer) AddSparse(h *tar.Header, content io.ReaderAt, extents []Extent) error {
	list, data := make([]fstree.Extent, len(extents)), make([]io.Reader, len(extents))
	for i, e := range extents {
		list[i], data[i] = fstree.Extent(e), io.NewSectionReader(content, e.Offset, e.Length)
	}
	return w.tar.AddExtents(h, list, io.MultiReader(data...))
}

// Flush writes what is buffered.
func (w *Writer) Flush() error {
	if err := errors.Join(w.tar.Flush(), w.raw.Flush()); err != nil || w.zstd == nil {
		return err
	}
	return w.zstd.Flush()
}

// Finish writes the checksum and the end of the archive.
func (w *Writer) Finish() error {
	if err := errors.Join(w.tar.Flush(), w.raw.Flush()); err != nil {
		return err
	}
	if err := w.addOwn(checksumName, checksumText(w.sum), ""); err != nil {
		return err
	}
	if err := errors.Join(w.tar.Close(), w.raw.Flush()); err != nil || w.zstd == nil {
		return err
	}
	return w.zstd.Close()
}

func checksumText(sum *blake3.Hasher) []byte { return fmt.Appendf(nil, "blake3 %x\n", sum.Sum(nil)) }
