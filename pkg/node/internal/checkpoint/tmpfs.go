package checkpoint

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// tmpfsImage is, among CRIU's images, a tar that says where the content of the large files is that lie in a tmpfs which the container mounted itself: it was
// copied while the container ran. CRIU packs such a tmpfs with a hole in the place of each.
const tmpfsImage = "vz-tmpfs.tar"

// rootOf opens the root of a process. Nothing outside of it can be reached by that.
func rootOf(pid int) (*os.Root, error) { return os.OpenRoot(fmt.Sprintf("/proc/%d/root", pid)) }

// ownTmpfs lists by their devices where in its root a container has mounted a tmpfs itself: not those that lie on the agent's, whose directory for it is devices.
func ownTmpfs(pid int, devices string) map[uint64]string {
	var agents unix.Stat_t
	if err := unix.Stat(devices, &agents); err != nil {
		return nil
	}
	paths := map[uint64]string{}
	all, _ := sys.Mounts(pid)
	for _, m := range all {
		if dev := unix.Mkdev(uint32(m.Major), uint32(m.Minor)); m.FSType == "tmpfs" && m.Root == "/" && m.Mountpoint != "/" && dev != agents.Dev {
			paths[dev] = strings.TrimPrefix(m.Mountpoint, "/")
		}
	}
	return paths
}

// eachLargeInTmpfs is eachLarge for a container's own tmpfs. Paths are relative to its root.
func eachLargeInTmpfs(pid int, devices string, visit func(path string, f *os.File, st *unix.Stat_t)) error {
	root, err := rootOf(pid)
	if err != nil {
		return err
	}
	defer root.Close()
	for dev, tree := range ownTmpfs(pid, devices) {
		top, err := root.OpenFile(tree, unix.O_PATH|unix.O_DIRECTORY, 0)
		if err != nil {
			continue // it is covered
		}
		var st unix.Stat_t
		if fd := int(top.Fd()); unix.Fstat(fd, &st) == nil && st.Dev == dev {
			eachLarge(carry.OwnPath(fd), func(p string, f *os.File, st *unix.Stat_t) { visit(tree+"/"+p, f, st) })
		}
		top.Close()
	}
	return nil
}

// largeInTmpfs opens the large files in a container's own tmpfs.
func largeInTmpfs(pid int, devices string) (files []*os.File) {
	_ = eachLargeInTmpfs(pid, devices, func(_ string, f *os.File, _ *unix.Stat_t) { files = append(files, f) }) // it has ended
	return files
}

// packTmpfs writes the image, if there is anything to say, and returns the files that it is about. The container is frozen.
func packTmpfs(image string, pid int, devices string, beforehand copiedFiles) (files []criu.File, err error) {
	var packed strings.Builder
	tw := tar.NewWriter(&packed)
	gone := eachLargeInTmpfs(pid, devices, func(p string, f *os.File, st *unix.Stat_t) {
		defer f.Close()
		file := criu.File{Dev: st.Dev, Inode: st.Ino}
		segment, pages, ok := beforehand(st.Dev, st.Ino)
		if !ok || slices.Contains(files, file) || len(files) == criu.MaxHiddenFiles || err != nil || isProgram(f) {
			return
		}
		files = append(files, file)
		err = packReference(tw, &tar.Header{Name: p, Typeflag: tar.TypeReg, Size: st.Size, Format: tar.FormatPAX}, segment, pages)
	})
	if gone != nil {
		return nil, gone
	}
	if len(files) == 0 {
		return nil, nil
	}
	if err = errors.Join(err, tw.Close()); err == nil {
		err = os.WriteFile(image, []byte(packed.String()), 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("pack tmpfs: %w", err)
	}
	return files, nil
}

// isProgram tells whether a file is an ELF: CRIU compares what such a file begins with before it opens it again.
func isProgram(f *os.File) bool {
	var magic [4]byte
	_, err := f.ReadAt(magic[:], 0)
	return err == nil && string(magic[:]) == "\x7fELF"
}

// unpackTmpfs puts the content of those files in its place. The container is restored, and held.
func unpackTmpfs(image string, pid int, store *pagestore.Store, fill filler) error {
	f, err := os.Open(image)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("unpack tmpfs: %w", err)
	}
	defer f.Close()
	root, err := rootOf(pid)
	if err != nil {
		return fmt.Errorf("unpack tmpfs: %w", err)
	}
	defer root.Close()
	var all []copiedFile
	tr := tar.NewReader(f)
	h, err := tr.Next()
	for ; err == nil; h, err = tr.Next() {
		var c copiedFile
		if c, err = openTmpfsFile(root, h, tr); err != nil {
			break
		}
		if all = append(all, c); len(all) > criu.MaxHiddenFiles {
			err = errors.New("too many files")
			break
		}
	}
	if err == io.EOF {
		err = fillFiles(all, store, fill)
	} else {
		closeCopied(all)
	}
	if err != nil {
		return fmt.Errorf("unpack tmpfs: %w", err)
	}
	return nil
}

// openTmpfsFile opens what an entry names. Another host says that: so it must be a file in a tmpfs, and not one in /proc that would do something.
func openTmpfsFile(root *os.Root, h *tar.Header, where io.Reader) (copiedFile, error) {
	size, runs, err := readReference(h, where)
	if err != nil {
		return copiedFile{}, err
	}
	at, err := root.OpenFile(h.Name, unix.O_PATH|unix.O_NOFOLLOW, 0) // which does nothing yet, whatever it is
	if err != nil {
		return copiedFile{}, err
	}
	defer at.Close()
	var st unix.Statfs_t
	fi, err := at.Stat()
	if err == nil {
		err = unix.Fstatfs(int(at.Fd()), &st)
	}
	if err == nil && (!fi.Mode().IsRegular() || st.Type != unix.TMPFS_MAGIC) {
		err = fmt.Errorf("%q is no file in a tmpfs", h.Name)
	}
	if err != nil {
		return copiedFile{}, err
	}
	f, err := os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", at.Fd()), os.O_RDWR, 0)
	return copiedFile{name: h.Name, f: f, size: size, runs: runs, mtime: fi.ModTime()}, err
}
