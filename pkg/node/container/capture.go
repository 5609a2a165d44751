package container

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/node/internal/blocked"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// tree is a directory that nobody changes.
type tree struct {
	dir   string
	bytes uint64 // of content; 0: not known
}

// realRoot is the directory with the container's files, in any layout and on any storage.
func (r *Runtime) realRoot(ctx context.Context, ctid string) (string, error) {
	dir, err := r.files(ctx, r.rootDir(ctid))
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(dir)
}

// capture returns the container's files as of one moment. A stopped container's are read in place. A running one's are copied to the scratch
// space in rounds, as a migration copies them, and it is frozen only for the last round. With memory, its processes are dumped in that freeze.
func (t *taskRun) capture(ctx context.Context, memory bool) (tree, error) {
	root, err := t.realRoot(ctx, t.c.CTID)
	if err != nil {
		return tree{}, err
	}
	_, st, _, err := t.running(t.c.CTID)
	switch {
	case err != nil:
		return tree{}, err
	case st == libcontainer.Stopped && memory:
		return tree{}, ErrNotRunning
	case st == libcontainer.Stopped:
		return tree{dir: root}, nil
	case st != libcontainer.Running:
		return tree{}, errors.New("the container is frozen")
	}
	if memory {
		if err := t.checkDump(ctx, false); err != nil {
			return tree{}, err
		}
	}
	m, err := t.newMirror(root)
	if err != nil {
		return tree{}, err
	}
	defer m.close()
	if err := m.converge(ctx, t.Progress); err != nil {
		return tree{}, err
	}
	if memory {
		err = t.dumpAndThaw(ctx, m)
	} else {
		err = t.whileFrozen(ctx, func() error { return m.finish(ctx) })
	}
	if err != nil {
		return tree{}, err
	}
	t.Unlock()
	return m.tree, nil
}

// whileFrozen runs f with the container's processes frozen. Its network stays up: the kernel queues what arrives.
func (t *taskRun) whileFrozen(ctx context.Context, f func() error) error {
	m, _, err := t.newCgroups(t.c)
	if err != nil {
		return err
	}
	fr, err := newFreezer(m)
	if err != nil {
		return err
	}
	end, err := t.notePause(pause{Attempt: taskAttempt(t.c, t.c.Task.ID)})
	if err != nil {
		return err
	}
	defer end()
	fr.keepFrozen()
	defer fr.dropFrozen()
	var s sourceMove
	before, start := blocked.Observe(threads(m)), time.Now()
	if err = failpoint.Do(ctx, failpoint.HostFreeze, func() error { return fr.freeze(ctx) }); err == nil {
		var noted sync.WaitGroup
		noted.Go(func() { s.calls = before.Interrupted(threads(m), !fr.v2) })
		err = f()
		noted.Wait()
	}
	err = errors.Join(err, s.thawTasks(fr, m))
	t.result.Pause = time.Since(start)
	return err
}

// mirror keeps a copy of a running container's root on the same host.
type mirror struct {
	tree
	sender   *rootsync.Sender
	receiver *rootsync.Receiver
	lanes    []rootsync.Lane
}

func (t *taskRun) newMirror(root string) (*mirror, error) {
	m := &mirror{tree: tree{dir: filepath.Join(t.dir, "root")}}
	if err := os.MkdirAll(m.dir, 0o700); err != nil {
		return nil, err
	}
	room, err := checkRoom(m.dir, 1)
	if err != nil {
		return nil, err
	}
	tracker, err := t.track(taskAttempt(t.c, t.c.Task.ID), root)
	if err != nil {
		return nil, err
	}
	if m.sender, err = rootsync.NewSender(root, tracker); err != nil {
		return nil, errors.Join(err, tracker.Close())
	}
	m.sender.Local()
	if t.c.Spec.Privileged {
		m.sender.Privileged()
	}
	if m.receiver, err = rootsync.NewReceiver(m.dir, rootsync.Limits{Bytes: room, Privileged: t.c.Spec.Privileged}); err != nil {
		return nil, errors.Join(err, m.sender.Close())
	}
	for range min(runtime.GOMAXPROCS(0), 4) {
		m.lanes = append(m.lanes, m)
	}
	return m, nil
}

func (m *mirror) close() {
	_ = m.sender.Close() // both only release descriptors
	_ = m.receiver.Close()
}

// Send implements [rootsync.Lane].
func (m *mirror) Send(ctx context.Context, b *vzpb.TreeBatch) error { return m.receiver.Apply(ctx, b) }

func (m *mirror) round(ctx context.Context, final bool) (rootsync.Sent, error) {
	sent, err := m.sender.Round(ctx, m.lanes, final)
	if err == nil {
		err = m.receiver.EndRound(ctx, sent.Last)
	}
	if limit := new(rootsync.LimitError); errors.As(err, &limit) {
		err = fmt.Errorf("the disk is full: a temporary copy of the container's files does not fit into the %d MiB that are free; free some space, or stop the container first", limit.Limit>>20)
	}
	return sent, err
}

// converge copies while the container runs, until another round would not leave less for the freeze.
func (m *mirror) converge(ctx context.Context, progress func(what string, done, total uint64)) error {
	var rounds []migrate.Round
	for !migrate.Enough(rounds) {
		what := "copying changes"
		if len(rounds) == 0 {
			what = "copying files"
		}
		stop := every(100*time.Millisecond, func() {
			p := m.sender.Progress()
			progress(what, p.Bytes, p.TotalBytes)
		})
		sent, err := m.round(ctx, false)
		stop()
		if err != nil {
			return err
		}
		m.bytes = max(m.bytes, sent.Bytes)
		rounds = append(rounds, migrate.Round{Files: sent.Files, Bytes: sent.Bytes})
	}
	return nil
}

// finish copies the last changes. The container is frozen.
func (m *mirror) finish(ctx context.Context) error {
	return failpoint.Do(ctx, failpoint.HostCapture, func() error {
		_, err := m.round(ctx, true)
		return err
	})
}

// every calls f now and periodically, until stop has returned.
func every(period time.Duration, f func()) (stop func()) {
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			f()
			select {
			case <-done:
				return
			case <-time.After(period):
			}
		}
	})
	return func() {
		close(done)
		wg.Wait()
	}
}

// pause says that a task has frozen a container, or is resuming one. It is kept in the run directory, since neither outlasts a boot.
type pause struct {
	Attempt migrate.Attempt
	Suspend uint64 // the ID of the memory image that the processes are being saved to, and then ended
	Resume  uint64 // the ID of the one that they are being restored from
}

func (r *Runtime) pauseBase() string { return filepath.Join(r.cfg.RunDir, "paused") }

func (r *Runtime) notePause(p pause) (end func(), err error) {
	file := filepath.Join(r.pauseBase(), p.Attempt.Container.CTID+".json")
	return func() { _ = os.Remove(file) }, writeJSON(file, p) // a note that stays causes a thaw of what runs
}

// recoverPause ends what a dead agent has left frozen or half resumed.
func (r *Runtime) recoverPause(ctx context.Context, p pause) error {
	a, c := p.Attempt, p.Attempt.Container
	switch {
	case p.Suspend != 0 && r.hasSnapshotFile(c, cluster.MemoryFile(p.Suspend)):
		return r.endSuspended(ctx, a)
	case p.Resume == 0:
		return r.Thaw(ctx, a)
	case r.hasSnapshotFile(c, resumedFile(p.Resume)):
		return r.resume(ctx, a, a.Epoch+1)
	}
	return nil // the restored processes have died with the agent, and the image is still there
}
