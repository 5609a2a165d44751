package restic

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// exitPatience is how long an interrupted restic has to remove its lock.
const exitPatience = 10 * time.Second

// run runs restic once, on what write produces if that is not nil. It returns restic's output also when it fails.
func (r *Repository) run(ctx context.Context, args []string, write func(io.Writer) error) ([]byte, error) {
	var stdout bytes.Buffer
	err := r.runTo(ctx, args, write, &stdout)
	return stdout.Bytes(), err
}

func (r *Repository) runTo(ctx context.Context, args []string, write func(io.Writer) error, stdout io.Writer) error {
	runtime.LockOSThread() // Pdeathsig is about the thread
	defer runtime.UnlockOSThread()
	life, interrupt := context.WithCancel(ctx)
	defer interrupt()
	cmd := exec.CommandContext(life, r.program, args...)
	stderr := &messages{interrupted: make(chan struct{})}
	cmd.Env, cmd.Stdout, cmd.Stderr = r.env, stdout, stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: unix.SIGKILL}
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, exitPatience
	var err, writeErr error
	if write == nil {
		err = cmd.Run()
	} else {
		writeErr, err = feed(cmd, write, interrupt, stderr.interrupted)
	}
	if life.Err() != nil && cmd.Process != nil && !slices.Contains(args, "--no-lock") && args[0] != "unlock" {
		// restic leaves a lock that it was just taking, and other hosts cannot tell that its holder is gone.
		after, cancel := context.WithTimeout(context.WithoutCancel(ctx), exitPatience)
		defer cancel()
		_ = r.RemoveStaleLocks(after) // else it expires
	}
	said := stderr.String()
	switch {
	case err == nil && writeErr == nil && strings.Contains(said, "unable to remove"): // 0.18 exits with 0 all the same
		err = errors.New("files stay")
	case err == nil && writeErr == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case writeErr != nil && !errors.Is(writeErr, unix.EPIPE):
		return writeErr
	}
	if lock := lockIn(said); lock != nil {
		return lock
	}
	return fmt.Errorf("restic %s: %.600s (%w)", args[0], strings.Join(strings.Fields(r.secrets.redact(said)), " "), cmp.Or(err, writeErr))
}

// messages collects restic's standard error.
type messages struct {
	text        []byte
	interrupted chan struct{} // closed when restic has acknowledged a signal
	closed      bool
}

func (m *messages) Write(p []byte) (int, error) {
	const limit = 1 << 20
	if m.text = append(m.text, p...); len(m.text) > limit { // whole lines go, so that no secret is cut in two
		_, m.text, _ = bytes.Cut(m.text[limit/2:], []byte("\n"))
	}
	if !m.closed && bytes.Contains(m.text, []byte("received, cleaning up")) {
		m.closed = true
		close(m.interrupted)
	}
	return len(p), nil
}

// String returns the text, with the lines that newer versions write as JSON in plain.
func (m *messages) String() string {
	var b strings.Builder
	for line := range bytes.Lines(m.text) {
		var j struct{ Message string }
		if json.Unmarshal(line, &j) == nil && j.Message != "" {
			line = []byte(j.Message + "\n")
		}
		b.Write(line)
	}
	return b.String()
}

// feed runs cmd on what write produces. restic records a snapshot when its input ends, and from 0.15 on also when reading it fails. So the
// input is a socket of which restic holds both ends: not even the death of this process ends it, only a shutdown after the last byte.
func feed(cmd *exec.Cmd, write func(io.Writer) error, interrupt func(), interrupted <-chan struct{}) (writeErr, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	ours, theirs := os.NewFile(uintptr(fds[0]), "restic's input"), os.NewFile(uintptr(fds[1]), "stdin")
	defer ours.Close()
	defer theirs.Close()
	cmd.Stdin, cmd.ExtraFiles = theirs, []*os.File{ours}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		err = cmd.Wait()
		_ = unix.Shutdown(fds[1], unix.SHUT_RD) // ends a write, though a child of restic may hold the socket
	}()
	if writeErr = write(ours); writeErr == nil {
		writeErr = unix.Shutdown(fds[0], unix.SHUT_WR)
	}
	if writeErr != nil {
		interrupt()
		awaitExit(fds[0], interrupted, exited)
	}
	<-exited
	return writeErr, err
}

// awaitExit pads the input of an interrupted restic, which notices the signal only between two chunks of it.
func awaitExit(input int, interrupted, exited <-chan struct{}) {
	select {
	case <-exited:
		return
	case <-interrupted:
	}
	for padding := make([]byte, 64<<10); ; {
		if err := unix.Send(input, padding, unix.MSG_NOSIGNAL); err != nil && err != unix.EINTR {
			return
		}
	}
}
