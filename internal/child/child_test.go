package child

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

type order struct {
	What  string
	Bytes int
}

var job = Job[order, string]{Name: "test", Kinds: []error{fs.ErrInvalid}}

func init() {
	job.Work = work
	job.Serve()
}

func work(o order, stdin io.Reader, stdout io.Writer) (string, error) {
	switch o.What {
	case "keep":
		var kept [][]byte
		for range o.Bytes >> 20 {
			kept = append(kept, make([]byte, 1<<20))
		}
		time.Sleep(200 * time.Millisecond)
		runtime.KeepAlive(kept)
	case "allocate":
		runtime.KeepAlive(make([]byte, o.Bytes))
	case "collect": // with no memory left
		debug.SetGCPercent(-1)
		kept := make([]*[8]*int, 1<<18)
		runtime.GC()
		for i := range kept {
			kept[i] = new([8]*int)
		}
		lower(syscall.RLIMIT_DATA, 1)
		runtime.GC()
		runtime.KeepAlive(kept)
		return "", own.memoryError() // it has needed none
	case "spin":
		for {
			runtime.Gosched()
		}
	case "spin in a program":
		LimitPrograms()
		return "", exec.Command("sh", "-c", "while :; do :; done").Run()
	case "panic":
		panic("a library's fault")
	case "fail":
		return "partly", fmt.Errorf("because: %w, %w", fs.ErrInvalid, syscall.ENOSPC)
	case "hang":
		cmd := exec.Command("sleep", "600")
		if err := cmd.Start(); err != nil {
			return "", err
		}
		fmt.Fprintln(stdout, os.Getpid(), cmd.Process.Pid)
		return "", cmd.Wait()
	case "be a caller":
		return job.Run(context.Background(), order{What: "hang"}, Streams{Drain: func(r io.Reader) error {
			_, err := io.Copy(stdout, r)
			return err
		}})
	}
	text, err := io.ReadAll(stdin)
	return string(text), err
}

func TestLimits(t *testing.T) {
	l := limitsOf(t.Context())
	limittest.Try(t, "memory for reading an archive", func(_ *testing.T, n int64) error { return l.check(uint64(n), 0, 0) })
	limittest.Try(t, "CPU time for reading an archive", func(_ *testing.T, n int64) error { return l.check(0, time.Duration(n), 0) })
	limittest.Try(t, "further CPU time for each MiB of an archive", func(_ *testing.T, n int64) error { return l.check(0, l.Time+time.Duration(n), 1<<20) })
}

func TestProcessIsLimited(t *testing.T) {
	limit := int(limittest.Value(t, "memory for reading an archive"))
	brief := context.WithValue(t.Context(), limitsKey{}, limits{maxMemory, 100 * time.Millisecond})
	for _, c := range []struct {
		ctx context.Context
		order
		want string
	}{
		{t.Context(), order{"keep", limit * 9 / 10}, "<nil>"},
		{t.Context(), order{"keep", limit + 1<<20}, "more memory than is allowed (512 MiB)"},
		{WithMemory(t.Context(), 1<<30), order{"keep", limit + 1<<20}, "<nil>"},
		{t.Context(), order{"allocate", 4 << 30}, "more memory than is allowed (512 MiB)"},
		{t.Context(), order{What: "collect"}, "more memory than is allowed (512 MiB)"},
		{brief, order{What: "spin"}, "more CPU time"},
		{brief, order{What: "spin in a program"}, "CPU time limit exceeded"},
		{t.Context(), order{What: "panic"}, "a library's fault"},
	} {
		if _, err := job.Run(c.ctx, c.order, Streams{}); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%v: %v, want %s", c.order, err, c.want)
		}
	}
}

func TestErrorsKeepTheirKind(t *testing.T) {
	endless := func(w io.Writer) (err error) {
		for err == nil {
			_, err = w.Write(make([]byte, 4096))
		}
		return err
	}
	out, err := job.Run(t.Context(), order{What: "fail"}, Streams{Feed: endless})
	if out != "partly" || !errors.Is(err, fs.ErrInvalid) || !errors.Is(err, syscall.ENOSPC) || errors.Is(err, ErrMemory) {
		t.Errorf("%q, %v", out, err)
	}
	if out, err := job.Run(t.Context(), order{}, Streams{Feed: func(io.Writer) error { return fs.ErrClosed }}); err != fs.ErrClosed {
		t.Errorf("input that broke off has given %q, %v", out, err)
	}
}

func TestProcessEnds(t *testing.T) {
	for how, what := range map[string]string{"with its request": "hang", "with its killed caller": "be a caller"} {
		ctx, cancel := context.WithCancel(t.Context())
		var pids [2]int
		_, err := job.Run(ctx, order{What: what}, Streams{Drain: func(r io.Reader) error {
			in := bufio.NewReader(r)
			_, err := fmt.Fscan(in, &pids[0], &pids[1])
			cancel()
			_, _ = io.Copy(io.Discard, in)
			return err
		}})
		if !errors.Is(err, context.Canceled) || pids[1] == 0 {
			t.Fatalf("%s: %v, processes %v", how, err, pids)
		}
		for _, pid := range pids {
			for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(5 * time.Millisecond) {
				if stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)); err != nil || strings.Contains(string(stat), ") Z ") {
					break
				} else if time.Now().After(deadline) {
					t.Fatalf("it has not ended %s: %s", how, stat)
				}
			}
		}
	}
}

func TestProgramBeyondItsTime(t *testing.T) {
	for script, want := range map[string]error{"ulimit -c 0; ulimit -St 1; while :; do :; done": ErrTime, "exit 1": nil} {
		cmd := exec.Command("sh", "-c", script)
		if _ = cmd.Run(); !errors.Is(Exceeded(cmd.ProcessState, ""), want) {
			t.Errorf("%s: %v", script, cmd.ProcessState)
		}
	}
}
