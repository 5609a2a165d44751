package rootfs

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/vzcluster/vzcluster/internal/child"
	"github.com/vzcluster/vzcluster/internal/fstree"
)

// visitor is called for each entry of an archive or directory.
type visitor = func(*fstree.Entry) error

// walker visits all entries. It can be called repeatedly.
type walker = func(visitor) error

// reader reads a source, in a process of its own.
type reader struct {
	state
	names  *names
	walk   walker
	native bool // walk reads a format that nodes read
	survey *survey
}

// open finds the root in s.Source.
func open(s state) (state, error) {
	r := &reader{state: s}
	if st, err := os.Stat(r.Source); err == nil && !st.IsDir() {
		child.Earn(st.Size())
	}
	for range maxNesting + 1 {
		inner, err := r.unwrap(r.Source)
		if err != nil {
			return state{}, err
		}
		if inner == "" {
			r.Earned, r.Passwd, r.Group = child.Earned(), "", ""
			return r.state, nil
		}
		r.Source = inner
	}
	return state{}, fmt.Errorf("more than %d archives or compressions inside each other; unpack it first", maxNesting)
}

// reopen returns the reader of a root that open has found.
func reopen(s state) (*reader, error) {
	child.Earn(s.Earned)
	r := &reader{state: s, names: newNames()}
	r.names.accounts.Guess = database(s.Accounts).id
	inner, err := r.identify(s.Source)
	if inner != "" {
		err = errors.New("it has changed while it was read")
	}
	return r, err
}

// unwrap looks at one file or directory. It either finds the root, or returns the file to look at next.
func (r *reader) unwrap(source string) (inner string, err error) {
	r.walk, r.native, r.names = nil, false, newNames()
	if inner, err = r.identify(source); err != nil || inner != "" {
		return inner, err
	}
	st, err := os.Stat(source)
	if err != nil {
		return "", err
	}
	if r.survey, err = r.scan(st.IsDir()); err != nil {
		return "", err
	}
	if kind := r.survey.imageKind(); kind != "" {
		r.IsRoot = true
		return r.flatten(kind)
	}
	if err = r.survey.root.check(r.survey.config() != "", r.survey.program); err == nil {
		return "", r.conclude(st.IsDir())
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

// conclude notes what the survey has found of the root.
func (r *reader) conclude(isDir bool) error {
	s := r.survey
	r.Prefix, r.Config, r.Owner, r.Init, r.Bytes = s.root.dir, s.config(), s.root.rootUser(), s.root.init, s.bytes
	switch {
	case s.vzdump:
		r.Layout, r.Firewall = Vzdump, s.firewall
	case r.Config != "":
		r.Layout = Beside
	case !r.IsRoot && !isDir:
		r.Layout = Archive
	}
	err := r.resolveAccounts()
	r.Native = r.native && r.Prefix == "" && !s.irregular && !r.names.foreign && r.shift() == 0
	relative := r.relative()
	for _, p := range s.refused {
		if p, inside := relative(p, false); inside && !inDev(p) {
			r.warn("the device node %v is left out: a container may not have it", p)
		}
	}
	return err
}

func (r *reader) warn(format string, args ...any) {
	if len(r.Warnings) < maxWarnings {
		r.Warnings = append(r.Warnings, fmt.Sprintf(format, args...))
	} else if len(r.Warnings) == maxWarnings {
		r.Warnings = append(r.Warnings, "there are more warnings of this kind")
	}
}

// visit calls f with the content of the first regular file of that name.
func (r *reader) visit(name string, f func(io.Reader) error) error {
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

func (r *reader) read(name string, limit int64) (data []byte, err error) {
	err = r.visit(name, func(content io.Reader) (err error) {
		if data, err = io.ReadAll(io.LimitReader(content, limit+1)); int64(len(data)) > limit {
			return fmt.Errorf("%s is larger than %d bytes", name, limit)
		}
		return err
	})
	return data, err
}

// walkRoot is [Root.Walk] with the IDs of the source.
func (r *reader) walkRoot(visit visitor) error {
	relative := r.relative()
	devices := map[fstree.Path]fstree.Entry{} // that were left out
	return r.walk(func(e *fstree.Entry) error {
		var inside bool
		if e.Path, inside = relative(e.Path, e.IsDir()); !inside {
			return nil
		}
		if link := e.Link; link != nil {
			if e.Link, inside = relative(link, false); !inside || e.Link == nil {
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
		return visit(e)
	})
}

func inDev(p *fstree.Path) bool { return strings.HasPrefix(shallow(p), "dev/") }

// relative returns a function that takes the prefix off a path, if it has it.
func (r *reader) relative() func(p *fstree.Path, isDir bool) (*fstree.Path, bool) {
	return fstree.Below(strings.TrimSuffix(r.Prefix, "/"))
}

// shallow returns the text of a path that is short enough to be one that we look for, and else nothing.
func shallow(p *fstree.Path) string {
	if p.Depth() > 2*maxDepth {
		return ""
	}
	return p.Text()
}
