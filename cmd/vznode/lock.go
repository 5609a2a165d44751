package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// lockWait gives an agent that was just killed time to exit.
const lockWait = 3 * time.Second

// lockDir makes this process the only agent on a directory until it exits. A POSIX lock is used because helpers that outlive the agent do not inherit it.
func lockDir(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	fd, err := unix.Open(filepath.Join(dir, "agent.lock"), unix.O_RDWR|unix.O_CREAT|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return fmt.Errorf("lock %s: %w", dir, err)
	}
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	for deadline := time.Now().Add(lockWait); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		err := unix.FcntlFlock(uintptr(fd), unix.F_SETLK, &lock)
		if err == nil {
			return nil
		}
		if !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EACCES) {
			return errors.Join(fmt.Errorf("lock %s: %w", dir, err), unix.Close(fd))
		}
	}
	defer unix.Close(fd)
	_ = unix.FcntlFlock(uintptr(fd), unix.F_GETLK, &lock) // only for the message
	return fmt.Errorf("another agent (pid %d) is using %s: stop it first", lock.Pid, dir)
}
