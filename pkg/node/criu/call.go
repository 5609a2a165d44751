package criu

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/checkpoint-restore/go-criu/v7/rpc"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"
)

// Point is a notification of CRIU.
type Point string

// The notifications that matter here, in CRIU's order.
const (
	PreDump         Point = "pre-dump"         // nothing is seized yet
	QueryExtFiles   Point = "query-ext-files"  // tasks are seized, nothing was read from them
	PostDump        Point = "post-dump"        // images are complete; an error fails the dump
	PreRestore      Point = "pre-restore"      // nothing is made yet
	SetupNamespaces Point = "setup-namespaces" // pid is the root task, alone in its new namespaces
	PostSetupNS     Point = "post-setup-namespaces"
	PostRestore     Point = "post-restore" // every task is parked before its first instruction; an error kills them all
	PreResume       Point = "pre-resume"   // too late to fail: errors are ignored from here on
	PostResume      Point = "post-resume"
)

// Hook is called at a notification; CRIU waits for it. pid is the root task's on this host where CRIU tells it, else 0.
type Hook func(ctx context.Context, pid int) error

// Hooks are the notifications that the caller wants; the others are answered at once.
type Hooks map[Point]Hook

// ErrFailed is in an [Error] if CRIU has given up by itself: it was not killed, and no hook has failed.
var ErrFailed = errors.New("failed")

// Error is a failed operation of CRIU.
type Error struct {
	Op   string // dump, restore...
	Text string // what CRIU said: the last error lines of its log
	Err  error  // the hook's error or the context's, if that was the reason
}

func (e *Error) Error() string {
	s := "criu " + e.Op
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	if e.Text != "" {
		s += ": " + e.Text
	}
	return s
}

func (e *Error) Unwrap() error { return e.Err }

// PrepareDump sends the request of a dump before its time: CRIU gets ready for it, and touches nothing before Begin, Dump or DumpPages is called, the latter with the
// same options.
func (w *Worker) PrepareDump(opts *rpc.CriuOpts) error {
	err := w.ask("dump", rpc.CriuReqType_DUMP, opts)
	if err != nil {
		return err
	}
	defer time.AfterFunc(prepareLimit, w.Kill).Stop()
	resp, err := w.hear(make([]byte, 64<<10))
	if err != nil || Point(resp.GetNotify().GetScript()) != PreDump {
		return &Error{Op: "dump", Text: w.logTail(logOf("dump")), Err: cmp.Or(err, errors.New("it does not begin"))}
	}
	if w.owes = !w.waits; w.owes { // then it waits for this answer
		return nil
	}
	return w.send(answer(true)) // it waits later: see Begin
}

// prepareLimit is how long CRIU may take until it is about to look at the tasks, or at the images.
const prepareLimit = 30 * time.Second

// PrepareRestore does the same for [Worker.Restore]. CRIU begins to read images: one that is not there yet has to be a FIFO, whose reader waits.
func (w *Worker) PrepareRestore(opts *rpc.CriuOpts) error {
	err := w.ask("restore", rpc.CriuReqType_RESTORE, opts)
	if errors.Is(err, unix.EPIPE) {
		return w.notReady(errEnded)
	}
	return err
}

var errEnded = errors.New("it has ended")

func (w *Worker) notReady(err error) error {
	return &Error{Op: "restore", Text: w.logTail(logOf("restore")), Err: fmt.Errorf("it does not get ready: %w", err)}
}

// AwaitReading returns the writing end of a FIFO once a CRIU that was told of a restore has opened it, and so is ready for its images.
func (w *Worker) AwaitReading(ctx context.Context, fifo string) (*os.File, error) {
	ctx, cancel := context.WithTimeout(ctx, prepareLimit)
	defer cancel()
	for {
		fd, err := unix.Open(fifo, unix.O_WRONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		if err == nil {
			return os.NewFile(uintptr(fd), fifo), nil
		}
		if errors.Is(err, unix.ENXIO) { // nobody reads yet
			select {
			case <-time.After(time.Millisecond):
				continue
			case <-w.ended:
				err = errEnded
			case <-ctx.Done():
				err = ctx.Err()
			}
		}
		return nil, w.notReady(err)
	}
}

// Dump sends the one request of this worker and returns when CRIU is done and its process has ended.
// When ctx ends first, everything is killed: the tasks then run if they were not frozen by somebody else.
func (w *Worker) Dump(ctx context.Context, opts *rpc.CriuOpts, hooks Hooks) error {
	return w.operate(ctx, "dump", rpc.CriuReqType_DUMP, opts, hooks)
}

// Restore is Dump for restoring. On failure no restored task is left.
func (w *Worker) Restore(ctx context.Context, opts *rpc.CriuOpts, hooks Hooks) error {
	return w.operate(ctx, "restore", rpc.CriuReqType_RESTORE, opts, hooks)
}

func (w *Worker) operate(ctx context.Context, op string, t rpc.CriuReqType, opts *rpc.CriuOpts, hooks Hooks) error {
	stop := context.AfterFunc(ctx, w.Kill)
	var err error
	if !w.asked {
		err = w.ask(op, t, opts)
	}
	if err == nil {
		_, err = w.converse(ctx, hooks)
	}
	if !stop() {
		err = errors.Join(ctx.Err(), err)
	}
	if err != nil {
		// CRIU has cleaned up behind itself if it could answer; if it could not, this does.
		w.Kill()
		return &Error{Op: op, Text: w.logTail(logOf(op)), Err: err}
	}
	w.finish()
	return nil
}

func logOf(op string) string { return op + ".log" }

// ask sends the request of an operation.
func (w *Worker) ask(op string, t rpc.CriuReqType, opts *rpc.CriuOpts) error {
	if opts.LogFile == nil && opts.WorkDirFd != nil {
		opts.LogFile = proto.String(logOf(op))
	}
	if opts.LogLevel == nil {
		opts.LogLevel = proto.Int32(1) // errors: each written line costs time while tasks stand still
	}
	if w.pages != nil {
		opts.Ps = &rpc.CriuPageServerInfo{Fd: proto.Int32(pagesFD)}
	}
	opts.NotifyScripts = proto.Bool(true)
	w.asked = true
	return w.send(&rpc.CriuReq{Type: &t, Opts: w.withOwnOptions(t, opts)})
}

func (w *Worker) send(req *rpc.CriuReq) error {
	b, err := proto.Marshal(req)
	if err != nil {
		return err
	}
	if _, err := w.conn.Write(b); err != nil {
		return fmt.Errorf("send to criu: %w", err)
	}
	return nil
}

// converse answers CRIU's notifications until it gives the result.
func (w *Worker) converse(ctx context.Context, hooks Hooks) (*rpc.CriuResp, error) {
	buf := make([]byte, 64<<10)
	ahead := 0 // notifications to come that have their answer
	var hookErr error
	var own time.Duration
	if w.since.IsZero() {
		w.since = time.Now()
	}
	if w.owes {
		if err := w.send(answer(true)); err != nil {
			return nil, err
		}
	}
	for {
		resp, err := w.hear(buf)
		if ahead > 0 && errors.Is(err, unix.ECONNRESET) { // it has ended, and not asked for every answer: what it said is still there
			resp, err = w.hear(buf)
		}
		if err != nil {
			return nil, errors.Join(hookErr, err)
		}
		if resp.GetType() != rpc.CriuReqType_NOTIFY {
			if hookErr != nil {
				return nil, hookErr
			}
			if !resp.GetSuccess() {
				return nil, ErrFailed
			}
			return resp, nil
		}
		point := Point(resp.GetNotify().GetScript())
		if own += time.Since(w.since); point == PostDump || point == PostRestore {
			w.own.Store(int64(own))
		}
		if hook := hooks[point]; hook != nil && hookErr == nil {
			done := w.serve()
			hookErr = hook(ctx, int(resp.GetNotify().GetPid()))
			done()
		}
		w.since = time.Now()
		if ahead > 0 {
			ahead--
			continue
		}
		if err := w.send(answer(hookErr == nil)); err != nil {
			return nil, errors.Join(hookErr, err)
		}
		if point == PostRestore && hookErr == nil && hooks[PreResume] == nil && hooks[PostResume] == nil {
			// Nothing is asked any more that would count, and the tasks wait: CRIU need not wait for the answers.
			for ; ahead < 3 && w.send(answer(true)) == nil; ahead++ { // network-unlock, pre-resume, post-resume
			}
		}
	}
}

// OwnTime is how long CRIU has taken until [PostDump] or [PostRestore], without the time in hooks; 0 before that.
func (w *Worker) OwnTime() time.Duration { return time.Duration(w.own.Load()) }

// hear reads what CRIU says next.
func (w *Worker) hear(buf []byte) (*rpc.CriuResp, error) {
	for {
		n, err := w.read(buf)
		if err != nil || n <= 0 {
			return nil, endedEarly{err}
		}
		resp := &rpc.CriuResp{}
		if err := proto.Unmarshal(buf[:n], resp); err != nil {
			return nil, fmt.Errorf("answer of criu: %w", err)
		}
		if !w.note(resp) {
			return resp, nil
		}
	}
}

// endedEarly is the end of a CRIU that has not said how it went.
type endedEarly struct{ err error }

func (endedEarly) Error() string   { return "criu ended without an answer" }
func (e endedEarly) Unwrap() error { return e.err }

// answer is that to a notification.
func answer(success bool) *rpc.CriuReq {
	return &rpc.CriuReq{Type: rpc.CriuReqType_NOTIFY.Enum(), NotifySuccess: proto.Bool(success)}
}

func (w *Worker) read(buf []byte) (int, error) {
	oob := make([]byte, unix.CmsgSpace(4))
	n, oobn, _, _, err := w.conn.ReadMsgUnix(buf, oob)
	if oobn > 0 {
		w.keepMaster(oob[:oobn])
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return w.waiting(buf)
	}
	return n, err
}

// waiting reads what is there already. CRIU ends after its answer, and on a busy host more time than lastWords can go by before we come
// to read it.
func (w *Worker) waiting(buf []byte) (n int, err error) {
	if err := w.conn.SetReadDeadline(time.Time{}); err != nil {
		return 0, err
	}
	raw, err := w.conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	var got error
	err = raw.Read(func(fd uintptr) bool {
		n, got = unix.Read(int(fd), buf) // the socket does not block
		return true
	})
	return n, errors.Join(err, got)
}

// logTail returns the last error lines of a log, and the first, which often has the cause. That CRIU could not raise a limit is none.
func (w *Worker) logTail(name string) string {
	if w.cfg.Dir == "" {
		return ""
	}
	b, err := os.ReadFile(filepath.Join(w.cfg.Dir, name))
	if err != nil {
		return ""
	}
	var lines []string
	for line := range strings.Lines(string(b)) {
		line = strings.TrimSpace(line)
		if strings.Contains(line, "Error") && !strings.Contains(line, "RLIMIT_NOFILE") {
			lines = append(lines, line)
		}
	}
	const most = 4
	if len(lines) > most {
		lines = append(lines[:1], lines[len(lines)-most:]...)
	}
	return strings.Join(lines, "; ")
}
