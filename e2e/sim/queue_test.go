package sim

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// 200 migrations are ordered at once. The caps hold at every revision, and all arrive although the leader dies twice.
func TestQueueOf200(t *testing.T) {
	t.Parallel()
	const nodes, moves = 16, 200
	dir := scratch(t)
	synctest.Test(t, func(t *testing.T) {
		w := New(t, dir, Topology{Masters: 3, Nodes: nodes})
		defer w.Close()
		node := func(i int) string { return fmt.Sprintf("n%d", i%nodes+1) }
		forAll := func(f func(i int, name string) error) {
			var g errgroup.Group
			for i := range moves {
				g.Go(func() error { return f(i, fmt.Sprintf("c%d", i)) })
			}
			w.must(g.Wait())
		}
		w.must(w.settle())
		forAll(func(i int, name string) error {
			return errors.Join(w.client.create(name, node(i), nil), w.client.order(name, false, vzpb.ClusterClient.StartContainer))
		})
		w.must(w.settle())

		longest := make(chan int, 1)
		go func() { longest <- watchQueue(w, moves, 20, 100) }()
		forAll(func(i int, name string) error {
			_, err := w.client.migrate(name, node(i+1+i/nodes), "")
			return err
		})
		if err := w.finish(); err != nil {
			t.Fatal(err)
		}
		for m := range w.records.View().Migrations().All() {
			if m.Phase != cluster.PhaseDone || m.Lost() {
				t.Errorf("migration %s: %s: %s", m.ID, m.Phase, m.Reason)
			}
		}
		if n := w.records.View().Migrations().Len(); n != moves {
			t.Fatalf("%d migrations", n)
		}
		if n := <-longest; n < moves/4 {
			t.Errorf("at most %d were queued: the queue was not tested", n)
		}
	})
}

// watchQueue checks the caps until all moves have ended, and crashes the leader each time so many have. It returns the longest queue.
func watchQueue(w *World, moves int, crashAt ...int) (longest int) {
	for rev, closed := store.Rev(0), 0; closed < moves; {
		st, err := w.records.Wait(w.ctx, rev)
		if err != nil {
			return longest
		}
		rev, closed = st.Rev(), 0
		queued, used := 0, map[string]int{}
		take := func(slot string, limit int) {
			if used[slot]++; used[slot] > limit {
				w.broken("revision %d: %d %s", rev, used[slot], slot)
			}
		}
		for m := range st.Migrations().All() {
			switch m.Phase {
			case cluster.PhasePending:
				queued++
			case cluster.PhaseSwitch, cluster.PhaseCommitted:
				take("switchovers on "+m.Source, 1)
				take("switchovers on "+m.Target, 1)
				fallthrough
			case cluster.PhasePrepare, cluster.PhaseCopy:
				take("moves from "+m.Source, 2)
				take("moves to "+m.Target, 2)
			default:
				closed++
			}
		}
		longest = max(longest, queued)
		if len(crashAt) > 0 && closed >= crashAt[0] {
			crashAt = crashAt[1:]
			if err := (&script{w}).run("crash leader 1s"); err != nil {
				w.broken("%v", err)
			}
		}
	}
	return longest
}
