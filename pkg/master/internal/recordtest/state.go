// Package recordtest builds store snapshots for tests.
package recordtest

import (
	"context"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/pkg/store/memlog"
)

// State makes a state of records, with a transaction for each function.
func State(t *testing.T, fill ...func(tx *store.Tx)) *store.State {
	t.Helper()
	c := memlog.New(1)
	s := store.New(c.Member(0))
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{}, 2)
	led := make(chan struct{})
	go func() { _ = s.Run(ctx); done <- struct{}{} }()
	go func() {
		_ = s.Lead(ctx, func(ctx context.Context, _ uint64) error { close(led); <-ctx.Done(); return nil })
		done <- struct{}{}
	}()
	<-led
	var st *store.State
	var err error
	for i := 0; i < len(fill) && err == nil; i++ {
		st, err = s.Update(ctx, func(tx *store.Tx) error { fill[i](tx); return nil })
	}
	cancel()
	<-done
	<-done
	if err != nil {
		t.Fatal(err)
	}
	return st
}
