// Package child runs a function in a process of its own, with limits on memory and CPU time. It is for reading what is not trusted: whatever a
// library keeps or repeats there costs the caller nothing. The process is the calling program once more, and ends with the call or the caller.
//
//	var job = child.Job[Request, Answer]{Name: "convert", Work: convert}
//	func init() { job.Serve() }
package child

import (
	"bytes"
	"cmp"
	"context"
	"encoding/gob"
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
)

// The limits of a process.
const (
	maxMemory  = 512 << 20
	baseTime   = 30 * time.Second
	timePerMiB = 4 * time.Second // see Earn
)

// Why a process was ended.
var (
	ErrMemory = errors.New("reading it takes more memory than is allowed")
	ErrTime   = errors.New("reading it takes more CPU time than its size allows")
)

// jobEnv names the job in its process.
const jobEnv = "VZCLUSTER_JOB"

// Job is a function whose argument and result package gob can carry.
type Job[In, Out any] struct {
	Name string
	Work func(in In, stdin io.Reader, stdout io.Writer) (Out, error)
	// Kinds are the errors that [errors.Is] still finds in the caller's process, besides a [syscall.Errno].
	Kinds []error
	// Program, if not nil, names the program to run. It must serve the same version of the job.
	Program func() string
}

// Streams connect the caller with the work. Feed excludes the others.
type Streams struct {
	File  *os.File              // is stdin
	Feed  func(io.Writer) error // writes stdin
	Drain func(io.Reader) error // reads stdout to its end
}

type limits struct {
	Memory uint64
	Time   time.Duration
}

type request[In any] struct {
	Limits limits
	In     In
}

type answer[Out any] struct {
	Out    Out
	Failed bool
	Text   string
	Kinds  []int
	Errno  syscall.Errno
}

type limitsKey struct{}

func limitsOf(ctx context.Context) limits {
	if l, ok := ctx.Value(limitsKey{}).(limits); ok {
		return l
	}
	return limits{maxMemory, baseTime}
}

// WithMemory raises the limit on memory to so many bytes, for work whose size somebody has reserved.
func WithMemory(ctx context.Context, bytes uint64) context.Context {
	l := limitsOf(ctx)
	l.Memory = max(l.Memory, bytes)
	return context.WithValue(ctx, limitsKey{}, l)
}

func (j *Job[In, Out]) kinds() []error { return slices.Concat([]error{ErrMemory, ErrTime}, j.Kinds) }

// Run does the work in a new process, which is gone when Run returns. The result is valid also with an error of the work.
func (j *Job[In, Out]) Run(ctx context.Context, in In, s Streams) (out Out, err error) {
	if err := ctx.Err(); err != nil {
		return out, err
	}
	p, err := start(j.Name, j.Program, s)
	if err != nil {
		return out, fmt.Errorf("start a process to read it: %w", err)
	}
	killed := make(chan struct{})
	stop := context.AfterFunc(ctx, func() { p.kill(); close(killed) })
	l := limitsOf(ctx)
	_ = gob.NewEncoder(p.request).Encode(request[In]{l, in}) // if it has died, there is no answer
	var a answer[Out]
	answered := make(chan bool, 1)
	go func() { answered <- gob.NewDecoder(p.answer).Decode(&a) == nil }()
	ended, own := p.stream(s)
	if own != nil && !ended {
		p.kill()
	}
	ok := <-answered
	if !stop() {
		<-killed // before its ID can be another's
	}
	p.end()
	switch {
	case ok && a.Failed && (own == nil || ended || s.Feed != nil): // it has failed at what was fed earlier
		return a.Out, a.err(j.kinds())
	case own != nil && (!ended || ok && s.Drain != nil):
		return out, own
	case ok:
		return a.Out, nil
	}
	return out, cmp.Or(ctx.Err(), p.death(l))
}

// remoteError is one of the work.
type remoteError struct {
	text  string
	kinds []error
}

func (e *remoteError) Error() string   { return e.text }
func (e *remoteError) Unwrap() []error { return e.kinds }

func (a *answer[Out]) err(kinds []error) error {
	e := &remoteError{text: a.Text}
	for _, i := range a.Kinds {
		e.kinds = append(e.kinds, kinds[i])
	}
	if a.Errno != 0 {
		e.kinds = append(e.kinds, a.Errno)
	}
	return e
}

// process is the caller's side of one. It has a process group of its own, with the programs that it runs.
type process struct {
	cmd *exec.Cmd
	// request stays open: its end tells the process that the caller is gone.
	request, answer, data *os.File
	stderr                head
}

func start(name string, program func() string, s Streams) (_ *process, err error) {
	self := "/proc/self/exe" // also after an upgrade has replaced the file
	if program != nil {
		self = program()
	} else if runtime.GOOS != "linux" {
		if self, err = os.Executable(); err != nil {
			return nil, err
		}
	}
	var ends [3][2]*os.File
	for i := range ends {
		if ends[i][0], ends[i][1], err = os.Pipe(); err != nil {
			break
		}
	}
	p := &process{request: ends[0][1], answer: ends[1][0], data: ends[2][0]}
	p.cmd = &exec.Cmd{Path: self, Args: []string{"vz-" + name}, Env: append(os.Environ(), jobEnv+"="+name, "GOMAXPROCS=2"), Stderr: &p.stderr,
		ExtraFiles: []*os.File{ends[0][0], ends[1][1]}, SysProcAttr: &syscall.SysProcAttr{Setpgid: true}}
	if s.File != nil {
		p.cmd.Stdin = s.File
	}
	switch {
	case s.Feed != nil:
		p.cmd.Stdin, p.data = ends[2][0], ends[2][1]
	case s.Drain != nil:
		p.cmd.Stdout = ends[2][1]
	}
	if err == nil {
		err = withSlack(p.cmd.Start)
	}
	for _, pipe := range ends {
		for _, f := range pipe {
			if err != nil || f != p.request && f != p.answer && f != p.data {
				f.Close()
			}
		}
	}
	return p, err
}

// stream feeds or drains the process. ended says that the process has closed its side, which an error may be due to.
func (p *process) stream(s Streams) (ended bool, err error) {
	pipe := &watchedPipe{file: p.data}
	switch {
	case s.Feed != nil:
		err = s.Feed(pipe)
	case s.Drain != nil:
		err = s.Drain(pipe)
	}
	if err == nil || pipe.ended { // else it must not take its input for complete
		p.data.Close()
	}
	return pipe.ended, err
}

type watchedPipe struct {
	file  *os.File
	ended bool
}

func (w *watchedPipe) Read(b []byte) (n int, err error) {
	n, err = w.file.Read(b)
	w.ended = w.ended || err != nil
	return n, err
}

func (w *watchedPipe) Write(b []byte) (n int, err error) {
	n, err = w.file.Write(b)
	w.ended = w.ended || err != nil
	return n, err
}

func (p *process) kill() { _ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) }

func (p *process) end() {
	p.kill()
	_ = p.cmd.Wait() // see death
	p.request.Close()
	p.answer.Close()
	p.data.Close()
}

// death explains why a process has given no answer.
func (p *process) death(l limits) error {
	text := p.stderr.text.String()
	if status := p.cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signal() == syscall.SIGKILL {
		return fmt.Errorf("%w: its process was killed, probably since the host lacks memory; try again", ErrMemory)
	}
	if starved(text) {
		return l.memoryError()
	}
	first, _, _ := strings.Cut(text, "\n")
	return fmt.Errorf("it cannot be read: its process has ended with %v: %.200s", p.cmd.ProcessState, first)
}

// starved tells by what a process has printed whether it was refused memory. Go's collector does not check that for its queue, and crashes there.
func starved(stderr string) bool {
	return slices.ContainsFunc([]string{"out of memory", "cannot allocate memory", "stack overflow", "pthread_create failed", "runtime.(*spanqueue).trydrain"},
		func(words string) bool { return strings.Contains(strings.ToLower(stderr), words) })
}

func (l limits) memoryError() error {
	return fmt.Errorf("%w (%d MiB); it has too many directories or attributes, or too large a window of compression", ErrMemory, l.Memory>>20)
}

// head keeps the beginning of what is written to it.
type head struct{ text bytes.Buffer }

func (h *head) Write(p []byte) (int, error) {
	h.text.Write(p[:min(len(p), 4096-h.text.Len())])
	return len(p), nil
}
