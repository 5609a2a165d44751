// Package inject has restored processes make system calls, for state that only its owner can create.
//
// It is for stage [carry.Restored] alone. The tasks then wait in CRIU's code with all signals blocked, and are killed if anything
// fails or the agent dies, so a half-finished injection harms nothing. Twins make the calls with their own credentials instead of root's.
package inject

import (
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/ptrace"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// Session attaches to processes as they are needed.
type Session struct {
	guest *carry.Guest
	tasks map[int]*Task
}

// Task is the stopped main thread of a process.
type Task struct {
	*carry.Process
	tracee             carry.Tracee
	scratch            uintptr
	channel            *channel
	twin               bool
	identity, original *Identity // nil until Become
}

// scratchSize has room for the longest list of groups.
const scratchSize = 512 << 10

// Run calls f on the tracing thread, and detaches afterwards.
func Run(g *carry.Guest, f func(*Session) error) error {
	return thread.Do(func() error {
		s := &Session{g, map[int]*Task{}}
		err := f(s)
		for _, t := range s.tasks {
			err = errors.Join(err, t.detach())
		}
		return err
	})
}

// Task attaches to a process, by its pid in the container.
func (s *Session) Task(pid int) (*Task, error) {
	if t := s.tasks[pid]; t != nil {
		return t, nil
	}
	p, err := s.guest.Process(pid)
	if err != nil {
		return nil, err
	}
	return s.Of(p)
}

// Of is [Session.Task] for a process that is known already.
func (s *Session) Of(p *carry.Process) (t *Task, err error) {
	pid := p.PID
	if t = s.tasks[pid]; t != nil {
		return t, nil
	}
	t = &Task{Process: p, twin: s.guest.Tracer != nil}
	if s.guest.Tracer != nil {
		t.tracee = s.guest.Tracer(p.Host)
	} else if t.tracee, err = ptrace.Attach(p.Host); err != nil {
		return nil, fmt.Errorf("attach to process %d: %w", pid, err)
	}
	s.tasks[pid] = t
	t.scratch, err = t.tracee.Call(unix.SYS_MMAP, 0, scratchSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS, 0, 0)
	return t, err
}

// Thread is for calls of another thread of the process, and for nothing else.
func (t *Task) Thread(tracee carry.Tracee) *Task {
	return &Task{Process: t.Process, tracee: tracee, scratch: t.scratch}
}

func (t *Task) detach() error {
	err := errors.Join(t.closeChannel(), t.resetIdentity())
	if t.scratch != 0 {
		err = errors.Join(err, t.Do(unix.SYS_MUNMAP, int(t.scratch), scratchSize))
	}
	return errors.Join(err, t.tracee.Detach())
}

// Call makes a system call. An argument is an int, or a []byte, which is copied into the process and back.
func (t *Task) Call(number uintptr, args ...any) (int, error) {
	var words [6]uintptr
	var local []unix.Iovec
	var remote []unix.RemoteIovec
	at := t.scratch
	for i, arg := range args {
		if buf, ok := arg.([]byte); !ok {
			words[i] = uintptr(arg.(int))
		} else if len(buf) > 0 {
			local = append(local, unix.Iovec{Base: &buf[0], Len: uint64(len(buf))})
			remote = append(remote, unix.RemoteIovec{Base: at, Len: len(buf)})
			words[i], at = at, at+uintptr(len(buf)+7)&^7
		}
	}
	if at > t.scratch+scratchSize {
		return 0, unix.E2BIG
	}
	var result uintptr
	var err error
	if local != nil {
		_, err = unix.ProcessVMWritev(t.Host, local, remote, 0)
	}
	if err == nil {
		result, err = t.tracee.Call(number, words[:]...)
	}
	if err == nil && local != nil {
		_, err = unix.ProcessVMReadv(t.Host, local, remote, 0)
	}
	if err != nil {
		return 0, fmt.Errorf("system call %d in process %d: %w", number, t.PID, err)
	}
	return int(result), nil
}

// Bytes is the memory of a struct without pointers, as an argument of [Task.Call].
func Bytes[T any](v *T) []byte { return unsafe.Slice((*byte)(unsafe.Pointer(v)), unsafe.Sizeof(*v)) }

// Do is Call without the result.
func (t *Task) Do(number uintptr, args ...any) error {
	_, err := t.Call(number, args...)
	return err
}
