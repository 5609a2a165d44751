package memory

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"testing"

	"github.com/vzcluster/vzcluster/proto/vzpb"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"
)

func (m *mapStore) Read(id, first uint64, buf []byte) error {
	for i := range uint64(len(buf) / PageSize) {
		p, ok := m.pages[at{Space{ID: id}, first + i}]
		if !ok {
			return errors.New("no such page")
		}
		copy(buf[i*PageSize:], p)
	}
	return nil
}

func newOriginals(t interface{ Fatal(...any) }) *Originals {
	o, err := NewOriginals()
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// Each content goes over once, and every page arrives, on whichever lane its original was and whichever came first.
func TestDuplicatesGoOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		o := newOriginals(t)
		lanes := []*Builder{{Originals: o}, {Originals: o}}
		var sum Sum
		var batches []*vzpb.MemoryBatch
		sent := 0
		take := func(b *Builder) {
			batch := proto.Clone(b.Take(1)).(*vzpb.MemoryBatch)
			sum.Add(batch)
			batches, sent = append(batches, batch), sent+len(batch.Payload)/PageSize
		}
		want, distinct := map[at][]byte{}, map[string]bool{string(zeroPage[:]): true}
		for id := range uint64(4) {
			b := lanes[rapid.IntRange(0, 1).Draw(t, "lane")]
			seed, step := rapid.Uint64Range(0, 9).Draw(t, "seed"), rapid.Uint64Range(0, 3).Draw(t, "step")
			for page := range rapid.Uint64Range(1, 600).Draw(t, "pages") {
				if b.Full() {
					take(b)
				}
				p := make([]byte, PageSize)
				fill(p, seed+step*page)
				if elided := b.Add(Space{ID: id}, page, p); elided != distinct[string(p)] {
					t.Fatalf("page %d of %d: elided is %v", page, id, elided)
				}
				want[at{Space{ID: id}, page}], distinct[string(p)] = p, true
			}
		}
		take(lanes[0])
		take(lanes[1])
		r, store := newReceiver(t)
		defer r.Close()
		for _, batch := range rapid.Permutation(batches).Draw(t, "order") {
			if err := r.Apply(batch); err != nil {
				t.Fatal(err)
			}
		}
		if err := r.End(context.Background(), sum.End(1)); err != nil {
			t.Fatal(err)
		}
		if !maps.EqualFunc(store.pages, want, bytes.Equal) {
			t.Error("other pages have arrived")
		}
		if sent != len(distinct)-1 {
			t.Errorf("%d pages were sent, %d differ", sent, len(distinct)-1)
		}
	})
}

// withDuplicate has two pages of process 1, and one of process 2 that equals the first.
func withDuplicate(t *testing.T) *vzpb.MemoryBatch {
	b := Builder{Originals: newOriginals(t)}
	b.Add(Space{ID: 1}, 5, bytes.Repeat([]byte{1}, PageSize))
	b.Add(Space{ID: 1}, 6, bytes.Repeat([]byte{2}, PageSize))
	b.Add(Space{ID: 2}, 5, bytes.Repeat([]byte{1}, PageSize))
	return proto.Clone(b.Take(1)).(*vzpb.MemoryBatch)
}

func TestWrongDuplicates(t *testing.T) {
	for name, c := range map[string]struct {
		damage   func(*vzpb.MemoryDuplicate)
		onTheWay bool // else the sender says so
	}{
		"of another page": {func(d *vzpb.MemoryDuplicate) { d.OfFirst++ }, false},
		"of nothing":      {func(d *vzpb.MemoryDuplicate) { d.OfId = 9 }, false},
		"huge":            {func(d *vzpb.MemoryDuplicate) { d.Pages = 1 << 63 }, false},
		"far away":        {func(d *vzpb.MemoryDuplicate) { d.First = 1<<64 - 1 }, false},
		"elsewhere":       {func(d *vzpb.MemoryDuplicate) { d.First++ }, true},
	} {
		r, _ := newReceiver(t)
		sent := withDuplicate(t)
		came := proto.Clone(sent).(*vzpb.MemoryBatch)
		if c.damage(came.Duplicates[0]); !c.onTheWay {
			sent = came
		}
		var sum Sum
		sum.Add(sent)
		if errors.Join(r.Apply(came), r.End(t.Context(), sum.End(1))) == nil || r.Complete() != 0 {
			t.Errorf("%s: not noticed", name)
		}
		r.Close()
	}
}

// Those of a round that was given up would take the place of what a later one brings.
func TestDuplicatesEndWithTheirRound(t *testing.T) {
	r, store := newReceiver(t)
	defer r.Close()
	if err := errors.Join(r.Apply(withDuplicate(t)), r.End(t.Context(), (&Sum{}).End(2))); err != nil {
		t.Fatal(err)
	}
	if len(store.pages) != 2 {
		t.Errorf("%d pages, want the two originals", len(store.pages))
	}
}
