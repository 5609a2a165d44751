package vm

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

var (
	enabled  = flag.Bool("vm", false, "run the tests; they need root and scripts/vm-images.sh")
	stateDir = flag.String("dir", "/var/tmp/vzvm", "directory for disks and logs")
	hold     = flag.Bool("hold", false, "keep each lab up after its checks, until its file 'hold' is removed")
	oldAgent = flag.String("old-agent", "", "vznode of an earlier release, whose containers the agent must adopt")
	oldDist  = flag.String("old-packages", "", "directory with packages whose setup makes the multicast network, for TestConversion to upgrade")

	repo, _  = filepath.Abs("../..")
	binDir   = cmp.Or(os.Getenv("VZ_BIN"), repo+"/bin")
	cacheDir = cmp.Or(os.Getenv("VZ_CACHE"), "/var/cache/vzcluster")
)

const (
	// netnsEnv has the path under which the lab's network namespace is reached from outside.
	netnsEnv = "VZVM_NETNS"
	// stepLimit only ends a step that hangs.
	stepLimit = 8 * time.Minute
	// slowCommand is the time above which a command is printed.
	slowCommand = 20 * time.Second
)

// TestMain reruns the tests as pid 1 of new namespaces. The lab has no route out, and however the tests end, no VM, device or mount remains.
func TestMain(m *testing.M) {
	flag.Parse()
	if !*enabled || os.Getenv(netnsEnv) != "" {
		os.Exit(m.Run())
	}
	if err := rerun(); err != nil {
		fmt.Fprintln(os.Stderr, "VM lab:", err)
		os.Exit(1)
	}
}

func rerun() error {
	runtime.LockOSThread() // Pdeathsig follows the thread
	const script = `read -r pid _ </proc/self/stat && mount --make-rprivate / && mount -t proc proc /proc && ` + netnsEnv + `=/proc/$pid/ns/net exec "$@"`
	cmd := exec.Command("sh", slices.Concat([]string{"-c", script, "sh"}, os.Args)...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID | syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	return cmd.Run()
}

// check runs a subtest and prints a line for it. Checks build on each other, so the first failure ends the test.
func check(t *testing.T, name string, f func(t *testing.T)) {
	t.Helper()
	if !passes(t, name, f) {
		t.FailNow()
	}
}

// passes is check for one that no other builds on.
func passes(t *testing.T, name string, f func(t *testing.T)) bool {
	t.Helper()
	return t.Run(name, func(t *testing.T) {
		defer func(start time.Time) {
			result := "ok"
			if t.Failed() {
				result = "FAIL"
			}
			fmt.Printf("%-4s %4.0fs  %s\n", result, time.Since(start).Seconds(), name)
		}(time.Now())
		f(t)
	})
}

// try runs a program outside the VMs and returns its trimmed stdout. An error includes all output.
// On a busy machine an emulated host can miss the deadline for accepting a gRPC connection. The command has had no effect then, and is repeated.
func try(argv ...string) (string, error) {
	for attempt := 1; ; attempt++ {
		out, err := tryOnce(argv)
		if err == nil || attempt == 10 || !strings.Contains(err.Error(), "connection error: desc") {
			return out, err
		}
		time.Sleep(3 * time.Second)
	}
}

func tryOnce(argv []string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), stepLimit)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stderr, cmd.WaitDelay = &stderr, 10*time.Second
	began := time.Now()
	out, err := cmd.Output()
	if took := time.Since(began); took > slowCommand {
		fmt.Printf("     %4.0fs    %s %.100q\n", took.Seconds(), filepath.Base(argv[0]), strings.Join(argv[1:], " "))
	}
	if err != nil {
		err = &commandError{argv, err, string(out) + stderr.String()}
	}
	return strings.TrimSpace(string(out)), err
}

type commandError struct {
	argv   []string
	err    error
	output string
}

func (e *commandError) Error() string { return fmt.Sprintf("%q: %v\n%s", e.argv, e.err, e.output) }

func run(t *testing.T, argv ...string) string {
	t.Helper()
	out, err := try(argv...)
	must(t, err)
	return out
}

// refused runs a program that must fail and print text.
func refused(t *testing.T, text string, argv ...string) {
	t.Helper()
	_, err := try(argv...)
	if e, ok := err.(*commandError); !ok || !strings.Contains(e.output, text) {
		t.Fatalf("%q: want a failure with %q, got %v", argv, text, err)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(stepLimit); !ok(); time.Sleep(500 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func write(t *testing.T, path, content string, mode os.FileMode) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(content), mode))
}

// process is a program that runs in the background.
type process struct {
	*exec.Cmd
	log  string
	done chan struct{}
}

// spawn starts a program, appends its output to log, and kills it when t ends.
func spawn(t *testing.T, log string, argv ...string) *process {
	t.Helper()
	out, err := os.OpenFile(log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	must(t, err)
	defer out.Close()
	p := &process{exec.Command(argv[0], argv[1:]...), log, make(chan struct{})}
	p.Stdout, p.Stderr = out, out
	p.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // the scheduler shares CPU time by session
	must(t, p.Start())
	go func() {
		_ = p.Wait() // see ProcessState
		close(p.done)
	}()
	t.Cleanup(func() { p.stop(syscall.SIGKILL) })
	return p
}

func (p *process) stop(sig syscall.Signal) {
	_ = p.Process.Signal(sig) // it may have exited
	<-p.done
}

func (p *process) exited() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

func (p *process) output() string {
	b, _ := os.ReadFile(p.log)
	return string(b)
}
