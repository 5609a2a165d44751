package rootcopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"golang.org/x/sync/errgroup"
)

// Volume is a tree that is sent beside the root. The fields are as those of [Config].
type Volume struct {
	Name       string
	Dir        string
	Tracker    rootsync.Tracker
	KeepInodes bool
}

// sender sends one tree. The root's has no name.
type sender struct {
	*rootsync.Sender
	name string
}

// senders are those of the root and then of the volumes.
type senders []sender

// openSenders takes the trackers over, also if it fails.
func openSenders(cfg Config) (senders, error) {
	trees := append([]Volume{{Dir: cfg.Root, Tracker: cfg.Tracker, KeepInodes: cfg.KeepInodes}}, cfg.Volumes...)
	var all senders
	for i, v := range trees {
		s, err := rootsync.NewSender(v.Dir, v.Tracker)
		if err != nil {
			for _, v := range trees[i:] {
				if v.Tracker != nil {
					v.Tracker.Close()
				}
			}
			all.close()
			return nil, about(v.Name, err)
		}
		if v.KeepInodes {
			s.KeepInodes()
		}
		if v.KeepInodes && cfg.Cache != nil {
			s.WatchBlocks()
		}
		if cfg.Privileged {
			s.Privileged()
		}
		if cfg.Cache != nil {
			s.UseHashes(cmp.Or(cfg.Cache.Load(v.Name), rootsync.NewHashes(0)))
		}
		all = append(all, sender{s, v.Name})
	}
	return all, nil
}

// volumeError says in which tree something has failed.
type volumeError struct {
	name string
	error
}

func (e volumeError) Unwrap() error { return e.error }

func (e volumeError) Error() string {
	if e.name == "" {
		return e.error.Error()
	}
	return fmt.Sprintf("volume %s: %v", e.name, e.error)
}

// about names the tree in an error, unless that is the target's or another tree's.
func about(volume string, err error) error {
	if err == nil || errors.As(err, new(volumeError)) || errors.As(err, new(*RefusedError)) {
		return err
	}
	return volumeError{volume, err}
}

func (all senders) close() (err error) {
	for _, s := range all {
		err = errors.Join(err, s.Close())
	}
	return err
}

// resume goes back to what the target has.
func (all senders) resume(o *vzpb.TransferOpened) {
	for i, applied := range append([]uint64{o.Applied}, o.Volumes...) {
		all[i].Resume(applied)
	}
}

func (all senders) progress() (sum rootsync.Progress) {
	for _, s := range all {
		p := s.Progress()
		sum.Files, sum.TotalFiles = sum.Files+p.Files, sum.TotalFiles+p.TotalFiles
		sum.Bytes, sum.TotalBytes = sum.Bytes+p.Bytes, sum.TotalBytes+p.TotalBytes
		sum.Rate += p.Rate
	}
	return sum
}

// round sends what has changed in all trees. They look for changes side by side, and take turns at the streams: a batch may have to wait at the
// target for an earlier one, and two trees on the same streams could block each other for ever.
func (all senders) round(ctx context.Context, streams []*stream, final bool) (sum rootsync.Sent, end *vzpb.TransferRoundEnd, err error) {
	var busy sync.Mutex
	sent := make([]rootsync.Sent, len(all))
	send := func(ctx context.Context, i int) (err error) {
		turn := &turn{busy: &busy}
		defer turn.end()
		lanes := make([]rootsync.Lane, len(streams))
		for j, s := range streams {
			lanes[j] = treeLane{s, uint32(i), turn}
		}
		sent[i], err = all[i].Round(ctx, lanes, final)
		return about(all[i].name, err)
	}
	if err := sideBySide(ctx, len(all), send); err != nil {
		return sum, nil, err
	}
	sum, end = total(sent)
	return sum, end, nil
}

// total adds up the rounds of all trees.
func total(sent []rootsync.Sent) (sum rootsync.Sent, end *vzpb.TransferRoundEnd) {
	sum, end = sent[0], &vzpb.TransferRoundEnd{Last: sent[0].Last}
	for _, s := range sent[1:] {
		sum.Files, sum.Bytes, sum.Reused = sum.Files+s.Files, sum.Bytes+s.Bytes, sum.Reused+s.Reused
		end.Volumes = append(end.Volumes, s.Last)
		sum.Left, sum.Compared = sum.Left+s.Left, sum.Compared+s.Compared
	}
	return sum, end
}

// sideBySide calls f for n trees at once. The first error ends the others.
func sideBySide(ctx context.Context, n int, f func(ctx context.Context, i int) error) error {
	if n == 1 { // no wait for the scheduler under the freeze
		return f(ctx, 0)
	}
	g, ctx := errgroup.WithContext(ctx)
	for i := range n {
		g.Go(func() error { return f(ctx, i) })
	}
	return g.Wait()
}

// turn is a tree's hold on the streams, from its first batch to the end of its round.
type turn struct {
	busy  *sync.Mutex
	once  sync.Once
	taken bool
}

func (t *turn) take() {
	t.once.Do(func() {
		t.busy.Lock()
		t.taken = true
	})
}

func (t *turn) end() {
	if t.taken {
		t.busy.Unlock()
	}
}

// treeLane is a stream as one tree sees it.
type treeLane struct {
	stream *stream
	tree   uint32
	turn   *turn
}

func (l treeLane) Send(ctx context.Context, b *vzpb.TreeBatch) error {
	l.turn.take()
	b.Tree = l.tree
	return l.stream.Send(ctx, b)
}
