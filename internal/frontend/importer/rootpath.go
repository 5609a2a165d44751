package importer

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/internal/frontend/rootfs"
)

// checkRootPath refuses the directory rootfs beside a configuration that names another root: LXC would run that one. own: the
// configuration came with the root.
func checkRootPath(c *foreign.Container, root *rootfs.Root, source string, own bool) error {
	if c.Root.Value == "" || root.Layout() != rootfs.Beside {
		return nil
	}
	named := strings.TrimPrefix(strings.TrimPrefix(c.Root.Value, "dir:"), "btrfs:")
	beside := path.IsAbs(named) && path.Base(named) == "rootfs"
	if here, err := os.Stat(filepath.Join(source, "rootfs")); err == nil { // else it is an archive, and the name is one of another host
		if there, err := os.Stat(named); err == nil && os.SameFile(here, there) {
			return nil
		} else if err == nil {
			beside = false
		}
	}
	switch {
	case beside && path.Dir(path.Dir(path.Clean(named))) == "/var/lib/lxc":
	case beside || !own:
		c.Note(c.Root, "the files are those of the source; make sure that they are not an older copy of this root")
	default:
		return fmt.Errorf("its configuration names the root %.200q, so the directory rootfs beside it may be out of date; "+
			"import with --from, or give the directory where that root is mounted, and --conf", c.Root.Value)
	}
	return nil
}
