package record

import (
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/declared"
	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Caller is who asks for an operation.
type Caller struct {
	Name  string
	Audit string // mark of the call in the audit log

	User string
	Role cluster.Role
	Job  string // that calls on the user's behalf
}

// ErrDryRun ends the transaction of a dry run: everything was checked, nothing is written.
var ErrDryRun = errors.New("dry run")

// Once runs fn unless the operation with this key was done before, and puts its record beside what fn writes.
func Once(tx *store.Tx, method, key, hash string, by Caller, now time.Time, fn func() (string, error)) (object string, replayed bool, err error) {
	if op, known := tx.Operations().Get(key); known {
		if op.Method != method || op.Hash != hash {
			return "", true, status.Errorf(codes.AlreadyExists, "operation key %q was used for another request (%s of %s); use a fresh key", key, op.Method, op.Object)
		}
		return op.Object, true, nil
	}
	if err := keyIsFree(tx.State(), key, by); err != nil {
		return "", false, err
	}
	if object, err = fn(); err != nil {
		return object, false, err
	}
	if tx.State().FormatInForce() < cluster.Format4 {
		by.Name = ""
	}
	op := cluster.Operation{Key: key, Method: method, Hash: hash, Object: object, Created: now, Audit: by.Audit, By: by.Name}
	noteOrder(tx, &op)
	tx.Operations().Put(op)
	return object, false, nil
}

// keyIsFree refuses the key of an order in another's batch. Every viewer can derive it, and the order would fail or count as given.
// The batch's user may have it: older command lines give the orders themselves.
func keyIsFree(st *store.State, key string, by Caller) (refusal error) {
	dot := strings.LastIndexByte(key, '.')
	if dot < 0 {
		return nil
	}
	for b := range st.Batches().Where(func(b *cluster.Batch) bool {
		return b.Key == key[:dot] && slices.ContainsFunc(b.Items, func(it cluster.BatchItem) bool { return b.KeyOf(it) == key })
	}) {
		if by.Job == "batch/"+b.ID || by.User == b.User && by.Role.Includes(b.Role) {
			return nil
		}
		refusal = status.Errorf(codes.AlreadyExists, "operation key %q belongs to an order of the job batch/%s; use a fresh key", key, b.ID)
	}
	return refusal
}

// noteOrder adds the order, change or task that op has made or found: whoever asks for the outcome later waits for this one.
func noteOrder(tx *store.Tx, op *cluster.Operation) {
	job := declared.Job(*op)
	if job <= vzpb.Operation_NONE || declared.HasRecord(job) {
		return
	}
	c, _ := tx.Containers().Get(op.Object)
	switch job {
	case vzpb.Operation_CREATION, vzpb.Operation_CREATIONS:
	case vzpb.Operation_CHANGE:
		if DiskSettled(c) != nil {
			op.SpecGen = c.SpecGen
		}
	case vzpb.Operation_TASK:
		op.Task = c.Task.ID
	default:
		if op.RunGen = c.RunGen; c.Recovering() {
			op.Task = c.Task.ID
		} else if c.Reboot && job == vzpb.Operation_RESTART {
			op.RunGen++ // that of its start
		}
	}
	if tx.State().FormatInForce() < cluster.Format6 {
		op.Task, op.SpecGen = 0, 0
	}
}

// CancelledBy is the reason of a job that somebody has cancelled.
func CancelledBy(who string) diag.Message {
	return diag.Say(cluster.CodeCancelled, "cancelled by %s", who)
}
