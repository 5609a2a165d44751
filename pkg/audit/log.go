package audit

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/internal/durable"
)

// Sizes of the log.
const (
	MaxFile  = 16 << 20 // bytes after which the next file begins
	MaxFiles = 32
)

// Log is the log of one master. It may be used by many goroutines.
type Log struct {
	dir    string
	master string

	mu    sync.Mutex
	file  *os.File
	path  string
	size  int64 // of whole records in file
	seq   uint64
	prev  string
	dirty bool  // behind size there may be a part of a record
	err   error // of the last write
	limit struct {
		size  int64
		files int
	}
}

// Open opens the log in dir, which is made if it is not there, and goes on after its last record. A last record that is not whole is
// taken off, and a record says so.
func Open(dir, master string) (*Log, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	l := &Log{dir: dir, master: master}
	l.limit.size, l.limit.files = MaxFile, MaxFiles
	files, err := list(dir)
	if err != nil {
		return nil, err
	}
	torn := int64(0)
	for i := len(files) - 1; i >= 0 && l.seq == 0; i-- {
		whole, all, err := l.last(files[i])
		if err != nil {
			return nil, err
		}
		if l.path == "" {
			l.path, l.size, torn = files[i], whole, all-whole
		}
	}
	if l.path == "" {
		return l, nil
	}
	if l.file, err = os.OpenFile(l.path, os.O_WRONLY|os.O_APPEND, 0); err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	if torn > 0 {
		l.dirty = true
		// If that can't be written, Err tells, as for every record.
		_, _ = l.Append(Record{Event: Recovered, Params: map[string]string{"bytes": strconv.FormatInt(torn, 10)}}, true)
	}
	return l, nil
}

// last finds where the chain ends in a file, and returns how much of it is whole records and how long it is.
func (l *Log) last(path string) (whole, all int64, err error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return 0, 0, fmt.Errorf("audit: %w", err)
	}
	whole = int64(bytes.LastIndexByte(b, '\n') + 1)
	for line := range bytes.Lines(b[:whole]) {
		line = bytes.TrimSuffix(line, []byte("\n"))
		// A line that can't be read counts, too: Verify will tell, and the chain goes on.
		if r, err := decode(line); err == nil {
			l.seq = r.Seq
		} else {
			l.seq++
		}
		l.prev = hash(line)
	}
	return whole, int64(len(b)), nil
}

// Append writes a record, whose Seq, Time, Master and Prev it fills in. With durable it is on the disk when Append returns; else it
// survives the end of the process, and when the kernel has written it (half a minute at the most) the loss of power.
func (l *Log) Append(r Record, durable bool) (Mark, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m, err := l.append(r, durable)
	l.err = err
	return m, err
}

func (l *Log) append(r Record, durable bool) (Mark, error) {
	r.Seq, r.Time, r.Master, r.Prev = l.seq+1, time.Now().UTC(), l.master, l.prev
	line, err := encode(r)
	if err != nil {
		return Mark{}, err
	}
	if err := l.roll(r.Seq); err != nil {
		return Mark{}, err
	}
	if l.dirty {
		if err := l.file.Truncate(l.size); err != nil {
			return Mark{}, fmt.Errorf("audit: %w", err)
		}
	}
	l.dirty = true // until all of it is there
	_, err = l.file.Write(append(line, '\n'))
	if err == nil && durable {
		err = l.file.Sync()
	}
	if err != nil {
		return Mark{}, fmt.Errorf("audit: %w", err)
	}
	l.dirty = false
	l.seq, l.prev = r.Seq, hash(line)
	l.size += int64(len(line)) + 1
	return Mark{l.master, r.Seq, l.prev}, nil
}

// roll makes file the one that the record seq goes into.
func (l *Log) roll(seq uint64) error {
	if l.file != nil && l.size < l.limit.size {
		return nil
	}
	if l.file != nil {
		if err := l.file.Sync(); err != nil {
			return fmt.Errorf("audit: %w", err)
		}
	}
	path := filepath.Join(l.dir, fmt.Sprintf("%s%016d%s", prefix, seq, suffix))
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("audit: %w", err)
	}
	if err := durable.SyncDir(l.dir); err != nil {
		return errors.Join(err, f.Close())
	}
	if l.file != nil {
		_ = l.file.Close() // it is synced
	}
	l.file, l.path, l.size = f, path, 0
	files, err := list(l.dir)
	if err != nil {
		return err
	}
	for _, old := range files[:max(0, len(files)-l.limit.files)] {
		if err := os.Remove(old); err != nil {
			return fmt.Errorf("audit: %w", err)
		}
	}
	return nil
}

// Err returns why the last record could not be written, nil if it was.
func (l *Log) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

// Close closes the log. It is not used afterwards.
func (l *Log) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file == nil {
		return nil
	}
	err := errors.Join(l.file.Sync(), l.file.Close())
	l.file = nil
	if err != nil {
		return fmt.Errorf("audit: %w", err)
	}
	return nil
}

// Names of the files: in between is the Seq of the first record.
const prefix, suffix = "audit-", ".jsonl"

// list returns the files of a log, oldest first.
func list(dir string) ([]string, error) {
	files, err := filepath.Glob(filepath.Join(dir, prefix+"*"+suffix))
	if err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	slices.Sort(files)
	return files, nil
}
