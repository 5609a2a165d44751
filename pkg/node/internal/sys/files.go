// Package sys has the small pieces of file and process handling that the parts of the container runtime share.
package sys

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/internal/fstree"
)

// RemoveIfThere removes a file or an empty directory that may be missing.
func RemoveIfThere(file string) error {
	if err := os.Remove(file); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// FileSize is 0 for a missing file.
func FileSize(path string) int64 {
	fi, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return fi.Size()
}

func IsDir(p string) bool {
	fi, err := os.Lstat(p)
	return err == nil && fi.IsDir()
}

// ReadNumber reads a counter of the kernel.
func ReadNumber(path string) uint64 {
	b, _ := os.ReadFile(path) // a device that has gone counts nothing
	return Number(strings.TrimSpace(string(b)))
}

func Number(s string) uint64 {
	n, _ := strconv.ParseUint(s, 10, 64)
	return n
}

// RenameDurably moves a directory entry and syncs both parents.
func RenameDurably(from, to string) error {
	if err := durable.Rename(from, to); err != nil {
		return err
	}
	if err := durable.SyncDir(filepath.Dir(to)); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(from))
}

// SyncFS makes everything durable on the file system that holds path.
func SyncFS(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	defer d.Close()
	if err := unix.Syncfs(int(d.Fd())); err != nil {
		return fmt.Errorf("sync %s: %w", path, err)
	}
	return nil
}

// WriteJSON replaces a small file durably.
func WriteJSON(file string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return durable.WriteFile(file, b, 0o600)
}

func ReadJSON(file string, v any) error {
	b, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, v)
}

// EmptyDir makes a directory empty: an earlier, broken attempt to dump may have left images.
func EmptyDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	es, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range es {
		if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

// Sweep calls remove for the entries of dir that are not kept. A nil keep keeps none.
func Sweep(dir string, remove func(path string) error, keep func(name string) bool) error {
	es, err := os.ReadDir(dir)
	for _, e := range es {
		if keep == nil || !keep(e.Name()) {
			err = errors.Join(err, remove(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

// RemoveEntries empties a directory but for what is kept.
func RemoveEntries(dir string, keep func(name string) bool) error {
	return Sweep(dir, fstree.RemoveAll, keep)
}

// UnmountAll unmounts everything that is mounted at a path, lazily: a process may still be in it.
func UnmountAll(path string) error {
	for range 64 {
		err := unix.Unmount(path, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
		switch {
		case err == nil:
		case errors.Is(err, unix.EINVAL), errors.Is(err, unix.ENOENT):
			return nil // not, or no longer, a mount point
		default:
			return fmt.Errorf("unmount %s: %w", path, err)
		}
	}
	return fmt.Errorf("unmount %s: too many mounts on top of each other", path)
}

// ReceivedFiles returns the descriptors of a message.
func ReceivedFiles(oob []byte) ([]*os.File, error) {
	msgs, err := unix.ParseSocketControlMessage(oob)
	if err != nil {
		return nil, err
	}
	var files []*os.File
	for _, m := range msgs {
		fds, err := unix.ParseUnixRights(&m)
		if err != nil {
			return files, err
		}
		for _, fd := range fds {
			unix.CloseOnExec(fd)
			files = append(files, os.NewFile(uintptr(fd), "console"))
		}
	}
	return files, nil
}

// Free is how many bytes can still be written to the file system of a path.
func Free(path string) (uint64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(path, &st); err != nil {
		return 0, &os.PathError{Op: "statfs", Path: path, Err: err}
	}
	return st.Bavail * uint64(st.Bsize), nil
}

// MakeDirs makes directories with a mode, and gives that mode to those that an earlier release has left more open.
func MakeDirs(mode os.FileMode, dirs ...string) error {
	for _, dir := range dirs {
		if err := errors.Join(durable.MkdirAll(dir, mode), durable.Chmod(dir, mode)); err != nil {
			return err
		}
	}
	return nil
}

// Exists tells whether there is an entry, which may be a dangling link.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// IsCTID tells whether the name of an entry is all digits.
func IsCTID(s string) bool {
	return s != "" && strings.Trim(s, "0123456789") == ""
}
