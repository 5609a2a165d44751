package capture

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Mirror keeps a copy of a running container's volumes on the same host, in rounds as a migration does.
type Mirror struct {
	Files // the copy; complete after Finish
	// Reflinked: all trees share their blocks with the originals.
	Reflinked bool

	pairs []*pair
}

// pair copies one tree.
type pair struct {
	Tree     // the copy
	sender   *rootsync.Sender
	receiver *rootsync.Receiver
	crowded  bool // other trees take of the same room
}

// NewMirror prepares a copy of the files in the directory to. track is nil if they do not change. Close the mirror.
func NewMirror(from Files, to string, track func(Tree) (rootsync.Tracker, error)) (*Mirror, error) {
	m := &Mirror{Files: Files{Manifest: from.Manifest, IDBase: from.IDBase}, Reflinked: true}
	for _, t := range from.Trees {
		p := &pair{Tree: Tree{t.Name, filepath.Join(to, backup.VolumeTree(t.Name))}, crowded: len(from.Trees) > 1}
		if err := p.open(t, from.IDBase == 0, track); err != nil {
			m.Close()
			return nil, t.named(err)
		}
		m.Reflinked = p.sender.Reflink(p.receiver) && m.Reflinked
		m.pairs, m.Trees = append(m.pairs, p), append(m.Trees, p.Tree)
	}
	return m, nil
}

func (p *pair) open(from Tree, privileged bool, track func(Tree) (rootsync.Tracker, error)) error {
	if err := os.MkdirAll(p.Dir, 0o700); err != nil {
		return err
	}
	var source, target unix.Stat_t
	if unix.Stat(from.Dir, &source) != nil || unix.Stat(p.Dir, &target) != nil || source.Dev != target.Dev { // else it has no names that collide here
		if err := fstree.CheckFolding(p.Dir); err != nil {
			return err
		}
	}
	room, err := storage.CheckRoom(p.Dir, 1)
	if err != nil {
		return err
	}
	var tracker rootsync.Tracker
	if track != nil {
		if tracker, err = track(from); err != nil {
			return err
		}
	}
	if p.sender, err = rootsync.NewSender(from.Dir, tracker); err != nil {
		if tracker != nil {
			tracker.Close()
		}
		return err
	}
	p.sender.Local()
	if privileged {
		p.sender.Privileged()
	}
	if p.receiver, err = rootsync.NewReceiver(p.Dir, rootsync.Limits{Bytes: room, Privileged: privileged}); err != nil {
		return errors.Join(err, p.sender.Close())
	}
	return nil
}

// Close releases descriptors. The copy stays.
func (m *Mirror) Close() {
	for _, p := range m.pairs {
		_ = p.sender.Close()
		_ = p.receiver.Close()
	}
}

// Send implements [rootsync.Lane].
func (p *pair) Send(ctx context.Context, b *vzpb.TreeBatch) error {
	if p.crowded {
		if _, err := storage.CheckRoom(p.Dir, uint64(b.Size)); err != nil {
			p.receiver.Fail(err) // other lanes may wait for this batch
			return err
		}
	}
	return p.receiver.Apply(ctx, b)
}

func (p *pair) round(ctx context.Context, final bool) (rootsync.Sent, error) {
	sent, err := p.sender.Round(ctx, slices.Repeat([]rootsync.Lane{p}, min(runtime.GOMAXPROCS(0), 4)), final)
	if err == nil {
		err = p.receiver.EndRound(ctx, sent.Last)
	}
	if limit := new(rootsync.LimitError); errors.As(err, &limit) {
		err = fmt.Errorf("the disk is full: a temporary copy of the container's files does not fit into the %d MiB that are free; free some space, or stop the container first", limit.Limit>>20)
	}
	return sent, p.named(err)
}

// round copies what has changed in all trees, side by side.
func (m *Mirror) round(ctx context.Context, final bool) (sum migrate.Round, err error) {
	var mu sync.Mutex
	g, ctx := errgroup.WithContext(ctx)
	for _, p := range m.pairs {
		g.Go(func() error {
			sent, err := p.round(ctx, final)
			mu.Lock()
			defer mu.Unlock()
			sum.Files, sum.Bytes = sum.Files+sent.Files, sum.Bytes+sent.Bytes
			return err
		})
	}
	err = g.Wait()
	m.Bytes = max(m.Bytes, sum.Bytes)
	return sum, err
}

// Update makes one more round while the container runs.
func (m *Mirror) Update(ctx context.Context) error {
	_, err := m.round(ctx, false)
	return err
}

// Converge copies while the container runs, until another round would not leave less for the freeze.
func (m *Mirror) Converge(ctx context.Context, progress func(what string, done, total uint64)) error {
	var rounds []migrate.Round
	for what := "copying files"; !migrate.Enough(rounds); what = "copying changes" {
		stop := every(100*time.Millisecond, func() {
			var done, total uint64
			for _, p := range m.pairs {
				now := p.sender.Progress()
				done, total = done+now.Bytes, total+now.TotalBytes
			}
			progress(what, done, total)
		})
		sent, err := m.round(ctx, false)
		stop()
		if err != nil {
			return err
		}
		rounds = append(rounds, sent)
	}
	return nil
}

// Finish copies the last changes. The container is frozen or stopped.
func (m *Mirror) Finish(ctx context.Context) error {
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
