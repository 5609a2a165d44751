// Package rootfs reads a root file system in the forms in which they are published, and writes it as the tar that nodes unpack.
//
// The input is not trusted. Nothing is extracted under the names that it gives, and each pass over it runs in a process with limits: see
// package child. The caller's process gets only what the limits of this package bound.
package rootfs

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/vzcluster/vzcluster/internal/child"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Options say how a root is read.
type Options struct {
	Limit      int64  // of its size, in bytes
	TempDir    string // default: TMPDIR, or /var/tmp
	NoPrograms bool   // refuse the formats that only another program reads
	// Passwd and Group are those files of the host that has made the archive, for the names in its ACLs.
	Passwd, Group string
}

// Root is an opened root file system.
type Root struct {
	ctx    context.Context
	source *os.File // nil for stdin
	state  state
	ids    func(id uint32, group bool) uint32
}

// Open is [Options.Open] with only a limit.
func Open(ctx context.Context, source string, stdin io.Reader, limit int64) (*Root, error) {
	return Options{Limit: limit}.Open(ctx, source, stdin)
}

// Open finds the root in a file, a directory or a pipe; "-" is stdin.
func (o Options) Open(ctx context.Context, source string, stdin io.Reader) (_ *Root, err error) {
	// Not /tmp, which is often in memory.
	if o.TempDir, err = os.MkdirTemp(cmp.Or(o.TempDir, os.Getenv("TMPDIR"), "/var/tmp"), "vzcluster-import-"); err != nil {
		return nil, fmt.Errorf("%w; set TMPDIR to a directory with free space", err)
	}
	r := &Root{ctx: ctx, state: state{Options: o}}
	if err = r.locate(source, stdin); err == nil {
		r.state, err = openJob.Run(ctx, r.state, child.Streams{})
	}
	if err != nil {
		r.source.Close()
		_ = os.RemoveAll(o.TempDir)
		return nil, err
	}
	return r, nil
}

// Close removes the temporary files.
func (r *Root) Close() {
	r.source.Close()
	_ = os.RemoveAll(r.state.TempDir)
}

// Layout says what the source has besides its root.
func (r *Root) Layout() Layout { return r.state.Layout }

// Config returns the configuration of a [Vzdump] or [Beside]. For the other layouts the error is [fs.ErrNotExist].
func (r *Root) Config(limit int64) ([]byte, error) {
	if r.state.Config == "" {
		return nil, fs.ErrNotExist
	}
	return readJob.Run(r.ctx, pass{State: r.state, Name: r.state.Config, Limit: limit}, child.Streams{})
}

// Firewall returns the container's rules in a [Vzdump]; nil if it has no file for them.
func (r *Root) Firewall(limit int64) ([]byte, error) {
	if !r.state.Firewall {
		return nil, nil
	}
	text, err := r.ReadFile(vzdumpFirewall, limit)
	return append([]byte{}, text...), err
}

// ReadFile returns a small file of the root. Links are not followed.
func (r *Root) ReadFile(name string, limit int64) ([]byte, error) {
	return readJob.Run(r.ctx, pass{State: r.state, Name: r.state.Prefix + name, Limit: limit}, child.Streams{})
}

// Owner is the guest's root as the source has it, judged by who owns its programs and /etc.
func (r *Root) Owner() uint32 { return r.state.Owner }

// MapIDs has [Root.Walk] translate IDs with f, and not guess how they were shifted.
func (r *Root) MapIDs(f func(id uint32, group bool) uint32) { r.ids = f }

// HasInit tells whether the root has /sbin/init.
func (r *Root) HasInit() bool { return r.state.Init }

// Image returns how the root asks to be run; nil unless it is that of a container image.
func (r *Root) Image() *cluster.Image { return r.state.Image.Clone() }

// Size is the size of its files together without their holes, in bytes.
func (r *Root) Size() int64 { return r.state.Bytes }

// Warnings says where a container will differ from the source, or may.
func (r *Root) Warnings() []string { return slices.Clone(r.state.Warnings) }

// Walk visits the root's entries, with paths relative to it. Device nodes in /dev are left out, since the host provides them, and so are those
// of [Root.Warnings]. IDs are shifted back if the root is that of a container with a user namespace.
func (r *Root) Walk(visit func(*fstree.Entry) error) error { return r.walk(true, visit) }

// List is a faster [Root.Walk] for entries whose Data are not read.
func (r *Root) List(visit func(*fstree.Entry) error) error { return r.walk(false, visit) }

func (r *Root) walk(data bool, visit visitor) error {
	_, err := walkJob.Run(r.ctx, pass{State: r.state, Data: data}, child.Streams{Drain: func(in io.Reader) error {
		return readEntries(contextReader{r.ctx, in}, data, r.state.unshifted(r.ids, visit))
	}})
	return err
}

// Template returns a file that nodes can unpack. That is the source itself if possible, so that its digest stays the same.
func (r *Root) Template() (string, error) {
	if r.state.Native {
		return r.state.Source, nil
	}
	return templateJob.Run(r.ctx, pass{State: r.state}, child.Streams{})
}

// contextReader stops reading when its context ends.
type contextReader struct {
	ctx context.Context
	io.Reader
}

func (c contextReader) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.Reader.Read(p)
}
