// Package disktest fills file systems and cuts their power, for tests.
package disktest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// Filler takes all that is free on a file system, as a guest without a quota may.
type Filler struct {
	Blocks, Inodes bool // what it takes

	dir   string
	big   *os.File
	size  int64
	files int
	btrfs bool
}

// NewFiller makes dir, to which everything that is taken goes.
func NewFiller(dir string) (*Filler, error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	big, err := os.Create(filepath.Join(dir, "big"))
	var fs unix.Statfs_t
	err = errors.Join(err, unix.Statfs(dir, &fs))
	return &Filler{dir: dir, big: big, btrfs: fs.Type == unix.BTRFS_SUPER_MAGIC}, err
}

// Fill takes what is free now, and again what a sync gives back.
func (f *Filler) Fill() error {
	for {
		size, files := f.size, f.files
		if err := errors.Join(unix.Syncfs(int(f.big.Fd())), f.take(f.Inodes)); err != nil || size == f.size && files == f.files {
			return err
		}
	}
}

// Keep takes whatever becomes free, until stop is called. It leaves the metadata of btrfs, where nothing can be reserved against it.
func (f *Filler) Keep(pause time.Duration) (stop func() error) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() {
		var err error
		for ; err == nil && ctx.Err() == nil; time.Sleep(pause) {
			err = f.take(f.Inodes && !f.btrfs)
		}
		done <- err
	}()
	return func() error { cancel(); return <-done }
}

func (f *Filler) take(inodes bool) error {
	if f.Blocks {
		var fs unix.Statfs_t
		if err := unix.Fstatfs(int(f.big.Fd()), &fs); err != nil {
			return err
		}
		for step := max(int64(fs.Bavail)/2, 1); step > 0; {
			switch err := unix.Fallocate(int(f.big.Fd()), 0, f.size, step*fs.Bsize); err {
			case nil:
				f.size += step * fs.Bsize
			case unix.ENOSPC:
				step /= 2
			case unix.EINTR:
			default:
				return fmt.Errorf("fill %s: %w", f.dir, err)
			}
		}
	}
	for inodes {
		name := filepath.Join(f.dir, fmt.Sprint(f.files))
		if err := unix.Mknod(name, unix.S_IFREG|0o600, 0); err == unix.ENOSPC {
			break
		} else if err != nil {
			return fmt.Errorf("make %s: %w", name, err)
		}
		f.files++
		if f.btrfs {
			_ = unix.Setxattr(name, "user.fill", bulk[:], 0) // its inodes end with its room for metadata
		}
	}
	return nil
}

var bulk [15 << 10]byte

// Close gives everything back.
func (f *Filler) Close() error {
	return errors.Join(os.Remove(f.big.Name()), f.big.Close(), os.RemoveAll(f.dir))
}
