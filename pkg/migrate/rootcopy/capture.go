package rootcopy

import (
	"cmp"
	"context"
	"errors"
	"os"
	"runtime"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/migrate/wire"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Confirm is a running round that follows another. If it proves that the target's trees are as they were at one instant, the target commits
// them, and no freeze is needed.
func (c *Client) Confirm(ctx context.Context) (sent Sent, committed bool, err error) {
	sent, err = c.durably(ctx, false, func() (rootsync.Sent, *vzpb.TransferRoundEnd, error) {
		sent, end, err := c.trees.round(ctx, c.all(), false)
		if err == nil {
			// Content that is only equal twice may have changed and changed back, unless it is also that of the last commit.
			committed = sent.Files == 0 && sent.Left == 0 && (sent.Compared == 0 || c.committed)
			end.Consistent = committed
		}
		return sent, end, err
	})
	return sent, committed && err == nil, err
}

// Scratch is space on the sender's disk.
type Scratch struct {
	Dir  string
	Room func(bytes uint64) error // asked before each write
}

// Capture is a last round that the target commits. still calls its argument once while nothing changes the trees. That never waits for the
// network: the round is sent afterwards.
func (c *Client) Capture(ctx context.Context, scratch Scratch, still func(func() error) error) (Sent, error) {
	s := &spool{Scratch: scratch}
	defer s.close()
	return c.durably(ctx, true, func() (sum rootsync.Sent, end *vzpb.TransferRoundEnd, err error) {
		var captured, ended sync.WaitGroup
		sent, errs := make([]rootsync.Sent, len(c.trees)), make([]error, len(c.trees))
		err = still(func() error {
			captured.Add(len(c.trees))
			for i, t := range c.trees {
				ended.Go(func() {
					done := sync.OnceFunc(captured.Done)
					defer done()
					lanes := slices.Repeat([]rootsync.Lane{spoolLane{s, uint32(i)}}, min(runtime.GOMAXPROCS(0), maxStreams))
					sent[i], errs[i] = t.Capture(ctx, lanes, scratch.Dir, done)
					errs[i] = about(t.name, errs[i])
				})
			}
			captured.Wait()
			return nil
		})
		ended.Wait()
		if err = errors.Join(err, errors.Join(errs...)); err != nil {
			return sum, nil, err
		}
		sum, end = total(sent)
		end.Consistent = true
		return sum, end, failpoint.Do(ctx, failpoint.ReplicaShip, func() error { return s.drain(ctx, c.first) })
	})
}

// durably sends a round and waits until it is on the target's disk.
func (c *Client) durably(ctx context.Context, final bool, body roundBody) (Sent, error) {
	defer c.Guard(ctx)()
	sent, err := c.send(final, body)
	if err == nil {
		err = c.wait(ctx, true)
	}
	return sent, err
}

// spoolMemory is how much of a round is kept in memory. The rest goes to a file without a name.
const spoolMemory = 32 << 20

// spool holds batches back.
type spool struct {
	Scratch

	mu      sync.Mutex
	batches []spooled
	memory  int
	file    *os.File
	size    int64
}

type spooled struct {
	*vzpb.TreeBatch
	at int64 // where the payload is in the file, if the batch has none
}

type spoolLane struct {
	*spool
	tree uint32
}

func (s spoolLane) Send(_ context.Context, b *vzpb.TreeBatch) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b.Tree = s.tree
	s.batches = append(s.batches, spooled{b, s.size})
	payload := b.Payload
	defer wire.Recycle(payload)
	if b.Payload = nil; s.memory < spoolMemory {
		b.Payload = append(wire.Buffer(len(payload))[:0], payload...) // its own buffer may be nearly empty
		s.memory += cap(b.Payload)
		return nil
	}
	if err = s.Room(uint64(len(payload))); err == nil && s.file == nil {
		s.file, err = os.OpenFile(s.Dir, os.O_RDWR|unix.O_TMPFILE, 0o600)
	}
	if err == nil {
		_, err = s.file.WriteAt(payload, s.size)
	}
	s.size += int64(len(payload))
	return err
}

func (s *spool) drain(ctx context.Context, to rootsync.Lane) error {
	slices.SortFunc(s.batches, func(a, b spooled) int { return cmp.Or(cmp.Compare(a.Tree, b.Tree), cmp.Compare(a.Seq, b.Seq)) })
	for i, b := range s.batches {
		if s.batches[i].TreeBatch = nil; b.Payload == nil {
			b.Payload = wire.Buffer(int(b.Size))
			if _, err := s.file.ReadAt(b.Payload, b.at); err != nil {
				return err
			}
		}
		if err := to.Send(ctx, b.TreeBatch); err != nil {
			return err
		}
	}
	return nil
}

func (s *spool) close() {
	if s.file != nil {
		s.file.Close()
	}
}
