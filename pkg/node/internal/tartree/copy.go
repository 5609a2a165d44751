package tartree

import (
	"context"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/node/unpack"
)

// Copy has the effect of [Pack] and [Extract] without an archive, for two containers that are both privileged or both not. The owners of
// from are in the range at idBase. Files share their blocks where the file system has reflinks. Nothing is synced.
func Copy(ctx context.Context, from string, idBase uint32, to string, o Options) error {
	var opt fstree.WriteOptions
	if o.Omitted != nil {
		opt.Unsupported = o.Omitted.Add
	}
	w, err := fstree.NewWriter(ctx, to, opt)
	if err != nil {
		return err
	}
	defer w.Close()
	var bytes, entries uint64
	err = walk(ctx, from, idBase, o.IDBase, nil, func(e *fstree.Entry) error {
		size := e.DataSize()
		if bytes, entries = bytes+uint64(size), entries+1; o.MaxBytes > 0 && bytes > o.MaxBytes {
			return ErrTooLarge
		}
		if o.MaxEntries > 0 && entries > o.MaxEntries {
			return unpack.ErrTooManyEntries
		}
		if o.Progress != nil {
			o.Progress(size)
		}
		return w.Add(e)
	})
	if err != nil {
		return err
	}
	return w.Finish()
}
