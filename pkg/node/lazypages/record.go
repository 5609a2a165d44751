package lazypages

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/wait"
)

// A container's record is a file that is locked by whoever holds missing memory of it: keeper and filler share the lock. It says "lost" if the
// container had to be killed, and goes away with the keeper otherwise.
const lost = "lost"

func beginRecord(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: another restore is not complete: %w", path, err), f.Close())
	}
	return f, nil
}

// Lost tells whether the container of a record was killed because its memory could not be completed.
func Lost(record string) bool {
	b, err := os.ReadFile(record)
	return err == nil && string(b) == lost
}

// Forget is for a new life of the container.
func Forget(record string) error {
	if err := os.Remove(record); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Watch waits until no memory of a running container is missing any more. complete is false if nobody fills what was missing: it reads as zeros from now
// on, and the container must be killed. Lost then tells so.
func Watch(ctx context.Context, record string) (complete bool, err error) {
	if err := Await(ctx, record); err != nil {
		return false, err
	}
	f, err := os.OpenFile(record, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) { // whoever was the last has removed it
		return true, nil
	}
	if err != nil {
		return false, err
	}
	defer f.Close()
	_, err = f.WriteString(lost)
	return false, err
}

// Await waits until no memory of the container is missing any more. Until then it can't be dumped: what is missing would be taken for zeros.
func Await(ctx context.Context, record string) error {
	f, err := os.Open(record)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	for {
		if err := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB); !errors.Is(err, unix.EWOULDBLOCK) {
			return err
		}
		if err := wait.Sleep(ctx, 5*time.Millisecond); err != nil {
			return fmt.Errorf("its memory is still being completed: %w", err)
		}
	}
}
