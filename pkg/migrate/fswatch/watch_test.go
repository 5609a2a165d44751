package fswatch

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/migrate/treetest"
	"golang.org/x/sys/unix"
)

// mutateEnv makes this test binary a process that changes the trees named there: "SEED:TREE:TREE".
const mutateEnv = "VZ_TEST_MUTATE"

func TestMain(m *testing.M) {
	if what := os.Getenv(mutateEnv); what != "" {
		if err := mutate(what); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// ahead is the length of the lines by which a process tells that it works. The pipe has room for 64 of them: one that nobody follows waits, and the
// tree does not grow faster than it is looked at.
const ahead = 1 << 10

// mutate works until its output is closed, and writes a line now and then.
func mutate(what string) error {
	f := strings.Split(what, ":")
	seed, err := strconv.ParseUint(f[0], 10, 64)
	if err != nil {
		return err
	}
	m, err := treetest.NewMutator(rand.New(rand.NewPCG(seed, 0)), f[1:]...)
	if err != nil {
		return err
	}
	m.HoldFiles()
	for i := 1; ; i++ {
		if err := m.Step(); err != nil {
			return err
		}
		if i%10 == 0 {
			if _, err := fmt.Printf("%*d\n", ahead-1, i); err != nil {
				return err
			}
		}
	}
}

// worker is a process that changes the tree.
type worker struct {
	cmd  *exec.Cmd
	said *bufio.Scanner
}

func startWorker(t *testing.T, seed int, trees ...string) *worker {
	t.Helper()
	exe, err := os.Executable()
	must(t, err)
	w := &worker{cmd: exec.CommandContext(t.Context(), exe)}
	w.cmd.Env = append(os.Environ(), mutateEnv+"="+strconv.Itoa(seed)+":"+strings.Join(trees, ":"))
	w.cmd.Stderr = os.Stderr
	out, err := w.cmd.StdoutPipe()
	must(t, err)
	must(t, w.cmd.Start())
	w.said = bufio.NewScanner(out)
	t.Cleanup(func() {
		_ = w.cmd.Process.Kill()
		_ = w.cmd.Wait()
	})
	return w
}

// freeze returns when no thread of the process is in a system call any more.
func (w *worker) freeze(t *testing.T) {
	must(t, w.cmd.Process.Signal(unix.SIGSTOP))
	must(t, unix.Waitid(unix.P_PID, w.cmd.Process.Pid, nil, unix.WSTOPPED, nil))
}

func (w *worker) thaw(t *testing.T) { must(t, w.cmd.Process.Signal(unix.SIGCONT)) }

func needRoot(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
}

// dirEnv names a directory to test in, on another file system.
const dirEnv = "VZ_TEST_DIR"

// Whatever several processes do to a tree, who follows the watcher knows the tree exactly when they are frozen.
func TestNothingIsMissed(t *testing.T) {
	needRoot(t)
	dir := os.Getenv(dirEnv)
	if dir == "" {
		dir = t.TempDir()
	}
	const processes, freezes = 4, 12
	in, out := filepath.Join(dir, "in (deleted)"), filepath.Join(dir, "in")
	must(t, os.Mkdir(in, 0o755))
	must(t, os.Mkdir(out, 0o755))
	must(t, treetest.Grow(rand.New(rand.NewPCG(1, 1)), in, 100))
	var workers []*worker
	w, err := Start(in, func() ([]int, error) {
		var pids []int
		for _, w := range workers {
			pids = append(pids, w.cmd.Process.Pid)
		}
		return pids, nil
	})
	must(t, err)
	defer w.Close()
	m := newMirror(in)
	for i := range processes {
		workers = append(workers, startWorker(t, i, in, out))
	}
	follow := func() {
		t.Helper()
		d, err := w.Changed(context.Background())
		must(t, err)
		m.apply(d)
	}
	for i := range freezes {
		for _, w := range workers {
			for range 3 {
				if !w.said.Scan() {
					t.Fatal("a worker has ended")
				}
			}
			follow()
		}
		for _, w := range workers {
			w.freeze(t)
		}
		follow()
		if err := m.check(); err != nil {
			t.Fatalf("freeze %d: %v", i, err)
		}
		for _, w := range workers {
			w.thaw(t)
		}
	}
	if m.lost != nil {
		t.Errorf("the watcher gave up: %q", m.lost)
	}
}

// The guest decides how long a look at its processes takes.
func TestLookEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	users := newUsers(tree{}, func() ([]int, error) { cancel(); return []int{os.Getpid()}, nil })
	users.overlay = overlaid // no mounts are read
	if _, err := users.look(ctx, nil); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
