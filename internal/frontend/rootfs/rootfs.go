// Package rootfs reads a root file system in the forms in which they are published, and writes it as the tar that nodes unpack.
//
// The input is not trusted. Nothing is extracted under the names that it gives.
package rootfs

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// maxNesting bounds archives and compressions inside each other.
const maxNesting = 6

// visitor is called for each entry of an archive or directory.
type visitor = func(*fstree.Entry) error

// walker visits all entries. It can be called repeatedly.
type walker = func(visitor) error

// Root is an opened root file system.
type Root struct {
	ctx   context.Context
	temp  string
	limit int64 // of each temporary file, and of the root's content

	noPrograms bool

	names   *names
	walk    walker
	native  string // the file that walk reads, if it is in a format that nodes read
	survey  *survey
	guesses []string // see guessAccounts
	isRoot  bool     // the next source is the root itself
	layout  Layout
	prefix  string // of the root's entries: empty, or a directory and a slash
	ids     func(id uint32, group bool) uint32
}

// Options say how a root is read.
type Options struct {
	Limit      int64  // of its size, in bytes
	TempDir    string // default: TMPDIR, or /var/tmp
	NoPrograms bool   // refuse the formats that only another program reads
}

// Open is [Options.Open] with only a limit.
func Open(ctx context.Context, source string, stdin io.Reader, limit int64) (*Root, error) {
	return Options{Limit: limit}.Open(ctx, source, stdin)
}

// Open finds the root in a file, a directory or a pipe; "-" is stdin.
func (o Options) Open(ctx context.Context, source string, stdin io.Reader) (_ *Root, err error) {
	r := &Root{ctx: ctx, limit: o.Limit, noPrograms: o.NoPrograms}
	// Not /tmp, which is often in memory.
	if r.temp, err = os.MkdirTemp(cmp.Or(o.TempDir, os.Getenv("TMPDIR"), "/var/tmp"), "vzcluster-import-"); err != nil {
		return nil, fmt.Errorf("%w; set TMPDIR to a directory with free space", err)
	}
	defer func() {
		if err != nil {
			r.Close()
		}
	}()
	if source, err = r.seekable(source, stdin); err != nil {
		return nil, err
	}
	for range maxNesting {
		if source, err = r.unwrap(source); err != nil || source == "" {
			return r, err
		}
	}
	return nil, fmt.Errorf("more than %d archives or compressions inside each other; unpack it first", maxNesting)
}

// Close removes the temporary files.
func (r *Root) Close() { _ = os.RemoveAll(r.temp) }

// seekable copies a pipe into a temporary file.
func (r *Root) seekable(source string, stdin io.Reader) (string, error) {
	if source == "-" {
		return r.spool(stdin)
	}
	st, err := os.Stat(source)
	switch {
	case err != nil:
		return "", err
	case st.IsDir(), st.Mode().IsRegular():
		return source, nil
	case st.Mode()&fs.ModeNamedPipe == 0:
		return "", errors.New("not a regular file, a directory or a pipe")
	}
	f, err := os.Open(source)
	if err != nil {
		return "", err
	}
	defer f.Close()
	return r.spool(f)
}

// spool copies in to a temporary file, and returns its name.
func (r *Root) spool(in io.Reader) (string, error) {
	f, err := os.CreateTemp(r.temp, "")
	if err != nil {
		return "", err
	}
	n, err := io.Copy(f, io.LimitReader(contextReader{r.ctx, in}, r.limit+1))
	if err == nil && n > r.limit {
		err = r.tooLarge()
	}
	return f.Name(), errors.Join(err, f.Close())
}

func (r *Root) tooLarge() error {
	return fmt.Errorf("it holds more than the limit of %d MiB", r.limit>>20)
}

// unwrap looks at one file or directory. It either finds the root, or returns the file to look at next.
func (r *Root) unwrap(source string) (inner string, err error) {
	r.walk, r.native, r.names = nil, "", newNames()
	if inner, err = r.identify(source); err != nil || inner != "" {
		return inner, err
	}
	st, err := os.Stat(source)
	if err != nil {
		return "", err
	}
	if r.survey, err = r.scan(r.isRoot || st.IsDir() && isCalled(source, rootDir)); err != nil {
		return "", err
	}
	if kind := r.survey.imageKind(); kind != "" {
		r.isRoot = true
		return r.flatten(kind)
	}
	described := r.survey.config() != ""
	if err = r.survey.root.check(described, r.survey.program); err == nil {
		switch r.prefix = r.survey.root.dir; {
		case r.survey.vzdump:
			r.layout = Vzdump
		case described:
			r.layout = Beside
		case !r.isRoot && !st.IsDir():
			r.layout = Archive
		}
		return "", r.guessAccounts()
	}
	if member := r.survey.member(); member != "" && !r.survey.root.found {
		err = r.visit(member, func(content io.Reader) (err error) {
			in := bufio.NewReaderSize(content, headSize)
			head, _ := in.Peek(headSize) // most files are longer, some are not
			if s, ok := signatureOf(head); ok && s.convert == nil && !strings.Contains(member, ".tar") {
				return s.refusal() // before a whole disk is copied
			}
			inner, err = r.spool(in)
			return err
		})
	}
	return inner, err
}

// isCalled tells whether a directory has that name, as it is given or where that leads.
func isCalled(dir, name string) bool {
	dir, _ = filepath.Abs(dir)
	real, _ := filepath.EvalSymlinks(dir)
	return filepath.Base(dir) == name || filepath.Base(real) == name
}

// visit calls f with the content of the first regular file of that name.
func (r *Root) visit(name string, f func(io.Reader) error) error {
	errFound := errors.New("found")
	err := r.walk(func(e *fstree.Entry) error {
		if !e.IsRegular() || shallow(e.Path) != name {
			return nil
		}
		return cmp.Or(f(e.Content()), errFound)
	})
	if errors.Is(err, errFound) {
		return nil
	}
	return cmp.Or(err, fs.ErrNotExist)
}

// ReadFile returns a small file of the root. Links are not followed.
func (r *Root) ReadFile(name string, limit int64) ([]byte, error) {
	return r.read(r.prefix+name, limit)
}

// Layout says what the source has besides its root.
func (r *Root) Layout() Layout { return r.layout }

// Config returns the configuration of a [Vzdump] or [Beside]. For the other layouts the error is [fs.ErrNotExist].
func (r *Root) Config(limit int64) ([]byte, error) {
	if name := r.survey.config(); name != "" {
		return r.read(name, limit)
	}
	return nil, fs.ErrNotExist
}

// Owner is the user who owns the root's programs, as the source has it.
func (r *Root) Owner() uint32 { return r.survey.root.owner }

// MapIDs has [Root.Walk] translate IDs with f, and not guess how they were shifted.
func (r *Root) MapIDs(f func(id uint32, group bool) uint32) { r.ids = f }

func (r *Root) read(name string, limit int64) (data []byte, err error) {
	err = r.visit(name, func(content io.Reader) (err error) {
		if data, err = io.ReadAll(io.LimitReader(content, limit+1)); int64(len(data)) > limit {
			return fmt.Errorf("%s is larger than %d bytes", name, limit)
		}
		return err
	})
	return data, err
}

// HasInit tells whether the root has /sbin/init.
func (r *Root) HasInit() bool { return r.survey.root.init }

// Size is the size of its files together without their holes, in bytes.
func (r *Root) Size() int64 { return r.survey.bytes }

// Warnings says where a container will differ from the source, or may.
func (r *Root) Warnings() []string {
	warnings, relative := slices.Clone(r.guesses), r.relative()
	for _, p := range r.survey.refused {
		if p, inside := relative(p); inside && !inDev(p) {
			warnings = append(warnings, fmt.Sprintf("the device node %v is left out: a container may not have it", p))
		}
	}
	return warnings
}

// Walk visits the root's entries, with paths relative to it. Device nodes in /dev are left out, since the host provides them, and so are those
// of [Root.Warnings]. IDs are shifted back if the root is that of a container with a user namespace.
func (r *Root) Walk(visit func(*fstree.Entry) error) error {
	relative, unshift := r.relative(), fstree.Shift{From: fstree.IDRange{Base: r.survey.shift()}, Map: r.ids}
	devices := map[fstree.Path]fstree.Entry{} // that were left out
	return r.walk(func(e *fstree.Entry) error {
		var inside bool
		if e.Path, inside = relative(e.Path); !inside {
			return nil
		}
		if link := e.Link; link != nil {
			if e.Link, inside = relative(link); !inside || e.Link == nil {
				return fmt.Errorf("%v is a hard link to %v, which is outside of the root", e.Path, link)
			}
			if device, ok := devices[*e.Link]; ok {
				device.Path = e.Path
				*e = device
			}
		}
		if e.IsDevice() && e.Path != nil && (inDev(e.Path) || fstree.CheckDevice(e.Mode, e.Major, e.Minor) != nil) {
			devices[*e.Path] = *e
			return nil
		}
		if err := unshift.Apply(e); err != nil {
			return fmt.Errorf("%v: %w", e.Path, err)
		}
		return visit(e)
	})
}

func inDev(p *fstree.Path) bool { return strings.HasPrefix(shallow(p), "dev/") }

// relative returns a function that takes the prefix off a path, if it has it.
func (r *Root) relative() func(*fstree.Path) (*fstree.Path, bool) {
	below := fstree.Below(strings.TrimSuffix(r.prefix, "/"))
	return func(p *fstree.Path) (*fstree.Path, bool) { return below(p, false) }
}

// Template returns a file that nodes can unpack. That is the source itself if possible, so that its digest stays the same.
func (r *Root) Template() (string, error) {
	if r.native != "" && r.prefix == "" && !r.survey.irregular && !r.names.foreign && r.survey.shift() == 0 {
		return r.native, nil
	}
	f, err := os.CreateTemp(r.temp, "")
	if err != nil {
		return "", err
	}
	defer f.Close()
	zw, err := zstd.NewWriter(f, zstd.WithEncoderLevel(zstd.SpeedFastest))
	if err != nil {
		return "", err
	}
	return f.Name(), errors.Join(writeTar(contextWriter{r.ctx, zw}, false, r.Walk), zw.Close(), f.Close())
}

// shallow returns the text of a path that is short enough to be one that we look for, and else nothing.
func shallow(p *fstree.Path) string {
	if p.Depth() > 2*maxDepth {
		return ""
	}
	return p.Text()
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

// contextWriter stops writing when its context ends.
type contextWriter struct {
	ctx context.Context
	io.Writer
}

func (c contextWriter) Write(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.Writer.Write(p)
}
