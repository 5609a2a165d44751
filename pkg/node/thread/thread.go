// Package thread runs functions that change their thread for good: its namespaces, or its cgroups.
package thread

import (
	"errors"
	"runtime"

	"golang.org/x/sys/unix"
)

// Do runs f on a thread that ends with it, and returns what f returns. The first thread of a process can't end, so it is never taken.
func Do(f func() error) error {
	done := make(chan error, 1)
	start(func() { done <- f() })
	return <-done
}

// AsOwner is [Do] with id as the file system's user and group, and the caller's capabilities. A file system of a user namespace refuses new entries from
// an ID that is not mapped into it.
func AsOwner(id int, f func() error) error {
	return Do(func() error {
		header, caps := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
		if err := errors.Join(unix.Capget(&header, &caps[0]), unix.Setfsgid(id), unix.Setfsuid(id), unix.Capset(&header, &caps[0])); err != nil {
			return err
		}
		return f()
	})
}

func start(f func()) {
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() != unix.Getpid() {
			f() // still locked at the end: the runtime ends the thread
			return
		}
		done := make(chan struct{})
		start(func() { defer close(done); f() })
		<-done
		runtime.UnlockOSThread()
	}()
}
