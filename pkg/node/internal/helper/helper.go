// Package helper finds vznode-helper, a small program for the processes that each creation and start takes. It begins in half the time that the
// agent's own program needs, which has the same functions and serves if the helper is missing or of another version.
package helper

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	name = "vznode-helper"
	self = "/proc/self/exe"
)

// version is set by the linker, like cluster.Version, whose package is too large for the helper.
var version string

// Version is what the helper prints for --version.
func Version() string { return name + " version " + version + "\n" }

var found = sync.OnceValue(func() program {
	agent, err := os.Executable()
	if version == "" {
		err = errors.New("this build has no version")
	}
	if err != nil {
		return program{err: err}
	}
	return open(filepath.Join(filepath.Dir(agent), name), 10*time.Second)
})

// Path returns a program to run in any case. If that is not the helper beside this program, why gives the reason.
func Path() (path string, why error) { return found().path() }

// program is a helper that was checked. It stays open, so that an upgrade cannot put another in its place.
type program struct {
	file    *os.File
	checked os.FileInfo
	err     error
}

func open(path string, patience time.Duration) (p program) {
	if p.file, p.err = os.OpenFile(path, unix.O_PATH, 0); p.err != nil {
		return p
	}
	if p.checked, p.err = p.file.Stat(); p.err == nil {
		p.err = p.check(patience)
	}
	if p.err != nil {
		p.file.Close()
		p.err = fmt.Errorf("%s: %w", path, p.err)
	}
	return p
}

func (p program) check(patience time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, p.link(), "--version")
	cmd.Env, cmd.WaitDelay = []string{}, patience
	said, err := cmd.Output()
	if err == nil && string(said) != Version() {
		err = fmt.Errorf("it says %.100q, and not %q", said, Version())
	}
	return err
}

// link does not go through /proc/self, since a child's descriptors are renumbered.
func (p program) link() string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), p.file.Fd()) }

func (p program) path() (string, error) {
	if p.err != nil {
		return self, p.err
	}
	now, err := p.file.Stat()
	if err != nil {
		return self, err
	}
	if !now.ModTime().Equal(p.checked.ModTime()) || now.Size() != p.checked.Size() || now.Mode() != p.checked.Mode() {
		return self, fmt.Errorf("%s has changed since the agent has checked it", p.file.Name())
	}
	return p.link(), nil
}
