package rootsync

import (
	"fmt"
	"strings"
	"sync"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// maxPath bounds the text of a path on the wire, in bytes. A longer path is relative to a shortcut.
const maxPath = 4096

// CheckPath refuses everything that is not a plain relative path. Names may hold any bytes but '/' and NUL.
func CheckPath(path string) error {
	if path == "" || len(path) > maxPath {
		return fmt.Errorf("path of %d bytes", len(path))
	}
	for name := range strings.SplitSeq(path, "/") {
		if err := fstree.CheckName(name); err != nil {
			return fmt.Errorf("path %q: %w", path, err)
		}
	}
	return nil
}

// directories has the paths that a receiver has heard of.
type directories struct {
	index     fstree.Index
	shortcuts sync.Map // *fstree.Path by number
}

// parse returns the path that an entry gives by a shortcut, which may be 0, and a text.
func (d *directories) parse(p *fstree.Parser, shortcut uint32, text []byte, isDir bool) (*fstree.Path, error) {
	var base *fstree.Path
	if shortcut != 0 {
		dir, ok := d.shortcuts.Load(shortcut)
		if !ok {
			return nil, fmt.Errorf("shortcut %d is not known", shortcut)
		}
		base = dir.(*fstree.Path)
	}
	if len(text) > maxPath {
		return nil, fmt.Errorf("path of %d bytes", len(text))
	}
	p.Index = &d.index
	return p.Parse(base, string(text), isDir)
}

func ignoreGone(err error) error {
	if fstree.Gone(err) {
		return nil
	}
	return err
}
