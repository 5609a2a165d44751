// Package durable writes an agent's own records so that they survive a loss of power, also when guests have filled the disk.
//
// For a full disk it keeps a reserve: a directory of spare files whose inodes and blocks are allocated beforehand. A record that finds no room
// is written into a spare, which is then renamed. No space is freed on the way, so a guest that is waiting for some gets none.
package durable

import (
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Full tells whether an error is for lack of blocks or inodes.
func Full(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// WriteFile replaces a file in one step. Calls for one path must not overlap.
func WriteFile(path string, data []byte, mode os.FileMode) error {
	tmp := path + ".tmp"
	err := fill(tmp, os.O_CREATE|os.O_TRUNC, data, mode)
	if err == nil {
		err = Rename(tmp, path)
	}
	if Full(err) {
		_ = os.Remove(tmp) // it may not have been made
		return WriteReserved(path, data, mode, err)
	}
	if err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// WriteReserved is WriteFile out of the reserve, after the error full. It returns that error if there is no spare.
func WriteReserved(path string, data []byte, mode os.FileMode, full error) error {
	return useSpare(path, full, func(spare string) error {
		if err := Retry(path, func() error { return errors.Join(os.Chmod(spare, mode), fill(spare, 0, data, mode)) }); err != nil {
			return err
		}
		if err := Rename(spare, path); err != nil {
			return err
		}
		return SyncDir(filepath.Dir(path))
	})
}

func fill(path string, flags int, data []byte, mode os.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|flags, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

// Rename is os.Rename that draws on the reserve if the new name's directory has to grow. It does not sync.
func Rename(from, to string) error { return Retry(to, func() error { return os.Rename(from, to) }) }

// MkdirAll is os.MkdirAll that draws on the reserve.
func MkdirAll(path string, mode os.FileMode) error {
	return Retry(path, func() error { return os.MkdirAll(path, mode) })
}

// Mark makes an empty file, and the directories that it lacks. Calls for one path may overlap.
func Mark(path string) error {
	dir := filepath.Dir(path)
	changed := []string{dir}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(dir); err == nil {
			break
		}
		changed = append(changed, filepath.Dir(dir))
	}
	if err := MkdirAll(changed[0], 0o700); err != nil {
		return err
	}
	err := Retry(path, func() error { return fill(path, os.O_CREATE, nil, 0o600) })
	for _, dir := range changed {
		if err == nil {
			err = SyncDir(dir)
		}
	}
	return err
}

// Chmod is os.Chmod that writes nothing if the mode is right.
func Chmod(path string, mode os.FileMode) error {
	if fi, err := os.Stat(path); err != nil || fi.Mode().Perm() == mode {
		return err
	}
	return Retry(path, func() error { return os.Chmod(path, mode) })
}

// OpenLog opens or creates a file that is appended to. A new one has room for its first [SpareSize] bytes, so that a disk that fills
// later does not stop it.
func OpenLog(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if !errors.Is(err, os.ErrNotExist) {
		return f, err
	}
	if err = allocate(path); Full(err) {
		err = useSpare(path, err, func(spare string) error { return Rename(spare, path) })
	}
	if err != nil {
		return nil, err
	}
	return os.OpenFile(path, os.O_RDWR, 0)
}

// Append writes at a log's offset, and draws on the reserve if it outgrows its room. It does not sync.
func Append(log *os.File, data []byte) error {
	return Retry(log.Name(), func() error {
		n, err := log.Write(data)
		data = data[n:]
		return err
	})
}

// SyncDir makes changes of a directory's entries durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}
