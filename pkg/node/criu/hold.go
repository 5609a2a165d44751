package criu

import (
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Holds tells whether restored tasks will wait for [Worker.LetGo]. Else a hook of [PostRestore] has to hold them. Not to be asked before CRIU has called another hook.
func (w *Worker) Holds() bool { return w.holds.Load() }

// AwaitFinished waits until every restored thread has its credentials and filters, has lost CRIU's code, and is stopped before its first instruction.
// Restore has to be under way, with a worker that [Worker.Holds].
func (w *Worker) AwaitFinished(ctx context.Context) error {
	if !w.Holds() {
		return fmt.Errorf("this build of CRIU lacks the feature %q", FeatureHold)
	}
	select {
	case <-w.finished:
		return nil
	case <-w.ended:
		return &Error{Op: "restore", Text: w.logTail(logOf("restore")), Err: errors.New("it has ended")}
	case <-ctx.Done():
		return ctx.Err()
	}
}

// holdTasks returns CRIU's end of the pipe for the word.
func (w *Worker) holdTasks() (*os.File, error) {
	var ends [2]int
	if err := unix.Pipe2(ends[:], unix.O_CLOEXEC); err != nil {
		return nil, fmt.Errorf("pipe: %w", err)
	}
	w.word = os.NewFile(uintptr(ends[1]), "word")
	return os.NewFile(uintptr(ends[0]), "word"), nil
}

// LetGo has restored tasks run. After [PostRestore] CRIU goes on with what it has to do in any case, up to where nothing is left but to let go of them, and waits for
// this word there. If it does not come, since the worker or this process is killed, the kernel kills the tasks. Whether they have lived until the word
// came is told by the result of Restore.
func (w *Worker) LetGo() {
	if w.word != nil {
		_, _ = w.word.Write([]byte{1})
	}
}
