package devdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
)

// AddNode makes a device node for the container's root, in the place of what has its name. The container may run.
func AddNode(dir string, n Node, mode, idBase uint32) error {
	root, err := os.OpenRoot(filepath.Join(dir, "dev"))
	if err != nil {
		return err
	}
	defer root.Close()
	if sub := path.Dir(n.Name); sub != "." {
		if err := guest.MakeMountPoint(root.Name(), "/"+sub, int(idBase)); err != nil {
			return fmt.Errorf("create /dev/%s: %w", n.Name, err)
		}
	}
	parent, err := root.OpenFile(path.Dir(n.Name), unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer parent.Close()
	at, name := int(parent.Fd()), path.Base(n.Name)
	if n.Block {
		mode |= unix.S_IFBLK
	} else {
		mode |= unix.S_IFCHR
	}
	_ = unix.Unlinkat(at, name, 0) // mknod reports what stays
	if err := unix.Mknodat(at, name, mode, int(unix.Mkdev(n.Major, n.Minor))); err != nil {
		return fmt.Errorf("create /dev/%s: %w", n.Name, err)
	}
	f, err := fstree.OpenFile(at, name, mode)
	if err != nil {
		return fmt.Errorf("create /dev/%s: %w", n.Name, err)
	}
	defer f.Close()
	return f.SetOwnerAndMode(idBase, idBase, mode)
}

// RemoveNode undoes [AddNode].
func RemoveNode(dir string, n Node) error {
	root, err := os.OpenRoot(filepath.Join(dir, "dev"))
	if err != nil {
		return err
	}
	defer root.Close()
	if err := root.Remove(n.Name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
