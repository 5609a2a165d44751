package unpack

import (
	"archive/tar"
	"context"
	"io"
	"os"
)

// Source yields the entries of an archive, as a [tar.Reader] does.
type Source interface {
	Next() (*tar.Header, error)
	io.Reader
}

// Entries is [Unpack] for an archive that the caller reads, with any number of entries.
func Entries(ctx context.Context, from Source, dir string, o Options) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	u := &unpacker{root: root, opt: o}
	defer u.leave()
	for ctx.Err() == nil {
		h, err := from.Next()
		if err == io.EOF {
			return u.finishDirs()
		}
		if err != nil {
			return err
		}
		if err := u.entry(h, from); err != nil {
			return &EntryError{h.Name, err}
		}
	}
	return ctx.Err()
}
