package batch

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/vzcluster/vzcluster/internal/worklist"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Runner carries out one batch.
type Runner struct {
	Client *client.Client
	// Update changes the batch where it is kept, and returns it as it is then. It may call change more than once.
	Update func(change func(*cluster.Batch)) (cluster.Batch, error)
	// Planned makes it a dry run. It is called with the record that an item's order would have made.
	Planned func(it cluster.BatchItem, record []byte)

	batch cluster.Batch
	moved map[string]string // see vzpb.MigrateRequest.Assume
}

// InMemory is a [Runner.Update] for a batch that is not stored. changed may be nil.
func InMemory(b *cluster.Batch, changed func(cluster.Batch)) func(func(*cluster.Batch)) (cluster.Batch, error) {
	return func(change func(*cluster.Batch)) (cluster.Batch, error) {
		if change(b); changed != nil {
			changed(*b)
		}
		return *b, nil
	}
}

// report is an item as it has become.
type report struct {
	index int
	item  cluster.BatchItem
}

// Run returns when no item is open. It can be ended at any time: the next run gives the orders of running items again, with the same keys.
func (r *Runner) Run(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	var waits sync.WaitGroup
	defer waits.Wait()
	defer cancel()
	r.Client, r.moved = r.Client.Patient(), map[string]string{}
	given, ends := map[int]bool{}, make(chan report, powerAtOnce)
	for reports := []report(nil); ctx.Err() == nil; {
		if r.batch, err = r.Update(func(b *cluster.Batch) { advance(b, reports) }); err != nil || !r.batch.State.Open() {
			return err
		}
		reports = nil
		for i, it := range r.batch.Items {
			if it.State != cluster.JobRunning || given[i] {
				continue
			}
			given[i] = true
			wait, err := r.give(ctx, &it)
			if wait == nil {
				end(&it, err, r.batch.Count)
			}
			if reports = append(reports, report{i, it}); wait != nil {
				count := r.batch.Count
				waits.Go(func() {
					end(&it, wait(), count)
					select {
					case ends <- report{i, it}:
					case <-ctx.Done():
					}
				})
			}
		}
		for ctx.Err() == nil && (len(reports) == 0 || len(ends) > 0) {
			select {
			case one := <-ends:
				reports = append(reports, one)
			case <-ctx.Done():
			}
		}
	}
	return ctx.Err()
}

// advance takes the reports over, and marks the items that are due as running. That is stored before their orders are given, so one that is
// cancelled has had none.
func advance(b *cluster.Batch, reports []report) {
	for _, r := range reports {
		b.Items[r.index] = r.item
		if it := r.item; it.Diagnostic.Code == cluster.CodeUnhealthyAfterMove && Shift(b, cluster.JobQueued, cluster.JobCancelled) {
			b.Reason, b.Diagnostic = "not moved, since container "+it.CTID+" is unhealthy after its move; to go on, name the others in a new 'migrate'", it.Diagnostic
		}
	}
	states := map[cluster.JobState]worklist.State{cluster.JobQueued: worklist.Waiting, cluster.JobRunning: worklist.Running}
	var list worklist.List
	if !b.AtOnce {
		list.Slots = actions[b.Action].atOnce
	}
	for _, it := range b.Items {
		list.Items = append(list.Items, worklist.Item{State: states[it.State], Stage: it.Stage})
	}
	list.Run(func(t worklist.Turn) (worklist.State, bool) {
		b.Items[t.Index].State = cluster.JobRunning
		return worklist.Running, true
	})
	Settle(b)
}

// textBytes is how much the errors and warnings of all items may take of a record.
const textBytes = 300_000

// end notes the result of one of count items.
func end(it *cluster.BatchItem, err error, count int) {
	clip := func(text string) string {
		if limit := textBytes / min(count, cluster.MaxBatchItems); len(text) > limit {
			return strings.ToValidUTF8(text[:limit], "") + "..."
		}
		return text
	}
	if it.State, it.Warning = cluster.JobDone, clip(it.Warning); err != nil {
		e, ok := errors.AsType[*client.Error](err)
		if !ok {
			e = &client.Error{Code: client.UnknownOutcome, Message: "its result is not known: " + err.Error()}
		}
		it.State, it.Warning, it.Code, it.Error, it.Diagnostic = cluster.JobFailed, "", string(e.Code), clip(e.Message), e.Diagnostic
	}
}

// Err is the error of an item that has ended; nil if it was done.
func Err(b cluster.Batch, it cluster.BatchItem) error {
	switch it.State {
	case cluster.JobDone:
		return nil
	case cluster.JobCancelled:
		return &client.Error{Code: client.Conflict, Message: cmp.Or(it.Error, b.Reason), Diagnostic: cmp.Or(it.Diagnostic, b.Diagnostic)}
	}
	return &client.Error{Code: cli.Code(it.Code), Message: it.Error, Op: b.KeyOf(it), Diagnostic: it.Diagnostic}
}
