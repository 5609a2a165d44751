// Package tartree moves a directory tree into and out of a backup archive, and shifts its owners between the host's IDs and the container's.
// Package fstree says what a tree contains.
package tartree

import (
	"context"
	"io"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/unpack"
)

// Options say how a tree is packed or extracted.
type Options struct {
	Tree   string // the directory in the archive
	IDBase uint32 // host ID of the container's root; 0: owners are not shifted
	// Progress, which may be nil, is told how many bytes of content were packed since its last call.
	Progress func(bytes int64)
	// Omit, which may be nil, tells the entries that are not packed.
	Omit func(*fstree.Path) bool

	// These are for extracting, as in [unpack.Options].
	MaxBytes, MaxEntries uint64
	Omitted              *unpack.Omissions
	Mounts               []unpack.Mount
}

// IDs are the container's.
func (o Options) IDs() fstree.IDRange {
	if o.IDBase == 0 {
		return fstree.IDRange{}
	}
	return fstree.IDRange{Base: o.IDBase, Count: cluster.IDRange}
}

// Pack adds the tree at dir, which nobody may change meanwhile.
func Pack(ctx context.Context, w *backup.Writer, dir string, o Options) error {
	out := w.Tree(o.Tree)
	return walk(ctx, dir, o.IDBase, 0, o.Omit, func(e *fstree.Entry) error {
		e.Data = counted{ctx, e.Data, o.Progress}
		return out.Add(e)
	})
}

// walk visits a container's files, with their owners moved from one range of IDs to another.
func walk(ctx context.Context, dir string, from, to uint32, omit func(*fstree.Path) bool, visit func(*fstree.Entry) error) error {
	shift := fstree.Shift{From: Options{IDBase: from}.IDs(), To: to, Outside: func(uint32, string) (uint32, error) { return to + fstree.Nobody, nil }}
	return fstree.Walk(ctx, dir, fstree.WalkOptions{Privileged: from == 0, Omit: omit}, func(e *fstree.Entry) error {
		if e.IsDevice() {
			if err := fstree.CheckDevice(e.Mode, e.Major, e.Minor); err != nil {
				return err
			}
		}
		if err := shift.Apply(e); err != nil {
			return err
		}
		return visit(e)
	})
}

// counted reports what is read, and ends with the context.
type counted struct {
	ctx      context.Context
	from     io.Reader
	progress func(int64)
}

func (c counted) Read(b []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := c.from.Read(b)
	if c.progress != nil {
		c.progress(int64(n))
	}
	return n, err
}
