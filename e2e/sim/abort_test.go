//go:build failpoints

package sim

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// withWeb runs f in a world in which the container web runs on n1.
func withWeb(t *testing.T, f func(w *World, run func(line string))) {
	dir := scratch(t)
	synctest.Test(t, func(t *testing.T) {
		w := New(t, dir, Topology{Masters: 3, Nodes: 2})
		defer w.Close()
		run := func(line string) { w.must((&script{w}).run(line)) }
		w.must(w.settle())
		run("run web on n1")
		f(w, run)
	})
}

func TestAbortedMovesRecordTheirCost(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		fault     string
		low, high time.Duration
		lost      bool
	}{
		{"at n2 target.reserve.before: fail no room", 0, 0, false},
		{"at n2 target.restore.before: fail no room", time.Millisecond, time.Second, false},
		{"at n1 source.freeze.after: cut n1 masters; after 25s: heal n1 masters", 25 * time.Second, time.Minute, false},
		{"at n1 source.dump.before: outage n1 5s", 0, time.Minute, true},
	} {
		withWeb(t, func(w *World, run func(string)) {
			run(tc.fault)
			run("migrate web to n2")
			run("wait 30s")
			w.must(w.finish())
			m, _ := w.records.View().Migrations().Get("1")
			if s := m.Stats; m.Phase != cluster.PhaseFailed || s.Frozen < tc.low || s.Frozen > tc.high || (s.Lost != "") != tc.lost {
				w.t.Errorf("%s: %s, frozen %v, lost %q", tc.fault, m.Phase, s.Frozen, s.Lost)
			}
		})
	}
}

// A cancel races the migration at ever later moments. Its answer always says where the container ends up.
func TestCancelRacesTheCommit(t *testing.T) {
	t.Parallel()
	withWeb(t, func(w *World, _ func(string)) {
		for delay := time.Duration(0); ; delay += 5 * time.Millisecond {
			id, err := w.client.migrate("web", "n2", "")
			w.must(err)
			time.Sleep(delay)
			r := &vzpb.CancelJobRequest{OpKey: w.client.key(), Id: "migration/" + id}
			err = w.client.ask(r.OpKey, func(ctx context.Context, api vzpb.ClusterClient) error {
				_, err := api.CancelJob(ctx, r)
				return err
			})
			w.must(w.finish())
			want := map[codes.Code]string{codes.OK: "n1", codes.FailedPrecondition: "n2"}[status.Code(err)]
			if on := w.truth.where(w.ctid("web")); !slices.Equal(on, []string{want}) {
				w.t.Fatalf("cancel after %v: %v, and it runs on %v", delay, err, on)
			}
			if err != nil {
				break
			}
		}
		frozen := w.records.View().Migrations().Where(func(m *cluster.Migration) bool { return m.Phase == cluster.PhaseFailed && m.Stats.Frozen > 0 })
		if len(slices.Collect(frozen)) == 0 {
			w.t.Error("no cancel met a frozen container")
		}
	})
}
