package provision

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

const (
	// batchWrites is how many records one transaction of the applier writes: the rest of the store's limit is for guards.
	batchWrites = 116
	// batchTime is how long storing one batch may take.
	batchTime = 10 * time.Second
)

// Request is one container that somebody wants.
type Request struct {
	Name, On string
	Alias    string // the name of a container whose Name is a CTID
	Spec     cluster.Spec
	Task     cluster.Task           // the import that brings its files; zero: they come from the template
	CTID     string                 // for one that has a name; empty: a free one
	Backups  cluster.BackupSchedule // of an import

	AssumeTemplate bool   // of a dry run
	FileBytes      uint64 // of an import; 0: not known

	Ports         []cluster.Port // to forward to an import, unless PortsWithheld says why not
	PortsWithheld string
	Survey        placement.Survey
	Notes         []string // for the warning of its task
}

// Call is a call that makes containers, on its way through the applier.
type Call struct {
	Method, Key, Hash string
	Requests          []Request
	DryRun            bool
	Starts            bool     // they are going to be started
	Yielding          []string // MAC addresses that may answer for the new addresses
	Voters            int      // masters that vote, if high availability is asked for
	Caller            record.Caller
	// Then gives a further order, with an operation of its own, to a call's only container. It writes nothing if it fails.
	Then func(*store.Tx, *cluster.Container) error
	done chan struct{} // closed when what follows is final

	Made     []cluster.Container
	Warnings []string // see [placement.Txn.Guard]
	Object   string
	Replayed bool
	State    *store.State
	err      error
}

// writes is how many records it writes at most.
func (c *Call) writes() int {
	n := 1 // the operation
	if c.Then != nil {
		n++
	}
	for _, w := range c.Requests {
		if n++; len(w.Ports) > 0 {
			n += len(w.Spec.Net.Needs())
		}
		if cluster.AllDigits(w.Name) || w.CTID != "" {
			n++ // an old container's tombstone
		}
	}
	return n
}

// Run is the one applier: it takes what has come in while the last batch was being stored, decides one after the other,
// and stores all of it in one transaction. So the cost of agreement is shared by all who ask at the same time, and nobody waits for
// company.
func (ctl *Controller) Run(ctx context.Context) error {
	var left *Call // did not fit into the last batch
	for {
		batch, room := []*Call{}, batchWrites
		take := func(c *Call) bool {
			if n := c.writes(); n <= room || len(batch) == 0 {
				batch, room = append(batch, c), room-n
				return true
			}
			left = c
			return false
		}
		if left != nil {
			c := left
			left = nil
			take(c)
		} else {
			select {
			case c := <-ctl.calls:
				take(c)
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		for more := true; more; {
			select {
			case c := <-ctl.calls:
				more = take(c)
			default:
				more = false
			}
		}
		ctl.applyBatch(ctx, batch)
		if ctx.Err() != nil && left != nil {
			left.err = rpcerr.NoLeader("it was lost during the call")
			close(left.done)
			return ctx.Err()
		}
	}
}

// applyBatch decides and stores, and answers everybody in the batch.
func (ctl *Controller) applyBatch(ctx context.Context, batch []*Call) {
	defer func() {
		for _, c := range batch {
			close(c.done)
		}
	}()
	ctx, cancel := context.WithTimeout(ctx, batchTime)
	defer cancel()
	err := ctl.decide(ctx, batch)
	if err != nil && len(batch) > 1 && !errors.Is(err, store.ErrUnknown) && !errors.Is(err, store.ErrNotLeader) && ctx.Err() == nil {
		// One of them is too much for the others (a very large spec): each for itself.
		for _, c := range batch {
			one := []*Call{c}
			c.fail(ctl.decide(ctx, one))
		}
		return
	}
	for _, c := range batch {
		c.fail(err)
	}
}

// fail notes why nothing of it was stored, if it had not failed by itself.
func (c *Call) fail(err error) {
	if err != nil && c.err == nil {
		c.err = err
	}
	if c.err == nil {
		slog.Info("operation", "method", c.Method, "object", c.Object, "key", c.Key, "replayed", c.Replayed)
	}
}

// decide works out every creation of the batch on the transaction's own reads, and stores what came of them.
func (ctl *Controller) decide(ctx context.Context, batch []*Call) error {
	st, err := failpoint.Get(ctl.ctx, failpoint.LeaderCreate, func() (*store.State, error) { return ctl.reserver.Reserve(ctx, ctl.decision(batch)) })
	if err != nil {
		return err
	}
	for _, c := range batch {
		c.State = st
	}
	return nil
}

// decision is the transaction of a batch.
func (ctl *Controller) decision(batch []*Call) func(tx *placement.Txn) error {
	return func(tx *placement.Txn) error {
		now := time.Now().UTC()
		for _, c := range batch {
			c.Made, c.Warnings, c.Replayed, c.err = nil, nil, false, nil
			c.Object, c.Replayed, c.err = record.Once(tx.Tx, c.Method, c.Key, c.Hash, c.Caller, now, func() (string, error) { return ctl.make(tx, c, now) })
		}
		return nil
	}
}

// someFit says how far a batch came before it was refused.
func someFit(n, of int, err error) error {
	s := status.Convert(rpcerr.ToStatus(err))
	if s.Code() != codes.FailedPrecondition {
		return err
	}
	return diag.With(diag.Of(err), rpcerr.Refuse("%d of %d would fit, so none was created: %s", n, of, s.Message()))
}

// Create hands a creation to the applier and waits for what comes of it.
func (ctl *Controller) Create(ctx context.Context, c *Call) error {
	if err := cluster.ValidateOpKey(c.Key); err != nil {
		return rpcerr.ToStatus(err)
	}
	c.done = make(chan struct{})
	select {
	case ctl.calls <- c:
	case <-ctl.ctx.Done():
		return rpcerr.NoLeader("it was lost during the call")
	case <-ctx.Done():
		return rpcerr.ToStatus(ctx.Err())
	}
	<-c.done // the applier answers whatever it has taken
	if errors.Is(c.err, record.ErrDryRun) {
		return c.err
	}
	return rpcerr.ToStatus(c.err)
}
