package application

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"
)

// HiddenData returns a directory in which the image keeps data, if a mount hides files there that were written after [Install].
func HiddenData(ctx context.Context, spec cluster.Spec, dir string) (string, error) {
	var made time.Time
	var hidden []string
	err := guestfs.Within(dir, 0, func(root *guestfs.Root) error {
		info := root.Stat(configFile)
		if info == nil {
			return nil
		}
		made = info.ModTime()
		image, _ := parseImage(root.Peek(configFile)) // as in DataInRoot
		for _, data := range image.Volumes {
			names := []string{""}
			if !spec.Mounts(data) {
				names = root.List(data)
			}
			for _, name := range names {
				if name = path.Join("/", data, name); spec.Mounts(name) {
					hidden = append(hidden, root.Resolve(name)+"/")
				}
			}
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	slices.Sort(hidden)
	searched := ""
	for _, name := range hidden {
		if searched != "" && strings.HasPrefix(name, searched) {
			continue
		}
		searched, name = name, path.Clean(name)
		if found, err := writtenSince(ctx, dir, name, made); err != nil {
			return "", err
		} else if found {
			return name, nil
		}
	}
	return "", nil
}

// writtenSince tells whether a file below a directory of a root, or the directory that it is in, was modified after a time.
func writtenSince(ctx context.Context, dir, name string, since time.Time) (found bool, err error) {
	root, err := fstree.OpenRoot(dir)
	if err != nil {
		return false, err
	}
	defer unix.Close(root)
	top, err := fstree.OpenBeneath(root, path.Join(".", name), unix.O_RDONLY|unix.O_DIRECTORY)
	if fstree.Gone(err) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer unix.Close(top)
	later := func(st unix.Stat_t) bool {
		modified := time.Unix(st.Mtim.Unix())
		return modified.After(since) && !modified.After(time.Unix(st.Ctim.Unix())) // an image's files may be dated in the future
	}
	err = fstree.Traverse(ctx, top, func(parent int, p *fstree.Path) (bool, error) {
		var file, in unix.Stat_t
		if err := errors.Join(unix.Fstatat(parent, p.Name(), &file, unix.AT_SYMLINK_NOFOLLOW), unix.Fstat(parent, &in)); err != nil {
			return false, err
		}
		isDir := file.Mode&unix.S_IFMT == unix.S_IFDIR
		if found = !isDir && (later(file) || later(in)); found {
			return false, fs.SkipAll
		}
		return isDir, nil
	}, nil)
	if found {
		return true, nil
	}
	return false, err
}
