package fstree

import (
	"errors"
	"fmt"
	"strings"
	"sync"
)

// MaxEntries is how many entries a tree may have when it is migrated or restored, unless the container's own limit is higher.
const MaxEntries = 20 << 20

// Index gives each directory one [Path]. It is safe for concurrent use.
type Index struct {
	// Max raises the bound on the number of directories above [MaxEntries].
	Max int
	// Admit, which may be nil, is asked for each new directory.
	Admit func(name string) error

	mu   sync.Mutex
	dirs map[indexKey]*Path
}

type indexKey struct {
	parent *Path
	name   string
}

// Dir returns the path of the directory name in parent.
func (x *Index) Dir(parent *Path, name string) (*Path, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if p := x.dirs[indexKey{parent, name}]; p != nil {
		return p, nil
	}
	if x.dirs == nil {
		x.dirs = map[indexKey]*Path{}
	}
	if limit := max(x.Max, MaxEntries); len(x.dirs) >= limit {
		return nil, fmt.Errorf("more than %d directories", limit)
	}
	if x.Admit != nil {
		if err := x.Admit(name); err != nil {
			return nil, err
		}
	}
	p := parent.Join(strings.Clone(name))
	x.dirs[indexKey{parent, p.name}] = p
	return p, nil
}

// CheckName refuses what is not the name of one entry. A name may hold any bytes but '/' and NUL.
func CheckName(name string) error {
	switch {
	case name == "" || name == "." || name == "..":
		return fmt.Errorf("forbidden name %q", name)
	case len(name) > MaxName:
		return fmt.Errorf("name of %d bytes", len(name))
	case strings.ContainsAny(name, "\x00/"):
		return errors.New("name with a NUL byte or a slash")
	}
	return nil
}

// Parser turns text into paths. It is fastest when each is near the one before.
type Parser struct {
	Index *Index

	base, dir *Path  // of the last call
	prefix    string // dir below base, with a slash at its end
}

// Parse returns the path of text below base. It refuses everything but a plain relative path. isDir says that it is a directory's.
func (r *Parser) Parse(base *Path, text string, isDir bool) (*Path, error) {
	if base != r.base {
		r.base, r.dir, r.prefix = base, base, ""
	}
	if !strings.HasPrefix(text, r.prefix) || len(text) == len(r.prefix) {
		same := 0
		for same < len(text)-1 && same < len(r.prefix) && text[same] == r.prefix[same] {
			same++
		}
		same = strings.LastIndexByte(r.prefix[:same], '/') + 1
		for range strings.Count(r.prefix[same:], "/") {
			r.dir = r.dir.parent
		}
		r.prefix = r.prefix[:same]
	}
	for {
		name, _, more := strings.Cut(text[len(r.prefix):], "/")
		if err := CheckName(name); err != nil {
			return nil, err
		}
		if !more && !isDir {
			return r.dir.Join(strings.Clone(name)), nil
		}
		p, err := r.Index.Dir(r.dir, name)
		if err != nil || !more {
			return p, err
		}
		r.dir, r.prefix = p, text[:len(r.prefix)+len(name)+1]
	}
}
