package child

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"sync/atomic"
	"syscall"
	"time"
)

// The descriptors of a job's process.
const requestFD, answerFD = 3, 4

// Serve does the work and exits if this is the job's process, and else returns. Call it from an init function.
func (j *Job[In, Out]) Serve() {
	if os.Getenv(jobEnv) != j.Name {
		return
	}
	os.Unsetenv(jobEnv)
	syscall.CloseOnExec(requestFD)
	syscall.CloseOnExec(answerFD)
	from := os.NewFile(requestFD, "request")
	var r request[In]
	if err := gob.NewDecoder(from).Decode(&r); err != nil {
		fmt.Fprintf(os.Stderr, "%s is set, but there is no request: %v\n", jobEnv, err)
		os.Exit(1)
	}
	go func() {
		_, _ = io.Copy(io.Discard, from)
		_ = syscall.Kill(-os.Getpid(), syscall.SIGKILL) // the caller is gone
	}()
	r.Limits.impose()
	type result struct {
		out Out
		err error
	}
	done := make(chan result, 2)
	go func() { done <- result{err: r.Limits.watch()} }()
	go func() {
		out, err := j.Work(r.In, earning{os.Stdin}, os.Stdout)
		done <- result{out, err}
	}()
	end := <-done
	if mapped, _ := memory(); mapped > r.Limits.Memory+untouched { // between two looks of watch
		end = result{err: r.Limits.memoryError()}
	}
	a := answer[Out]{Out: end.out, Failed: end.err != nil}
	if a.Failed {
		a.Text = fmt.Sprintf("%.4000v", end.err)
		errors.As(end.err, &a.Errno)
		for i, kind := range j.kinds() {
			if errors.Is(end.err, kind) {
				a.Kinds = append(a.Kinds, i)
			}
		}
	}
	if err := gob.NewEncoder(os.NewFile(answerFD, "answer")).Encode(a); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	syscall.Exit(0) // os.Exit would wait for the race detector
}

var (
	earned atomic.Int64 // bytes
	own    limits
)

// Earn gives this process the CPU time for so many bytes of input. What it reads from stdin counts by itself.
func Earn(bytes int64) { earned.Add(bytes) }

// Earned is the sum of that.
func Earned() int64 { return earned.Load() }

func (l limits) allowed(earned int64) time.Duration {
	const most = 1 << 46 // bytes; the time for more would overflow
	return l.Time + time.Duration(min(earned, most)>>10)*(timePerMiB>>10)
}

type earning struct{ io.Reader }

func (e earning) Read(p []byte) (int, error) {
	n, err := e.Reader.Read(p)
	Earn(int64(n))
	return n, err
}

// untouched is what may be mapped beyond the limit on memory: the stacks of threads, and gaps in the heap.
const untouched = 256 << 20

// impose has the kernel refuse further memory, also to the programs that the work runs. It lets Go's first large allocation pass, which watch sees.
func (l limits) impose() {
	own = l
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0) // on a host without memory this process goes first
	debug.SetMemoryLimit(int64(l.Memory - l.Memory/8))
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		return // the race detector maps many times what a program uses
	}
	lower(syscall.RLIMIT_DATA, l.Memory+untouched)
}

// LimitPrograms gives the programs that the work runs from now on the CPU time that it has earned itself.
func LimitPrograms() {
	if own.Time > 0 {
		lower(syscall.RLIMIT_CPU, uint64(own.allowed(Earned())/time.Second)+1) // a Go program ignores the signal
	}
}

// Exceeded returns the limit that has ended such a program, if any.
func Exceeded(ended *os.ProcessState, stderr string) error {
	switch signal := ended.Sys().(syscall.WaitStatus).Signal(); {
	case signal == syscall.SIGXCPU:
		return timeError(own.allowed(Earned()))
	case signal == syscall.SIGSEGV:
		return errors.New("the program that reads it has crashed; it is damaged, or its directories are too deep")
	case starved(stderr):
		return own.memoryError()
	}
	return nil
}

func lower(resource int, to uint64) {
	var limit syscall.Rlimit
	if syscall.Getrlimit(resource, &limit) == nil {
		limit.Cur = min(limit.Cur, to)
		_ = syscall.Setrlimit(resource, &limit) // watch remains
	}
}

// memory returns the most that Go has had mapped, and what it has not given back of that.
func memory() (mapped, held uint64) {
	s := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(s)
	return s[0].Value.Uint64(), s[0].Value.Uint64() - s[1].Value.Uint64()
}

// watch returns when a limit is exceeded.
func (l limits) watch() error {
	for {
		time.Sleep(20 * time.Millisecond)
		var u syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // cannot fail
		_, held := memory()
		if err := l.check(held, time.Duration(u.Utime.Nano()+u.Stime.Nano()), Earned()); err != nil {
			return err
		}
	}
}

func (l limits) check(memory uint64, cpu time.Duration, earned int64) error {
	switch allowed := l.allowed(earned); {
	case memory > l.Memory:
		return l.memoryError()
	case cpu > allowed:
		return timeError(allowed)
	}
	return nil
}

func timeError(allowed time.Duration) error {
	return fmt.Errorf("%w (%v); if it is no mistake, give it as a tar without compression", ErrTime, allowed.Round(time.Second))
}
