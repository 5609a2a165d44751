package copies

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// CheckDisk refuses new files while the roots' own disk is not mounted, since mounting it would hide them. It notes a disk that is.
// It also refuses a disk that cannot keep all names apart.
func (s *Store) CheckDisk() error {
	if err := fstree.CheckFolding(s.PrivateDir()); err != nil {
		return fmt.Errorf("on node %s, %w", s.cfg.Node, err)
	}
	marker := filepath.Join(s.cfg.DataDir, "lib", "private-is-mounted")
	mounted, _ := mountinfo.Mounted(s.PrivateDir()) // what cannot be read is not
	if mounted == sys.Exists(marker) {
		return nil
	}
	rootless := slices.ContainsFunc(entries(s.ConfDir(), "*.json"), func(file string) bool {
		return !sys.Exists(s.RootDir(strings.TrimSuffix(filepath.Base(file), ".json")))
	})
	switch {
	case !mounted:
		return fmt.Errorf("the disk of %s is not mounted on node %s; mount it or its replacement, or remove %s to do without", s.PrivateDir(), s.cfg.Node, marker)
	case !rootless: // else this mount hides the roots
		return durable.Mark(marker)
	}
	return nil
}
