package console

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// A cursor is an offset in one file of a log, and a hash of that file's beginning. That finds the file again when it was rotated, and on
// the node to which a migration has copied it.
type cursor struct {
	offset int64
	head   uint64
}

const headSize = 4096

func (c cursor) String() string { return fmt.Sprintf("%d.%x", c.offset, c.head) }

// logFile is one file of a log, as long as it was when it was opened. One that is missing is empty.
type logFile struct {
	f    *os.File
	size int64
}

func openLog(path string) (logFile, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return logFile{}, nil
	} else if err != nil {
		return logFile{}, err
	}
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		f.Close()
	}
	return logFile{f, size}, err
}

func (l logFile) read(from, to int64) ([]byte, error) {
	return io.ReadAll(io.NewSectionReader(l.f, from, to-from))
}

func (l logFile) cursorAt(offset int64) cursor {
	head, _ := l.read(0, min(offset, headSize, l.size)) // then no cursor fits, and reading the data fails too
	sum := sha256.Sum256(head)
	return cursor{offset, binary.BigEndian.Uint64(sum[:])}
}

// Read returns at most limit bytes of a log: those that follow the cursor after, or without one its last.
func (k *Client) Read(ctid, after string, limit int64) (*vzpb.ConsoleLogResponse, error) {
	now, err := openLog(k.LogFile(ctid))
	if err != nil {
		return nil, err
	}
	defer now.f.Close()
	old, err := openLog(k.LogFile(ctid) + rotated)
	if err != nil {
		return nil, err
	}
	defer old.f.Close()
	if now.f != nil && old.f != nil && sameFile(now.f, old.f) { // it was rotated just now
		old.size = 0
	}
	out, total := &vzpb.ConsoleLogResponse{}, old.size+now.size
	from := max(total-limit, 0) // in both files together
	if after != "" {
		var c cursor
		_, _ = fmt.Sscanf(after, "%d.%x", &c.offset, &c.head) // any other text names no place
		switch {
		case c.offset > now.size && c.offset <= old.size && old.cursorAt(c.offset) == c: // both files may begin alike
			from = c.offset
		case total == 0, c.offset > now.size && now.cursorAt(c.offset) == c: // it has not arrived with its container yet
			return &vzpb.ConsoleLogResponse{Cursor: after}, nil
		case c.offset > 0 && now.cursorAt(c.offset) == c:
			from = old.size + c.offset
		case c.offset >= 0 && old.cursorAt(c.offset) == c:
			from = min(c.offset, old.size)
		default:
			from, out.Gap = 0, true
		}
	}
	to := min(from+limit, total)
	if from < old.size {
		out.Data, err = old.read(from, min(to, old.size))
	}
	end := old.cursorAt(min(to, old.size))
	if to > old.size && err == nil {
		var more []byte
		more, err = now.read(max(from-old.size, 0), to-old.size)
		out.Data, end = append(out.Data, more...), now.cursorAt(to-old.size)
	}
	out.Cursor = end.String()
	return out, err
}

func sameFile(a, b *os.File) bool {
	x, errX := a.Stat()
	y, errY := b.Stat()
	return errX == nil && errY == nil && os.SameFile(x, y)
}
