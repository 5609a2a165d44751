// Package storage keeps the volumes of containers, of which the root is the first. Its drivers are a directory and an image on the node's
// own disk, and shared storage.
//
// A volume is one entry below the private directory: a directory, or a symbolic link into a mounted image or to shared storage. It can be renamed
// atomically while it is in use, and its files can be reached through it. Remove it with [Store.Remove]: os.RemoveAll would leave an
// image behind.
//
//	.images/ID.img       an ext4 image
//	.images/ID/          where it is mounted; the link leads to root/ in it, and so dangles while it is not
//	.templates/DIGEST/   an unpacked template that new roots share their blocks with
package storage

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
)

// Driver is one way of keeping a volume, which its methods call a root. Calls for one root must not overlap, but for Usage.
type Driver interface {
	// Create makes an empty, mounted root at path, which must not exist. After an error, Remove what it has made.
	Create(ctx context.Context, path string, d cluster.Disk) error
	// Mount makes the root's files reachable, if they are not, and returns their directory, which is no symbolic link.
	Mount(ctx context.Context, path string) (string, error)
	// Resize changes the limits of a root that may be in use. The error wraps [ErrOffline] if only a copy can have them.
	Resize(ctx context.Context, path string, d cluster.Disk) error
	// Usage asks the file system, which is cheap. ok is false if that does not account for the root.
	Usage(path string) (u Usage, ok bool)
	// Remove removes the root with its files.
	Remove(path string) error
	// Commit gives a staged volume its place at path. It may be repeated, and the new name is not durable yet.
	Commit(ctx context.Context, staged Volume, path string) error
	// Place is the entry that another tree has to be renamed to, to take the place of the root's files.
	Place(path string) (string, error)
	// Home is a directory on the file system that the root takes its space from.
	Home() string
	// Disks lists the block devices that I/O limits apply to: see [Disks].
	Disks(path string) []string
}

// ErrOffline says that a root cannot be changed in place.
var ErrOffline = errors.New("the container must be stopped for this")

// Usage is what a root occupies, and the limits that are enforced; 0 is none.
type Usage struct {
	Bytes, MaxBytes   uint64
	Inodes, MaxInodes uint64 // Inodes is 0 if they are not counted
}

// Store has the roots below one directory.
type Store struct {
	cfg       hostconfig.Config
	dirs      *dirDriver
	images    *imageDriver
	templates templates
}

// Open probes the file system of the private directory.
func Open(private string, cfg hostconfig.Config) (*Store, error) {
	s := &Store{cfg: cfg, dirs: &dirDriver{local{private}, probeQuota(private)}, images: &imageDriver{local: local{private}, base: filepath.Join(private, ".images")}}
	s.templates.base, s.templates.reflinks = filepath.Join(private, ".templates"), canReflink(private)
	return s, os.MkdirAll(s.images.base, 0o700)
}

// Quota names what limits directories: project or qgroup; empty if nothing does.
func (s *Store) Quota() string {
	if s.dirs.quota == nil {
		return ""
	}
	return s.dirs.quota.name()
}

// Driver returns the driver of a layout.
func (s *Store) Driver(l cluster.Layout) Driver {
	if l == cluster.LayoutImage {
		return s.images
	}
	return s.dirs
}

// LayoutOf tells the layout that a root has on the disk.
func (s *Store) LayoutOf(path string) cluster.Layout {
	if _, ok := imageID(path); ok {
		return cluster.LayoutImage
	}
	return cluster.LayoutDir
}

// Of returns the driver of an existing root.
func (s *Store) Of(path string) Driver { return s.Driver(s.LayoutOf(path)) }

// Present tells whether a root is there, with the file of its image. It does not look at shared storage.
func (s *Store) Present(path string) bool {
	if _, isImage := imageID(path); isImage {
		to, _ := os.Readlink(path)
		path = filepath.Dir(to) + ".img"
	}
	_, err := os.Lstat(path)
	return err == nil
}

// Remove removes a root of any layout, if it exists. Of a link to shared storage it removes only the link, unless the files were never published.
func (s *Store) Remove(path string) error {
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if stage, ok := sharedStage(path); ok {
		if err := fstree.RemoveAll(stage); err != nil {
			return err
		}
	}
	return s.Of(path).Remove(path)
}
