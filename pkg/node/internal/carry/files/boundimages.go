package files

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	criu_core "github.com/checkpoint-restore/go-criu/v7/crit/images/criu-core"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	file_lock "github.com/checkpoint-restore/go-criu/v7/crit/images/file-lock"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/hostpath"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/mounts"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// BoundImages is what CRIU's images tell of the files in bind mounts, for a snapshot that was saved without the unit [Bound].
type BoundImages struct {
	frozen time.Time
	files  []imagedFile
}

type imagedFile struct {
	place
	size  *uint64 // CRIU insists on it
	owned bool    // see [boundFile]
}

// IsBoundImage tells whether [ReadBoundImages] needs the image of this name.
func IsBoundImage(name string) bool {
	kind, _, _ := strings.Cut(strings.TrimSuffix(name, ".img"), "-")
	return slices.Contains([]string{"files", "remap", "mountpoints", "filelocks", "ids", "fdinfo"}, kind)
}

// ReadBoundImages needs the images with their modification times, which are within the freeze.
func ReadBoundImages(images string, binds []cluster.Bind) (*BoundImages, error) {
	name := filepath.Join(images, "files.img")
	written, statErr := os.Stat(name)
	files, filesErr := criuimg.Open(name, &fdinfo.FileEntry{})
	tables, tablesErr := mounts.ReadTables(images)
	deleted, deletedErr := deletedFiles(images)
	locked, lockedErr := lockedFiles(images)
	if err := errors.Join(statErr, filesErr, tablesErr, deletedErr, lockedErr); err != nil {
		return nil, err
	}
	found, bound := &BoundImages{frozen: written.ModTime()}, boundMounts(slices.Concat(tables...), binds)
	for _, entry := range files.Entries {
		f := entry.GetReg()
		m, ok := bound[uint32(f.GetMntId())]
		if !ok || deleted[f.GetId()] || f.GetMode()&unix.S_IFMT != unix.S_IFREG {
			continue
		}
		writes := f.GetFlags()&unix.O_ACCMODE != unix.O_RDONLY && !onlyAppends(f)
		found.files = append(found.files, imagedFile{m.place(path.Join("/", f.GetName())), f.Size, writes || locked[f.GetId()]})
	}
	return found, nil
}

// lockedFiles has the IDs of the files that are locked through a descriptor.
func lockedFiles(images string) (map[uint32]bool, error) {
	locks, err := optionalImage(filepath.Join(images, "filelocks.img"), &file_lock.FileLockEntry{})
	held, locked := map[int32][]uint32{}, map[uint32]bool{}
	for _, l := range locks {
		held[l.GetPid()] = append(held[l.GetPid()], uint32(l.GetFd()))
	}
	for pid, numbers := range held {
		ids, err := criuimg.Open(filepath.Join(images, fmt.Sprintf("ids-%d.img", pid)), &criu_core.TaskKobjIdsEntry{})
		if err != nil {
			return nil, err
		}
		for _, id := range ids.Entries {
			fds, err := criuimg.Open(filepath.Join(images, fmt.Sprintf("fdinfo-%d.img", id.GetFilesId())), &fdinfo.FdinfoEntry{})
			if err != nil {
				return nil, err
			}
			for _, fd := range fds.Entries {
				if slices.Contains(numbers, fd.GetFd()) {
					locked[fd.GetId()] = true
				}
			}
		}
	}
	return locked, err
}

// optionalImage returns no entries for an image that is missing.
func optionalImage[M proto.Message](name string, entry M) ([]M, error) {
	image, err := criuimg.Open(name, entry)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return image.Entries, nil
}

// Compare is [Bound.Compare], as far as the images allow.
func (u *BoundImages) Compare(g *carry.Guest) error {
	used := Bound{Dirs: map[string]*boundDir{}}
	for _, f := range u.files {
		used.Dirs[f.point] = new(boundDir)
	}
	return used.eachDir(g, func(b cluster.Bind, _ *boundDir, root int, _ hostpath.Inode) error {
		for _, was := range u.files {
			if was.point != b.MountPoint || !was.owned && was.size == nil {
				continue
			}
			is, err := lookUpBound(g, root, was.name)
			switch file := path.Join(b.MountPoint, was.name); {
			case err != nil:
				return fmt.Errorf("a process holds a file in the bind mount %s: %w", b.MountPoint, err)
			case was.owned && time.Unix(is.Modified.Unix()).After(u.frozen):
				return changedSinceSnapshot(file)
			case was.size != nil && *was.size != uint64(is.Size):
				return fmt.Errorf("a process holds %q, which has another size than in the snapshot: a bind mount is not rolled back", file)
			}
		}
		return nil
	})
}
