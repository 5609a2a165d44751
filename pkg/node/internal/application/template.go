package application

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path"

	securejoin "github.com/cyphar/filepath-securejoin"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/unpack"
)

// Bounds of an outline. A template beyond them is checked only when it is unpacked.
const (
	maxOutline  = 64 << 20 // bytes
	entryCost   = 512      // beside its names
	maxAccounts = 1 << 20  // bytes of one file
	maxWork     = 4 << 20  // bytes of the paths and links that all lookups pass: links can make that billions
	stepCost    = 16       // beside its path
)

// outline is what [Resolve] needs of a template: its links, its programs and its accounts.
type outline struct {
	entries map[string]*tar.Header
	texts   map[string]string
	work    int
}

var errTooMuch = errors.New("following the template's links is too much work")

// CheckTemplate tells why a new container could not run from the template in a file. err says that this was not found out.
func CheckTemplate(ctx context.Context, c cluster.Container, file string) (refusal, err error) {
	f, err := unpack.Plain(ctx, file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	o, err := readOutline(ctx, io.NewSectionReader(f, 0, math.MaxInt64)) // from its beginning
	if err != nil {
		return nil, err
	}
	if c.Image == nil {
		c.Image = &cluster.Image{}
	}
	if _, refusal = Resolve(c.Spec, *c.Image, o); o.work > maxWork {
		return nil, errTooMuch
	}
	return refusal, nil
}

func readOutline(ctx context.Context, from io.Reader) (*outline, error) {
	o, in := &outline{entries: map[string]*tar.Header{}, texts: map[string]string{}}, tar.NewReader(from)
	for size := 0; size < maxOutline && ctx.Err() == nil; {
		h, err := in.Next()
		if err == io.EOF {
			return o, nil
		} else if err != nil {
			return o, err
		}
		name := path.Join("/", h.Name)
		base := path.Base(name)
		switch accounts := h.Typeflag == tar.TypeReg && (base == "passwd" || base == "group"); {
		case h.Typeflag == tar.TypeLink:
			first := path.Join("/", h.Linkname)
			if o.entries[name] = o.entries[first]; o.texts[first] != "" {
				o.texts[name] = o.texts[first]
			}
		case accounts && h.Size > maxAccounts && h.Mode&0o111 == 0:
			return o, fmt.Errorf("%.200q is too large", name)
		case accounts && h.Size <= maxAccounts:
			text, err := io.ReadAll(in)
			if err != nil {
				return o, err
			}
			o.texts[name], size = string(text), size+len(text)
			fallthrough
		case h.Typeflag == tar.TypeSymlink, h.Typeflag != tar.TypeDir && h.Mode&0o111 != 0:
			o.entries[name] = &tar.Header{Typeflag: h.Typeflag, Mode: h.Mode, Linkname: h.Linkname}
		default:
			continue
		}
		size += entryCost + len(name) + len(h.Linkname)
	}
	return o, errors.Join(errors.New("the template was not read to its end"), ctx.Err())
}

func (o *outline) Lstat(name string) (fs.FileInfo, error) {
	if o.work += stepCost + len(name); o.work > maxWork {
		return nil, errTooMuch
	}
	if h := o.entries[path.Clean(name)]; h != nil {
		o.work += len(h.Linkname)
		return h.FileInfo(), nil
	}
	return nil, fs.ErrNotExist
}

func (o *outline) Readlink(name string) (string, error) {
	return o.entries[path.Clean(name)].Linkname, nil
}

func (o *outline) resolve(name string) string {
	file, _ := securejoin.SecureJoinVFS("/", name, o) // a loop of links leads to no file
	return file
}

func (o *outline) Stat(name string) fs.FileInfo {
	info, _ := o.Lstat(o.resolve(name))
	return info
}

func (o *outline) Read(name string) string { return o.texts[o.resolve(name)] }

func (o *outline) TryRead(name string) (string, error) { return o.Read(name), nil }
