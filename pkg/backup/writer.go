package backup

import (
	"archive/tar"
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"strconv"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/zeebo/blake3"
)

// Writer writes one archive.
type Writer struct {
	tar     *tar.Writer
	raw     *bufio.Writer // the tar's bytes, on their way to sum and out
	sum     *blake3.Hasher
	zstd    *zstd.Encoder // nil: not compressed
	created time.Time
	buf     []byte
}

// NewWriter begins an archive. Nothing is written to out once a method has returned.
func NewWriter(out io.Writer, m Manifest, compress bool) (w *Writer, err error) {
	w = &Writer{sum: blake3.New(), created: m.Created.Truncate(time.Second), buf: make([]byte, 256<<10)}
	if compress {
		if w.zstd, err = zstd.NewWriter(out, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1)); err != nil {
			return nil, err
		}
		out = w.zstd
	}
	w.raw = bufio.NewWriterSize(io.MultiWriter(w.sum, out), 256<<10)
	w.tar = tar.NewWriter(w.raw)
	body, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return nil, err
	}
	return w, w.addOwn(manifestName, append(body, '\n'))
}

// addOwn writes a file whose header is exactly one block.
func (w *Writer) addOwn(name string, body []byte) error {
	h := &tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o600, Size: int64(len(body)), ModTime: w.created, Format: tar.FormatUSTAR}
	return w.Add(h, bytes.NewReader(body))
}

// Add writes an entry, with h.Size bytes of content.
func (w *Writer) Add(h *tar.Header, content io.Reader) error {
	if err := w.tar.WriteHeader(h); err != nil || h.Size == 0 {
		return err
	}
	return w.copy(w.tar, content, h.Size)
}

func (w *Writer) copy(to io.Writer, from io.Reader, size int64) error {
	n, err := io.CopyBuffer(struct{ io.Writer }{to}, io.LimitReader(from, size), w.buf)
	if err == nil && n < size {
		err = errors.New("the file shrank while it was read")
	}
	return err
}

// Extent is a part of a sparse file that holds data.
type Extent struct{ Offset, Length int64 }

// MaxExtents keeps the map of a sparse file within what archive/tar reads.
const MaxExtents = 16 << 10

// archive/tar reads GNU tar's sparse format 1.0, but drops its records when it writes. So they are written under another prefix of the same
// length, which is then replaced.
const (
	sparsePrefix = "GNU.sparse."
	standIn      = "GNU_sparse."
)

// AddSparse writes a regular file without its holes. Extents are in order, and all but the last are whole blocks of 512 bytes.
func (w *Writer) AddSparse(h *tar.Header, content io.ReaderAt, extents []Extent) error {
	table := fmt.Appendf(nil, "%d\n", len(extents)+1)
	var data int64
	for _, e := range extents {
		table = fmt.Appendf(table, "%d\n%d\n", e.Offset, e.Length)
		data += e.Length
	}
	table = fmt.Appendf(table, "%d\n0\n", h.Size) // GNU tar takes the file's size from the last extent
	table = append(table, make([]byte, padding(int64(len(table))))...)

	packed := *h
	packed.Format, packed.Size = tar.FormatPAX, int64(len(table))+data
	packed.Name = path.Join(path.Dir(h.Name), "GNUSparseFile.0", path.Base(h.Name))
	packed.PAXRecords = map[string]string{standIn + "major": "1", standIn + "minor": "0", standIn + "name": h.Name, standIn + "realsize": strconv.FormatInt(h.Size, 10)}
	maps.Copy(packed.PAXRecords, h.PAXRecords)
	var header bytes.Buffer
	if err := errors.Join(tar.NewWriter(&header).WriteHeader(&packed), w.tar.Flush()); err != nil {
		return err
	}
	renameRecords(header.Bytes()[blockSize : header.Len()-blockSize])
	if _, err := w.raw.Write(append(header.Bytes(), table...)); err != nil {
		return err
	}
	for _, e := range extents {
		if err := w.copy(w.raw, io.NewSectionReader(content, e.Offset, e.Length), e.Length); err != nil {
			return err
		}
	}
	_, err := w.raw.Write(make([]byte, padding(data)))
	return err
}

func padding(size int64) int64 { return -size & (blockSize - 1) }

// renameRecords edits PAX records, each "LENGTH KEY=VALUE\n".
func renameRecords(records []byte) {
	for {
		digits, key, _ := bytes.Cut(records, []byte(" "))
		n, err := strconv.Atoi(string(digits))
		if err != nil {
			return // the padding
		}
		if bytes.HasPrefix(key, []byte(standIn)) {
			copy(key, sparsePrefix)
		}
		records = records[n:]
	}
}

// Finish writes the checksum and the end of the archive.
func (w *Writer) Finish() error {
	if err := errors.Join(w.tar.Flush(), w.raw.Flush()); err != nil {
		return err
	}
	if err := w.addOwn(checksumName, checksumText(w.sum)); err != nil {
		return err
	}
	if err := errors.Join(w.tar.Close(), w.raw.Flush()); err != nil || w.zstd == nil {
		return err
	}
	return w.zstd.Close()
}

func checksumText(sum *blake3.Hasher) []byte { return fmt.Appendf(nil, "blake3 %x\n", sum.Sum(nil)) }
