package provision

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

const (
	// window is how many members of a batch are being created or started at a time. They fit into one transaction.
	window = 100
	// retryPeriod is how often a batch that has run out of capacity tries again.
	retryPeriod = 5 * time.Second
)

// CheckBatch places every member of b on trial and returns them, with the warnings of [placement.Txn.Guard]. It writes nothing.
func (ctl *Controller) CheckBatch(tx *placement.Txn, b cluster.Batch, voters int, now time.Time) (members []cluster.Container, warnings []string, err error) {
	if err := record.RequireFormat(tx.State(), cluster.Format4, "batches"); err != nil {
		return nil, nil, err
	}
	trial := &Call{DryRun: true, Voters: voters, Starts: b.Start}
	for i := range b.Count {
		trial.Requests = append(trial.Requests, Request{Name: b.Member(i + 1), On: b.On, Spec: b.Spec})
	}
	if _, err := ctl.make(tx, trial, now); !errors.Is(err, record.ErrDryRun) {
		return nil, nil, err
	}
	return trial.Made, trial.Warnings, nil
}

// BeginBatch stores a batch that has passed CheckBatch, together with its first members.
func (ctl *Controller) BeginBatch(tx *placement.Txn, b cluster.Batch, now time.Time) (id string, err error) {
	b.ID, b.State, b.Created, b.Changed = strconv.FormatUint(tx.Next("batch"), 10), cluster.JobRunning, now, now
	if err := ctl.fill(tx, &b, now); err != nil {
		return "", err
	}
	tx.Batches().Put(b)
	return b.ID, nil
}

// CancelBatch stops placing members. Those that have a record stay.
func CancelBatch(tx *store.Tx, id, by string, now time.Time) error {
	b, _ := tx.Batches().Get(id)
	switch {
	case b.State == cluster.JobCancelled:
		return nil
	case !b.State.Open():
		return rpcerr.Refuse("batch %s has ended (%s); there is nothing to cancel", id, b.State)
	case b.Placed == b.Count:
		return rpcerr.Refuse("batch %s: too late to cancel, all %d containers are placed; destroy those you do not need", id, b.Count)
	}
	b.State, b.Changed = cluster.JobCancelled, now
	b.Reason, b.Diagnostic = diag.Say(cluster.CodeCancelled, "cancelled by %s after %d containers", by, b.Placed).Parts()
	tx.Batches().Put(b)
	return nil
}

// Batches is the reconciler that finishes batches.
func (ctl *Controller) Batches(st *store.State, _ session.Snapshot, now time.Time) (steps []reconcile.Step, wake time.Time) {
	for b := range st.Batches().Where(func(b *cluster.Batch) bool { return b.Action == "" && b.State.Open() || len(b.Pending) > 0 }) {
		if !collect(st, &b) && !needsMore(b) {
			continue
		}
		wake = now.Add(retryPeriod)
		steps = append(steps, reconcile.Step{What: "batch " + b.ID, Reserve: func(tx *placement.Txn) (func(), error) {
			ctl.advance(tx, b.ID, now.UTC())
			return nil, nil
		}})
	}
	return steps, wake
}

func needsMore(b cluster.Batch) bool {
	return b.State.Open() && b.Placed < b.Count && len(b.Pending) <= window/2
}

func (ctl *Controller) advance(tx *placement.Txn, id string, now time.Time) {
	b, ok := tx.Batches().Get(id)
	if !ok {
		return
	}
	was := b
	collect(tx.State(), &b)
	if needsMore(b) {
		err := ctl.fill(tx, &b, now)
		if b.Reason, b.Diagnostic = rpcerr.Reason(err).Parts(); err != nil && !rpcerr.Retryable(err) {
			b.State = cluster.JobFailed
		}
	}
	if b.State.Open() && b.Placed == b.Count && len(b.Pending) == 0 {
		if b.State = cluster.JobDone; b.Ready < b.Count {
			b.State = cluster.JobFailed
		}
	}
	if b.State != was.State || b.Placed != was.Placed {
		b.Changed = now
	}
	tx.Batches().Put(b)
}

// fill places members until the window is full. The start order is part of each new record.
func (ctl *Controller) fill(tx *placement.Txn, b *cluster.Batch, now time.Time) error {
	spec, err := record.Encode(b.Spec)
	if err != nil {
		return err
	}
	room := store.MaxTxnBytes/(len(spec)+1024) - 2 // fewer than a window only for a very large spec
	for ; room > 0 && b.Placed < b.Count && len(b.Pending) < window; room-- {
		// CheckBatch has counted the voters.
		c, err := ctl.newContainer(tx, Request{Name: b.Member(b.Placed + 1), On: b.On, Spec: b.Spec}, cluster.MinVoters, now)
		if err != nil {
			return err
		}
		if b.Start {
			n, _ := tx.Nodes().Get(c.Node)
			c.Want, c.RunGen, c.BootID = cluster.WantRunning, 1, n.BootID
		}
		tx.PutContainer(c)
		b.Placed++
		b.Pending = append(b.Pending, c.CTID)
	}
	return nil
}

// collect takes the members that are ready or have failed off the pending list.
func collect(st *store.State, b *cluster.Batch) (changed bool) {
	before := len(b.Pending)
	b.Pending = slices.DeleteFunc(b.Pending, func(ctid string) bool {
		ready, failure := outcome(st, ctid, b.Start)
		if ready {
			b.Ready++
		} else if failure != "" && b.Error == "" {
			b.Error = "container " + ctid + ": " + failure
		}
		return ready || failure != ""
	})
	return len(b.Pending) < before
}

func outcome(st *store.State, ctid string, start bool) (ready bool, failure string) {
	c, ok := st.Containers().Get(ctid)
	switch {
	case !ok || c.State == cluster.ContainerDestroying:
		return false, "it was destroyed"
	case c.State == cluster.ContainerRunning, c.State == cluster.ContainerStopped && !start:
		return true, ""
	case c.State == cluster.ContainerFailed, start && (c.Want != cluster.WantRunning || c.Failed == c.RunGen):
		return false, cmp.Or(c.Reason, "it was stopped")
	}
	if n, _ := st.Nodes().Get(c.Node); n.State == cluster.NodeOffline {
		return false, "its node " + c.Node + " is offline; it is completed when the node returns"
	}
	return false, ""
}
