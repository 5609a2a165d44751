package criu

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/apparmor"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// Config says how a worker is started.
type Config struct {
	Path string // of the criu program
	// Dir is the worker's own directory: it keeps the log, and the pid file by which [KillStale] finds a worker that
	// outlived its agent. Empty: no pid file, and no log in errors.
	Dir string
	// Cgroups are directories of existing cgroups (each hierarchy's at most one) that the worker, and with it every
	// restored task, is born in. Empty: those of this process.
	Cgroups []string
	// NewCgroupNS gives the worker, and with it every restored task, a cgroup namespace rooted at Cgroups.
	NewCgroupNS bool
	// Pages makes a dump's pages go to this process: see [Worker.DumpPages].
	Pages bool
	// Preload is ignored.
	//
	// Deprecated: what the libraries did are features of our build of CRIU. See [Features].
	Preload string
	// Inherit is a file of package inherit, for a CRIU with [FeatureInheritedMemory] that restores. Empty: none.
	Inherit string
	// Hold is for a CRIU with [FeatureHold] that restores: see [Worker.LetGo].
	Hold bool
	// ShareFilter promises that every restored process has a seccomp filter, and that the oldest denies no call of a restore but userfaultfd and
	// pidfd_open. CRIU may then install it once, before it forks the tasks.
	ShareFilter bool
	// Inside is a process whose network, IPC and UTS namespaces this CRIU is put into; 0: it stays in ours. See [LookAround].
	Inside int
	// DumpsIPC keeps it out of that IPC namespace, which it then dumps itself.
	DumpsIPC bool
	// Dumps is the first process of what this CRIU is to dump. CRIU joins its AppArmor namespace, and so finds no label to record. 0: none.
	Dumps int
	// Without are features that CRIU is to turn off although it lists them. Only tests have a use for that.
	Without []string
	// Move moves the thread that starts the worker to where it is to begin; nil: it begins where this process is.
	Move func()
	// Spawn starts the process in place of exec.Cmd.Start, and returns its pid and a function that waits for its end. It has to give it a
	// session of its own, and its cgroups: Cgroups and NewCgroupNS must be unset. nil: it is a child of this process.
	Spawn func(*exec.Cmd) (pid int, wait func(), err error)
}

// Worker is a `criu swrk` process that waits for its one request. Not safe for concurrent use, but for [Worker.Kill].
type Worker struct {
	cfg    Config
	cmd    *exec.Cmd
	pid    int
	master atomic.Pointer[os.File] // see TakeMaster
	conn   *net.UnixConn
	pages  *os.File // our end of the page server's socket; nil: none
	word   *os.File // the way of LetGo's word; nil: nobody waits for it
	wordFD int      // its end in CRIU
	waits  bool     // it waits for Begin by itself
	shows  bool     // it looks for what Show writes
	asked  bool     // it has its request
	begun  bool     // it may touch the tasks that it dumps
	owes   bool     // its first notification has no answer yet

	features []string
	holds    atomic.Bool   // see Holds
	finished chan struct{} // see AwaitFinished

	since time.Time    // from when on it works on its request, if it does not wait for an answer
	own   atomic.Int64 // see OwnTime

	serving atomic.Int32 // see serve
	killed  sync.Once
	ended   chan struct{} // closed when the process was reaped
}

const (
	pidFile = "criu.pid"
	// lastWords is how long an answer may take from the worker's end: it has been sent before.
	lastWords = 100 * time.Millisecond
)

// Start starts a worker, which then waits for its request for as long as it takes.
func Start(cfg Config) (*Worker, error) {
	var w *Worker
	features := Features(cfg.Path)
	err := thread.Do(func() (err error) {
		w, err = start(cfg, features)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("start criu: %w", err)
	}
	return w, nil
}

func start(cfg Config, features []string) (*Worker, error) {
	attr := &syscall.SysProcAttr{Setsid: true}
	for _, dir := range cfg.Cgroups {
		err := writeExisting(filepath.Join(dir, "tasks"), strconv.Itoa(unix.Gettid()))
		if errors.Is(err, os.ErrNotExist) { // v2: one thread cannot be moved alone, but a child can be born there
			fd, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
			if err != nil {
				return nil, fmt.Errorf("open cgroup %s: %w", dir, err)
			}
			defer unix.Close(fd)
			attr.UseCgroupFD, attr.CgroupFD = true, fd
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("join cgroup %s: %w", dir, err)
		}
	}
	if cfg.Inside > 0 {
		if err := enter(cfg.Inside, cfg.DumpsIPC); err != nil {
			return nil, err
		}
	}
	if cfg.Dumps > 0 {
		if err := apparmor.Join(cfg.Dumps); err != nil {
			return nil, err
		}
		// A dump is ended by a limit on the size of its files. That must fail its writes, and not kill it.
		if err := unix.PthreadSigmask(unix.SIG_BLOCK, &unix.Sigset_t{Val: [16]uint64{1 << (unix.SIGXFSZ - 1)}}, nil); err != nil {
			return nil, err
		}
	}
	if cfg.Move != nil {
		cfg.Move()
	}
	if cfg.NewCgroupNS {
		attr.Unshareflags = unix.CLONE_NEWCGROUP
	}
	fds, err := unix.Socketpair(unix.AF_LOCAL, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("socketpair: %w", err)
	}
	ours, theirs := os.NewFile(uintptr(fds[0]), "criu"), os.NewFile(uintptr(fds[1]), "criu")
	defer theirs.Close()
	conn, err := net.FileConn(ours)
	ours.Close()
	if err != nil {
		return nil, fmt.Errorf("socketpair: %w", err)
	}
	w := &Worker{cfg: cfg, conn: conn.(*net.UnixConn), features: features, finished: make(chan struct{}), ended: make(chan struct{})}
	// By content the agents have compared all files. For build IDs CRIU would look into each mapped one, here and there, under the freeze.
	w.cmd = exec.Command(cfg.Path, "swrk", "3", "--no-default-config", "--file-validation", "filesize")
	w.cmd.ExtraFiles = []*os.File{theirs}
	if cfg.Pages {
		pages, err := w.pageSocket()
		if err != nil {
			w.close()
			return nil, fmt.Errorf("socket for pages: %w", err)
		}
		defer pages.Close()
		w.cmd.ExtraFiles = append(w.cmd.ExtraFiles, pages)
	}
	if cfg.Hold && w.has(FeatureHold) {
		word, err := w.holdTasks()
		if err != nil {
			w.close()
			return nil, err
		}
		defer word.Close()
		w.cmd.ExtraFiles = append(w.cmd.ExtraFiles, word)
		w.wordFD = 2 + len(w.cmd.ExtraFiles)
	}
	w.cmd.SysProcAttr = attr
	// PATH is for tar, which CRIU runs for a tmpfs that the container mounted itself.
	// All symbols are bound at once: otherwise every process of a restore looks up the same ones again.
	w.cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/nonexistent", "LD_BIND_NOW=1", "CRIU_WITHOUT=" + strings.Join(cfg.Without, ",")}
	if slices.Contains(cfg.Without, "same-vdso") {
		w.cmd.Env = append(w.cmd.Env, "CRIU_FAULT=127") // FI_VDSO_TRAMPOLINES
	}
	w.shows = cfg.Pages && cfg.Dir != "" && w.has("shown-pages")
	w.cmd.Dir = "/"
	spawn := cfg.Spawn
	if spawn == nil {
		spawn = spawnChild
	}
	var wait func()
	if w.pid, wait, err = spawn(w.cmd); err != nil {
		w.close()
		return nil, err
	}
	go func() {
		wait()
		// A helper of its own may have outlived it and keep the socket open: the end of file would never come.
		_ = w.conn.SetReadDeadline(time.Now().Add(lastWords))
		close(w.ended)
	}()
	if err := w.writePidFile(); err != nil {
		w.Kill()
		return nil, err
	}
	return w, nil
}

func spawnChild(cmd *exec.Cmd) (int, func(), error) {
	if err := cmd.Start(); err != nil {
		return 0, nil, err
	}
	return cmd.Process.Pid, func() { _ = cmd.Wait() }, nil
}

// writeExisting writes to a file of a kernel file system, which answers an attempt to create with other errors.
func writeExisting(file, s string) error {
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.WriteString(s)
	return err
}

// close closes this process's ends of the sockets.
func (w *Worker) close() {
	w.conn.Close()
	if f := w.TakeMaster(); f != nil {
		f.Close()
	}
	if w.pages != nil {
		w.pages.Close()
	}
	if w.word != nil {
		w.word.Close()
	}
}

// Pid of the worker process.
func (w *Worker) Pid() int { return w.pid }

// Kill ends the worker and every process below it, without giving any of them the chance to do something more, and waits
// until they are gone. After a successful restore the container is no longer below it. May be called at any time, repeatedly.
func (w *Worker) Kill() {
	w.killed.Do(func() {
		select {
		case <-w.ended:
			killSession(w.Pid())
		default:
			killTree(w.Pid())
		}
		w.close()
	})
	<-w.ended
	w.removePidFile()
}

// finish is for a worker that has succeeded: there is nothing left to kill, what it restored is not its own any more.
func (w *Worker) finish() {
	w.killed.Do(w.close)
	<-w.ended
	w.removePidFile()
}

func (w *Worker) writePidFile() error {
	if w.cfg.Dir == "" {
		return nil
	}
	start, err := startTime(w.Pid())
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(w.cfg.Dir, pidFile), []byte(fmt.Sprintf("%d %d\n", w.Pid(), start)), 0o600)
}

func (w *Worker) removePidFile() {
	if w.cfg.Dir != "" {
		_ = os.Remove(filepath.Join(w.cfg.Dir, pidFile))
	}
}

// AwaitStale waits until the worker that was started with this directory, by whatever process, has ended.
func AwaitStale(ctx context.Context, dir string) error {
	pid, begun, err := readPidFile(dir)
	if err != nil || pid == 0 {
		return err
	}
	return waitGone(ctx, pid, begun)
}

// readPidFile returns 0 if there is no, or no whole, pid file.
func readPidFile(dir string) (pid int, begun uint64, err error) {
	b, err := os.ReadFile(filepath.Join(dir, pidFile))
	if errors.Is(err, os.ErrNotExist) {
		return 0, 0, nil
	}
	if err != nil {
		return 0, 0, fmt.Errorf("read pid of criu: %w", err)
	}
	if n, err := fmt.Sscanf(string(b), "%d %d", &pid, &begun); n != 2 || err != nil || pid <= 1 {
		return 0, 0, nil
	}
	return pid, begun, nil
}

// KillStale kills the worker that was started with this directory, by whatever process, and everything below it. It does
// nothing if that worker has ended.
func KillStale(ctx context.Context, dir string) error {
	pid, begun, err := readPidFile(dir)
	if err != nil || pid == 0 {
		return err
	}
	switch now, err := startTime(pid); {
	case err != nil:
		killSession(pid)
	case now == begun:
		killTree(pid)
		if err := waitGone(ctx, pid, begun); err != nil {
			return fmt.Errorf("kill stale criu %d: %w", pid, err)
		}
	}
	return os.Remove(filepath.Join(dir, pidFile))
}
