package unpack

import (
	"archive/tar"
	"bufio"
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/vzcluster/vzcluster/internal/child"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/tarfile"
	"github.com/vzcluster/vzcluster/pkg/node/internal/helper"
)

// Archives are unpacked in a process with limits: what has to be kept of their directories has no other bound.

type order struct {
	Dir      string
	Options  plainOptions
	Rooms    fstree.Rooms
	Template bool // stdin is an archive, and not the records of [relay]
}

// plainOptions are [Options] for package gob.
type plainOptions struct {
	IDBase, IDRange           uint32
	MaxBytes, MaxEntries      uint64
	Privileged, Merged, Omits bool
	Mounts                    []Mount
}

// outcome has the omissions, and what an error says beside its text.
type outcome struct {
	Omitted int
	First   []omission
	Entry   string // of an [EntryError]
	Point   string // of a [MountError]
}

type omission struct{ Path, Why string }

var (
	kinds = []error{ErrNotTar, ErrTooLarge, ErrTooManyEntries, fstree.ErrNoRoom, fstree.ErrUnsupported, io.ErrUnexpectedEOF, tar.ErrHeader}

	unpackJob     = child.Job[order, outcome]{Name: "unpack", Work: work, Kinds: kinds, Program: program}
	decompressJob = child.Job[bool, bool]{Name: "decompress", Kinds: kinds, Work: func(_ bool, in io.Reader, out io.Writer) (bool, error) {
		plain, _, err := decompress(in)
		if err == nil {
			_, err = io.Copy(out, plain)
		}
		return true, err
	}}
)

func program() string {
	path, _ := helper.Path() // the launcher logs the reason
	return path
}

func init() {
	unpackJob.Serve()
	decompressJob.Serve()
}

func inProcess(ctx context.Context, dir string, o Options, template bool, in child.Streams) error {
	out, err := unpackJob.Run(ctx, order{Dir: dir, Rooms: fstree.RoomsOf(ctx), Template: template, Options: plainOptions{IDBase: o.IDBase, IDRange: o.IDRange,
		MaxBytes: o.MaxBytes, MaxEntries: o.MaxEntries, Privileged: o.Privileged, Merged: o.Merged, Omits: o.Omitted != nil, Mounts: o.Mounts}}, in)
	for _, x := range out.First {
		var p *fstree.Path
		if x.Path != "" {
			p = p.Join(x.Path)
		}
		o.Omitted.Add(&fstree.Error{Path: p, Err: errors.New(x.Why)})
	}
	if out.Omitted > 0 {
		o.Omitted.count += out.Omitted - len(out.First)
	}
	if out.Point != "" {
		err = &MountError{out.Point, err}
	}
	if out.Entry != "" {
		err = &EntryError{out.Entry, err}
	}
	return err
}

func work(in order, stdin io.Reader, _ io.Writer) (out outcome, err error) {
	p, omitted := in.Options, &Omissions{}
	u := &unpacker{template: in.Template, opt: Options{IDBase: p.IDBase, IDRange: p.IDRange, MaxBytes: p.MaxBytes, MaxEntries: p.MaxEntries,
		Privileged: p.Privileged, Merged: p.Merged, Mounts: p.Mounts}}
	if p.Omits {
		u.opt.Omitted = omitted
	}
	if ctx := fstree.WithRooms(context.Background(), in.Rooms); in.Template {
		err = u.archive(ctx, stdin, in.Dir)
	} else {
		err = u.run(ctx, newRelayed(stdin), in.Dir)
	}
	out.Omitted = omitted.count
	for _, e := range omitted.first {
		out.First = append(out.First, omission{e.Path.Text(), e.Err.Error()})
	}
	if e, ok := err.(*EntryError); ok {
		out.Entry, err = cmp.Or(e.Name, "."), e.Err
	}
	if e, ok := err.(*MountError); ok {
		out.Point, err = e.Point, e.Err
	}
	return out, err
}

// record is the header of an entry on its way to the process. The data of its extents follow it.
type record struct {
	Header    tar.Header // without its times
	Sec, Nsec int64
	Extents   []fstree.Extent
	End       bool // the source has ended well
}

const relayBuffer = 64 << 10

func relay(w io.Writer, from Source) error {
	out := bufio.NewWriterSize(w, relayBuffer)
	for records := gob.NewEncoder(out); ; {
		h, err := from.Next()
		if err == io.EOF {
			return cmp.Or(records.Encode(record{End: true}), out.Flush())
		}
		if err != nil {
			return err
		}
		e := fstree.Entry{Data: from}
		if s, ok := from.(tarfile.SparseSource); ok {
			e.Extents, e.Data = s.Sparse()
		} else if h.Typeflag == tar.TypeReg || h.Typeflag == tar.TypeGNUSparse {
			e.Extents = fstree.Whole(h.Size)
		}
		r := record{Header: *h, Sec: h.ModTime.Unix(), Nsec: int64(h.ModTime.Nanosecond()), Extents: e.Extents}
		r.Header.ModTime, r.Header.AccessTime, r.Header.ChangeTime, r.Header.Xattrs = time.Time{}, time.Time{}, time.Time{}, nil //lint:ignore SA1019 the records have them too
		if err := records.Encode(&r); err != nil {
			return err
		}
		if _, err := io.CopyN(out, e.Data, e.DataSize()); err != nil {
			return &EntryError{h.Name, fmt.Errorf("its content: %w", unexpected(err))}
		}
		if err := out.Flush(); err != nil { // the source may pause now
			return err
		}
	}
}

func unexpected(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// relayed is the [Source] that [relay] has read.
type relayed struct {
	io.LimitedReader
	records *gob.Decoder
	extents []fstree.Extent
}

func newRelayed(r io.Reader) *relayed {
	in := bufio.NewReaderSize(r, relayBuffer)
	return &relayed{LimitedReader: io.LimitedReader{R: in}, records: gob.NewDecoder(in)}
}

func (r *relayed) Next() (*tar.Header, error) {
	var next record
	_, err := io.CopyN(io.Discard, r, r.N)
	if err == nil {
		err = r.records.Decode(&next)
	}
	switch {
	case err != nil:
		return nil, unexpected(err)
	case next.End:
		return nil, io.EOF
	}
	next.Header.ModTime, r.extents = time.Unix(next.Sec, next.Nsec), next.Extents
	r.N = (&fstree.Entry{Extents: r.extents}).DataSize()
	return &next.Header, nil
}

func (r *relayed) Sparse() ([]fstree.Extent, io.Reader) { return r.extents, r }
