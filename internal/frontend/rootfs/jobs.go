package rootfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/klauspost/compress/zstd"

	"github.com/vzcluster/vzcluster/internal/child"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// state is what the processes that read one source share. The first one fills it.
type state struct {
	Options        // TempDir is the source's own
	Source  string // the file or directory; in the end, the innermost one
	IsRoot  bool   // it is known to be the root itself

	Earned   int64 // see [child.Earn]
	Layout   Layout
	Prefix   string // of the root's entries: empty, or a directory and a slash
	Config   string // the name of the layout's
	Firewall bool
	Owner    uint32
	Init     bool
	Bytes    int64
	Native   bool               // nodes read Source as it is
	Accounts map[account]uint32 // the names in ACLs that no owner has before them
	Warnings []string
	Image    *cluster.Image
}

// pass asks for a further one over a source.
type pass struct {
	State state
	Data  bool   // of a walk: with the content of files
	Name  string // of a file to read
	Limit int64  // of its size
}

var (
	openJob     = child.Job[state, state]{Name: "survey", Work: func(s state, _ io.Reader, _ io.Writer) (state, error) { return open(s) }}
	readJob     = passJob("read", func(r *reader, p pass, _ io.Writer) ([]byte, error) { return r.read(p.Name, p.Limit) })
	walkJob     = passJob("walk", func(r *reader, p pass, w io.Writer) (bool, error) { return true, writeEntries(w, p.Data, r.walkRoot) })
	templateJob = passJob("convert", func(r *reader, _ pass, _ io.Writer) (string, error) { return r.template() })
)

func init() {
	openJob.Serve()
	readJob.Serve()
	walkJob.Serve()
	templateJob.Serve()
}

func passJob[Out any](name string, work func(*reader, pass, io.Writer) (Out, error)) child.Job[pass, Out] {
	return child.Job[pass, Out]{Name: name, Kinds: []error{fs.ErrNotExist}, Work: func(p pass, _ io.Reader, stdout io.Writer) (out Out, err error) {
		r, err := reopen(p.State)
		if err != nil {
			return out, err
		}
		return work(r, p, stdout)
	}}
}

// spool copies in to a temporary file, and returns its name.
func (s *state) spool(in io.Reader) (string, error) {
	f, err := os.CreateTemp(s.TempDir, "")
	if err != nil {
		return "", err
	}
	room := roomIn(s.TempDir)
	n, err := io.Copy(f, io.LimitReader(in, min(s.Limit, room)+1))
	switch {
	case err != nil:
	case n > s.Limit:
		err = s.tooLarge()
	case n > room:
		err = fmt.Errorf("it needs more room than %s has (%d MiB); set TMPDIR to a larger disk, or give it as a tar without compression", filepath.Dir(s.TempDir), room>>20)
	}
	return f.Name(), errors.Join(err, f.Close())
}

func (s *state) tooLarge() error {
	return fmt.Errorf("it holds more than the limit of %d MiB", s.Limit>>20)
}

// shift is the host id of the root user, if the files come from a container with a user namespace.
func (s *state) shift() uint32 {
	if s.Owner >= cluster.IDRange {
		return s.Owner
	}
	return 0
}

// unshifted gives visit the IDs that the guest has seen. ids may be nil.
func (s *state) unshifted(ids func(uint32, bool) uint32, visit visitor) visitor {
	unshift := fstree.Shift{From: fstree.IDRange{Base: s.shift()}, Map: ids}
	return func(e *fstree.Entry) error {
		if err := unshift.Apply(e); err != nil {
			return fmt.Errorf("%v: %w", e.Path, err)
		}
		return visit(e)
	}
}

// template writes the root as nodes read it, and returns that file.
func (r *reader) template() (string, error) {
	f, err := os.CreateTemp(r.TempDir, "")
	if err != nil {
		return "", err
	}
	defer f.Close()
	zw, err := zstd.NewWriter(f, zstd.WithEncoderLevel(zstd.SpeedFastest))
	if err != nil {
		return "", err
	}
	err = writeTar(zw, false, func(visit visitor) error { return r.walkRoot(r.unshifted(nil, visit)) })
	return f.Name(), errors.Join(err, zw.Close(), f.Close())
}
