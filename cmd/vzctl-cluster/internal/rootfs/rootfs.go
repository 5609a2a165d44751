// Package rootfs reads a root file system in the forms in which they are published, and writes it as the tar that nodes unpack.
//
// The input is not trusted. Nothing is extracted under the names that it gives.
package rootfs

import (
	"archive/tar"
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"

	"github.com/klauspost/compress/zstd"
)

// maxNesting bounds archives and compressions inside each other.
const maxNesting = 6

// visitor is called for each entry of an archive or directory.
type visitor = func(*tar.Header, io.Reader) error

// walker visits all entries. It can be called repeatedly.
type walker = func(visitor) error

// Root is an opened root file system.
type Root struct {
	ctx   context.Context
	temp  string
	limit int64 // of each temporary file, and of the root's content

	walk   walker
	native string // the file that walk reads, if it is in a format that nodes read
	survey *survey
	prefix string // of the root's entries: empty, or a directory and a slash
}

// Open finds the root in a file, a directory or a pipe; "-" is stdin. limit bounds its size in bytes.
func Open(ctx context.Context, source string, stdin io.Reader, limit int64) (_ *Root, err error) {
	r := &Root{ctx: ctx, limit: limit}
	// Not /tmp, which is often in memory.
	if r.temp, err = os.MkdirTemp(cmp.Or(os.Getenv("TMPDIR"), "/var/tmp"), "vzcluster-import-"); err != nil {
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
	r.walk, r.native = nil, ""
	if inner, err = r.identify(source); err != nil || inner != "" {
		return inner, err
	}
	if r.survey, err = r.scan(); err != nil {
		return "", err
	}
	if kind := r.survey.imageKind(); kind != "" {
		return r.flatten(kind)
	}
	if r.prefix, err = r.survey.root(); !errors.Is(err, errNoRoot) {
		return "", err
	}
	if member := r.survey.member(); member != "" {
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

// visit calls f with the content of the first regular file of that name.
func (r *Root) visit(name string, f func(io.Reader) error) error {
	errFound := errors.New("found")
	err := r.walk(func(h *tar.Header, content io.Reader) error {
		if h.Typeflag != tar.TypeReg || clean(h.Name) != name {
			return nil
		}
		return cmp.Or(f(content), errFound)
	})
	if errors.Is(err, errFound) {
		return nil
	}
	return cmp.Or(err, fs.ErrNotExist)
}

// ReadFile returns a small file of the root. Links are not followed.
func (r *Root) ReadFile(name string, limit int64) (data []byte, err error) {
	err = r.visit(r.prefix+name, func(content io.Reader) (err error) {
		if data, err = io.ReadAll(io.LimitReader(content, limit+1)); int64(len(data)) > limit {
			return fmt.Errorf("%s is larger than %d bytes", name, limit)
		}
		return err
	})
	return data, err
}

// HasInit tells whether the root has /sbin/init.
func (r *Root) HasInit() bool { return r.survey.inits[r.prefix] }

// Size is the size of its files together, in bytes.
func (r *Root) Size() int64 { return r.survey.bytes }

// Walk visits the root's entries, with names relative to it. Device nodes are left out, since the host makes a container's /dev.
// Owners are shifted back if the root is that of a container with a user namespace.
func (r *Root) Walk(visit func(*tar.Header, io.Reader) error) error {
	shift := r.survey.shift(r.prefix)
	return r.walk(func(h *tar.Header, content io.Reader) error {
		name, inside := r.relative(h.Name)
		if !inside || isDevice(h) || h.Typeflag == tar.TypeXGlobalHeader {
			return nil
		}
		out := &tar.Header{Typeflag: h.Typeflag, Name: name, Linkname: h.Linkname, Size: h.Size, Mode: h.Mode, ModTime: h.ModTime,
			Uid: unshift(h.Uid, shift), Gid: unshift(h.Gid, shift), PAXRecords: xattrs(h), Format: tar.FormatPAX}
		switch h.Typeflag {
		case tar.TypeLink:
			if out.Linkname, inside = r.relative(h.Linkname); !inside {
				return fmt.Errorf("%s is a hard link to %s, which is outside of the root", h.Name, h.Linkname)
			}
			if r.survey.devices[clean(h.Linkname)] {
				return nil
			}
		case tar.TypeGNUSparse:
			out.Typeflag = tar.TypeReg
		}
		return visit(out, content)
	})
}

func (r *Root) relative(name string) (string, bool) {
	if name = clean(name); name+"/" == r.prefix {
		return ".", true
	}
	return strings.CutPrefix(name, r.prefix)
}

// Template returns a file that nodes can unpack. That is the source itself if possible, so that its digest stays the same.
func (r *Root) Template() (string, error) {
	if r.native != "" && r.prefix == "" && !r.survey.irregular && r.survey.shift("") == 0 {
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
	return f.Name(), errors.Join(writeTar(zw, r.Walk), zw.Close(), f.Close())
}

// writeTar writes all entries as one archive. After an error the archive has no end marker.
func writeTar(w io.Writer, walk walker) error {
	tw := tar.NewWriter(w)
	err := walk(func(h *tar.Header, content io.Reader) error {
		if err := tw.WriteHeader(h); err != nil || h.Typeflag != tar.TypeReg {
			return err
		}
		if _, err := io.CopyN(tw, content, h.Size); err != nil {
			return fmt.Errorf("%s: %w", h.Name, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return tw.Close()
}

// clean makes the name of an entry relative; the top is ".".
func clean(name string) string { return path.Clean(strings.TrimLeft(name, "/")) }

func isDevice(h *tar.Header) bool { return h.Typeflag == tar.TypeChar || h.Typeflag == tar.TypeBlock }

const paxXattr = "SCHILY.xattr."

func xattrs(h *tar.Header) map[string]string {
	out := map[string]string{}
	for k, v := range h.PAXRecords {
		if strings.HasPrefix(k, paxXattr) {
			out[k] = v
		}
	}
	return out
}

func unshift(id, by int) int {
	if id >= by {
		return id - by
	}
	return id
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
