package rootcopy

import (
	"context"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// memoryRounds are the rounds of a container's memory that go over the same streams as the tree.
type memoryRounds struct {
	taken      bool     // the target has a store for them
	duplicates bool     // and makes duplicates
	kept       uint32   // the last complete round that it knows of, when the streams were opened
	carries    []string // see Client.Carries
	number     uint32
	done       chan uint32
}

func (m *memoryRounds) connected(o *vzpb.TransferOpened, done chan uint32) {
	m.taken, m.duplicates, m.kept, m.done = o.Memory, o.Duplicates, o.MemoryRound, done
	m.carries = o.Carries
}

// Carries names the kinds of state that the target restores in addition to CRIU.
func (c *Client) Carries() []string { return c.mem.carries }

// TakesMemory tells whether the target takes memory before the freeze.
func (c *Client) TakesMemory() bool { return c.mem.taken }

// TakesDuplicates tells whether a round may have [memory.Originals].
func (c *Client) TakesDuplicates() bool { return c.mem.duplicates }

// KeptMemory is the last complete round of memory that the target still had when it was last connected to; 0: none.
func (c *Client) KeptMemory() uint32 { return c.mem.kept }

// BeginMemory begins a round of memory over all streams.
func (c *Client) BeginMemory() *memory.Round {
	c.mem.number++
	lanes := []memory.Lane{c.first}
	for _, s := range c.more {
		lanes = append(lanes, s)
	}
	return &memory.Round{Number: c.mem.number, Lanes: lanes}
}

// EndMemory ends a round. With wait it returns when the target has all of it.
func (c *Client) EndMemory(ctx context.Context, r *memory.Round, wait bool) error {
	if err := c.first.frame(&vzpb.TransferFrame{Part: &vzpb.TransferFrame_MemoryEnd{MemoryEnd: r.End()}}); err != nil {
		return err
	}
	for wait {
		select {
		case n := <-c.mem.done:
			if n == r.Number {
				return nil
			}
		case <-c.first.ended:
			return c.first.err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// MemoryWire is how many bytes of memory the present streams have sent, after compression.
func (c *Client) MemoryWire() uint64 {
	n := c.first.memory.Load()
	for _, s := range c.more {
		n += s.memory.Load()
	}
	return n
}
