package template

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"os"

	"github.com/zeebo/blake3"

	"github.com/vzcluster/vzcluster/internal/frontend/rootfs"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/kind"
)

// maxContent is the limit of 'template import' too.
const maxContent = 16 << 30

// archive is a source in the form that nodes read.
type archive struct {
	root           *rootfs.Root
	file           string
	source, digest string // the digests before and after the conversion
}

func open(ctx context.Context, c *kind.Call, source string) (a archive, err error) {
	if a.source, err = digestOf(source); err != nil {
		return a, kind.In("source", err)
	}
	if a.root, err = rootfs.Open(ctx, source, nil, maxContent); err != nil {
		return a, kind.In("source", fmt.Errorf("%s: %w", source, err))
	}
	c.Warn("Template from "+source, a.root.Warnings()...)
	if a.file, err = a.root.Template(); err == nil {
		a.digest, err = digestOf(a.file)
	}
	if err != nil {
		a.close()
	}
	return a, kind.In("source", err)
}

func (a archive) close() { a.root.Close() }

func (a archive) upload(ctx context.Context, c *kind.Call, name string) error {
	f, err := os.Open(a.file)
	if err != nil {
		return err
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return err
	}
	t, err := c.ImportImage(ctx, name, f, st.Size(), a.root.Image())
	if err == nil {
		c.Notes[noteOrigin] = origin(a.source, t.Digest)
	}
	return err
}

func digestOf(file string) (string, error) {
	if st, err := os.Stat(file); err != nil {
		return "", err
	} else if !st.Mode().IsRegular() {
		return "", fmt.Errorf("%s is not a regular file; pack it with tar", file)
	}
	f, err := os.Open(file)
	if err != nil {
		return "", err
	}
	defer f.Close()
	sum := blake3.New()
	_, err = io.Copy(sum, f)
	return hex.EncodeToString(sum.Sum(nil)), err
}
