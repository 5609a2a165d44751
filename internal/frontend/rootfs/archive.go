package rootfs

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"io"
	"os"

	"github.com/mholt/archives"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/tarfile"
)

// names is what all passes over an archive share.
type names struct {
	dirCount
	index    fstree.Index
	accounts tarfile.Accounts
	unknown  bool // an ACL has a name that no owner had before it
	foreign  bool // see [tarfile.Decoder.Foreign]
}

func (n *names) decoder(from tarfile.Source) *tarfile.Decoder {
	d := tarfile.NewDecoder(from, &n.index)
	d.Absolute, d.Accounts = true, &n.accounts
	return d
}

func (n *names) tarWalker(file string, open decompressor) walker {
	return func(visit visitor) error {
		return withTar(file, open, func(in io.Reader) error { return n.walkTar(in, visit) })
	}
}

// walkTar also notices an archive that was cut off between two entries, and a wrong checksum of its compression.
func (n *names) walkTar(in io.Reader, visit visitor) error {
	from := tarfile.NewReader(in)
	for d := n.decoder(from); ; {
		e, err := d.Next()
		n.foreign = n.foreign || d.Foreign
		switch refused := new(tarfile.EntryError); {
		case err == io.EOF && !from.Ended():
			return damaged(errNoEnd)
		case err == io.EOF:
			// The checksum comes after tar's padding.
			if _, err := io.CopyN(io.Discard, damagedReader{in}, 16<<20); err != io.EOF {
				return err
			}
			return nil
		case errors.As(err, &refused):
			return err
		case err != nil:
			return damaged(err)
		}
		e.Data = damagedReader{e.Data}
		if err := visit(e); err != nil {
			return err
		}
	}
}

var errNoEnd = errors.New("the end marker is missing")

// archiveWalker reads formats that have no owners: everything becomes root's.
func (n *names) archiveWalker(file string, format archives.Extractor) walker {
	return func(visit visitor) error {
		f, err := os.Open(file)
		if err != nil {
			return err
		}
		defer f.Close()
		var visitErr error
		var present member
		d := n.decoder(&present)
		err = format.Extract(context.Background(), f, func(_ context.Context, info archives.FileInfo) error {
			h, err := tar.FileInfoHeader(info, info.LinkTarget)
			if err != nil {
				return err
			}
			h.Name = info.NameInArchive
			content, err := info.Open()
			if err != nil {
				return err
			}
			defer content.Close()
			if h.Typeflag == tar.TypeSymlink && h.Linkname == "" {
				target, err := io.ReadAll(io.LimitReader(content, 4096))
				if err != nil {
					return err
				}
				h.Linkname = string(target)
			}
			present = member{h, damagedReader{content}}
			var e *fstree.Entry
			if e, visitErr = d.Next(); visitErr == nil {
				visitErr = visit(e)
			}
			return visitErr
		})
		if err != nil {
			return cmp.Or(visitErr, damaged(err))
		}
		return visitErr
	}
}

// member is a [tarfile.Source] of one entry of another format.
type member struct {
	header *tar.Header
	io.Reader
}

func (m *member) Next() (*tar.Header, error) { return m.header, nil }

// writeTar writes all entries as one archive; see [tarfile.Encoder.Plain]. After an error the archive has no end marker.
func writeTar(w io.Writer, plain bool, walk walker) error {
	out := tarfile.NewWriter(w)
	entries := tarfile.NewEncoder(out, "")
	entries.Plain = plain
	if err := walk(entries.Add); err != nil {
		return err
	}
	return out.Close()
}
