package events

import (
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

func TestBufferIsBounded(t *testing.T) {
	b := NewBuffer()
	for i := uint64(1); i <= Capacity; i++ {
		b.add(store.Rev(i), []cluster.Event{{Index: i}, {Index: i}})
	}
	if p := b.After(0, 2*Capacity); len(p.Events) != Capacity || p.More || p.Gap {
		t.Errorf("%d events, more %v, gap %v", len(p.Events), p.More, p.Gap)
	}
	if !b.After(Capacity/2-1, 1).Gap {
		t.Error("dropped events are not reported")
	}
	if p := b.After(Capacity/2, 3); len(p.Events) != 4 || !p.More || p.Gap {
		t.Errorf("a page must end between two transactions: %+v", p)
	}
}
