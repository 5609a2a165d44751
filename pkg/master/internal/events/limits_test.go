package events

import (
	"errors"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

func TestLimitOfEvents(t *testing.T) {
	limittest.Try(t, "events that a master keeps", func(_ *testing.T, n int64) error {
		b := NewBuffer()
		for i := range uint64(n) {
			b.add(store.Rev(i+2), []cluster.Event{{Index: i + 2}})
		}
		if p := b.After(1, int(n)); p.Gap || len(p.Events) != int(n) {
			return errors.New("some are missing")
		}
		return nil
	})
}
