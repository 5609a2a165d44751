package tartree

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/unpack"
)

// ErrTooLarge says that an archive holds more than [Options.MaxBytes].
var ErrTooLarge = errors.New("the archive's files exceed the limit")

// Extract unpacks the archive into dir, which must exist. It succeeds only if the archive is intact. Nothing is synced.
func Extract(ctx context.Context, r *backup.Reader, dir string, o Options) error {
	opt := unpack.Options{IDBase: o.IDBase}
	if o.IDBase != 0 {
		opt.IDRange = cluster.IDRange
	}
	e := &entries{ctx: ctx, r: r, opt: o}
	err := unpack.Entries(ctx, e, dir, opt)
	if e.failed != nil {
		return e.failed // without the entry at which it showed
	}
	if err == nil && e.count == 0 {
		return fmt.Errorf("%w: it has no files", backup.ErrDamaged)
	}
	return err
}

// entries adapts an archive to package unpack.
type entries struct {
	ctx     context.Context
	r       *backup.Reader
	opt     Options
	count   int
	content uint64 // bytes read from the archive for files
	failed  error

	// A default ACL would be inherited by what is made below it, so directories that have one come once more at the end, with it.
	later []*tar.Header
	ended bool
}

func (e *entries) Next() (*tar.Header, error) {
	if !e.ended {
		h, err := e.r.Next(e.opt.Tree)
		if err == nil {
			e.count++
			e.takeAttributes(h)
			return h, nil
		}
		if err != io.EOF {
			e.failed = err
			return nil, err
		}
		e.ended = true
	}
	if len(e.later) == 0 {
		return nil, io.EOF
	}
	h := e.later[0]
	e.later = e.later[1:]
	return h, nil
}

func (e *entries) takeAttributes(h *tar.Header) {
	var records map[string]string
	for key, value := range h.PAXRecords {
		switch {
		case key == paxXattr+defaultACL && h.Typeflag == tar.TypeDir:
			again := *h
			again.PAXRecords = map[string]string{key: value}
			e.later = append(e.later, &again)
		case strings.HasPrefix(key, paxXattr):
			if records == nil {
				records = map[string]string{}
			}
			records[unescapeKey.Replace(key)] = value
		}
	}
	h.PAXRecords = records
}

func (e *entries) Read(p []byte) (int, error) {
	before := e.r.Offset()
	n, err := e.r.Read(p)
	if e.content += uint64(e.r.Offset() - before); e.opt.MaxBytes > 0 && e.content > e.opt.MaxBytes {
		n, err = 0, ErrTooLarge
	}
	if e.ctx.Err() != nil {
		n, err = 0, e.ctx.Err()
	}
	if err != nil && err != io.EOF {
		e.failed = err
	}
	return n, err
}
