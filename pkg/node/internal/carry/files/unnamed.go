package files

import (
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/internal/census"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// UnnamedAttributes is the unit for the extended attributes and ACLs of open files without a name. One made by O_TMPFILE may yet get one.
type UnnamedAttributes struct {
	Xattrs map[carry.Ref]map[string][]byte
}

// Name implements [carry.Unit].
func (*UnnamedAttributes) Name() string { return "unnamed-attributes" }

func eachUnnamed(g *carry.Guest, visit func(carry.File) error) error {
	return g.EachFile("/", func(f carry.File) error {
		var st unix.Stat_t
		if !strings.HasSuffix(f.Link, " (deleted)") || unix.Stat(f.Path(), &st) != nil || st.Nlink > 0 || st.Mode&unix.S_IFMT != unix.S_IFREG {
			return nil
		}
		return visit(f)
	})
}

// Count implements [carry.Counter].
func (*UnnamedAttributes) Count(g *carry.Guest, c *census.Counts) error {
	return eachUnnamed(g, func(f carry.File) error { return carry.CountXattrs(c, f.Path()) })
}

// Save implements [carry.Saver].
func (u *UnnamedAttributes) Save(g *carry.Guest) error {
	u.Xattrs = map[carry.Ref]map[string][]byte{}
	return eachUnnamed(g, func(f carry.File) error {
		all, err := readXattrs(f.Path())
		if len(all) > 0 {
			u.Xattrs[f.Ref()] = all
			g.Require(u, "extended attributes of deleted files")
		}
		return err
	})
}

// Restore implements [carry.Restorer].
func (u *UnnamedAttributes) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Held {
		return nil
	}
	for ref, all := range u.Xattrs {
		f, err := g.File(ref)
		if err == nil {
			err = writeXattrs(f.Path(), all)
		}
		if err != nil {
			return fmt.Errorf("%v: %w", ref, err)
		}
	}
	return nil
}
