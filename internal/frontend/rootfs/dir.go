package rootfs

import (
	"context"
	"io"
	"os"
	"slices"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// WriteDir writes a directory as an archive that any tar extracts. It has no sockets.
func WriteDir(w io.Writer, dir string) error {
	return writeTar(w, true, dirWalker(dir, ""))
}

// dirWalker reads a directory. It leaves out the directory skip, and what is mounted on a root's proc, sys, dev and run.
func dirWalker(dir, skip string) walker {
	return func(visit visitor) error {
		o := fstree.WalkOptions{Privileged: true, Mount: func(p *fstree.Path) bool {
			return p.Depth() > 1 || !slices.Contains([]string{"proc", "sys", "dev", "run"}, p.Name())
		}}
		if fi, err := os.Stat(skip); err == nil {
			o.Skip = fi
		}
		return fstree.Walk(context.Background(), dir, o, visit)
	}
}
