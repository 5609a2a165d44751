// Package bulk owns the batches that give orders to many containers, and runs them while this master leads.
package bulk

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/batch"
	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/internal/jobcaller"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// maxPlanBytes leaves room in a record for the results.
const maxPlanBytes = store.MaxTxnBytes * 2 / 5

const sequenceCounter = "batch-sequence"

// ErrTooLarge refuses a batch that does not fit into a record.
var ErrTooLarge = status.Errorf(codes.OutOfRange, "one job takes at most %d containers, with a plan of %d KiB; select fewer", cluster.MaxBatchItems, maxPlanBytes>>10)

// Begin stores a planned batch, and returns its number.
func Begin(tx *store.Tx, b cluster.Batch, by auth.Caller, now time.Time) (string, error) {
	if encoded, err := record.Encode(b); err != nil || len(encoded) > maxPlanBytes || b.Count > cluster.MaxBatchItems {
		return "", ErrTooLarge
	}
	b.ID, b.User, b.Role, b.Created, b.Changed = strconv.FormatUint(tx.Next("batch"), 10), by.Name, by.Role, now, now
	b.Sequence, b.Items = tx.Next(sequenceCounter), slices.Clone(b.Items)
	var staying []string // they are where they shall be, so they get no order
	for i, it := range b.Items {
		if b.Action != cluster.BatchMigrate || it.State != cluster.JobDone {
			continue
		}
		if c, _ := tx.State().Containers().Get(it.CTID); c.Node == it.Node && c.Migration == "" {
			staying = append(staying, it.CTID)
		} else { // since the plan
			b.State, b.Items[i].State = cluster.JobRunning, cluster.JobQueued
		}
	}
	Supersede(tx, b.Action, by, now, staying...)
	tx.Batches().Put(b)
	return b.ID, nil
}

// decides says what an action decides of a container, if a later one can decide otherwise.
var decides = map[string]string{cluster.BatchStart: "state", cluster.BatchStop: "state", cluster.BatchRestart: "state", cluster.BatchMigrate: "node"}

// Supersede drops the queued orders of earlier batches that would undo an accepted order for the containers.
func Supersede(tx *store.Tx, action string, by auth.Caller, now time.Time, ctids ...string) {
	if decides[action] == "" {
		return
	}
	own, ofBatch := tx.State().Batches().Get(strings.TrimPrefix(jobcaller.Job(by.Serial), "batch/"))
	queued := func(it cluster.BatchItem) bool {
		return it.State == cluster.JobQueued && slices.Contains(ctids, it.CTID)
	}
	for b := range tx.State().Batches().Where(func(b *cluster.Batch) bool {
		return b.State.Open() && (!ofBatch || b.Sequence < own.Sequence) && decides[b.Action] == decides[action] && slices.ContainsFunc(b.Items, queued)
	}) {
		if action == cluster.BatchStart && b.Action != cluster.BatchStop || action == cluster.BatchStop && b.Action == action {
			continue // they agree
		}
		for i := range b.Items {
			if it := &b.Items[i]; queued(*it) {
				it.State = cluster.JobCancelled
				it.Error, it.Diagnostic = diag.Say(cluster.CodeSuperseded, "superseded by a later %s of %s", action, by.Peer).Parts()
			}
		}
		batch.Settle(&b)
		b.Changed = now
		tx.Batches().Put(b)
	}
}

// Repeat queues the items of a failed batch again. Their keys keep an order that was accepted from being carried out twice. A recovery is
// not repeated: its plan is out of date. Nor is the batch of a higher role, whose keys the caller would get.
func Repeat(tx *store.Tx, id string, by auth.Caller, now time.Time) {
	if b, _ := tx.Batches().Get(id); !b.State.Open() && b.Reason == "" && b.Action != cluster.BatchRecover && by.Role.Includes(b.Role) &&
		batch.Shift(&b, cluster.JobFailed, cluster.JobQueued) {
		b.User, b.Role, b.Sequence, b.Changed = by.Name, by.Role, tx.Next(sequenceCounter), now // it is the latest command
		tx.Batches().Put(b)
	}
}

// Cancel drops the orders that have not been given. The others go on.
func Cancel(tx *store.Tx, b cluster.Batch, by string, now time.Time) error {
	if batch.Shift(&b, cluster.JobQueued, cluster.JobCancelled) {
		b.Reason, b.Diagnostic = record.CancelledBy(by).Parts()
		b.Changed = now
		tx.Batches().Put(b)
	} else if b.Reason == "" {
		return rpcerr.Refuse("batch %s: too late to cancel, all %d containers have their orders; %s shows what is under way", b.ID, b.Count, diag.Do("job list"))
	}
	return nil
}

// Controller runs the open batches.
type Controller struct {
	Store *store.Store
	// Self calls f with a client of this master's own API.
	Self func(ctx context.Context, f func(context.Context, *client.Client) error) error
}

// Run returns when ctx ends.
func (ctl Controller) Run(ctx context.Context) (err error) {
	var runs sync.WaitGroup
	defer runs.Wait()
	var mu sync.Mutex
	running := map[string]bool{}
	// open is asked under the lock, so a batch that is repeated just as its run ends is not missed.
	open := func(id string) (b cluster.Batch, yes bool) {
		mu.Lock()
		defer mu.Unlock()
		b, _ = ctl.Store.View().Batches().Get(id)
		if yes = b.State.Open() && ctx.Err() == nil; !yes {
			delete(running, id)
		}
		return b, yes
	}
	for st := ctl.Store.View(); err == nil; st, err = ctl.Store.Wait(ctx, st.Rev()) {
		mu.Lock()
		for b := range st.Batches().Where(func(b *cluster.Batch) bool { return b.Action != "" && b.State.Open() && !running[b.ID] }) {
			running[b.ID] = true
			runs.Go(func() {
				for b, yes := open(b.ID); yes; b, yes = open(b.ID) {
					if err := ctl.run(ctx, b); err != nil && ctx.Err() == nil {
						slog.Warn("batch cannot advance; retrying", "batch", b.ID, "err", err)
						_ = wait.Sleep(ctx, reconcile.RetryPause)
					}
				}
			})
		}
		mu.Unlock()
	}
	return err
}

func (ctl Controller) run(ctx context.Context, b cluster.Batch) error {
	update := func(change func(*cluster.Batch)) (now cluster.Batch, err error) {
		_, err = ctl.Store.Update(ctx, func(tx *store.Tx) error {
			now, _ = tx.Batches().Get(b.ID)
			change(&now)
			now.Changed = time.Now().UTC()
			tx.Batches().Put(now)
			return nil
		})
		return now, err
	}
	user := identity.Peer{Kind: identity.User, Name: b.User, Serial: jobcaller.Serial("batch/"+b.ID, b.Role)}
	return ctl.Self(identity.NewContext(ctx, user), func(ctx context.Context, c *client.Client) error {
		return (&batch.Runner{Client: c, Update: update}).Run(ctx)
	})
}
